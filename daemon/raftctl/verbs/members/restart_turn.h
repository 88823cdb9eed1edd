/*
 * The turn is a key that names the member that is being restarted. It keeps rolling restarts on several hosts from passing the quorum check
 * at the same moment.
 *
 * The turn is no lease, because it must outlast its raftctl: a release that cannot start must not reach a second member. It needs no
 * renewal either, because the member's own status shows when the restart is over. The key lies among the records of sync, which exports,
 * gateways and sync leave out in every release that has them, and for which a full store has a reserve.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_RESTART_TURN_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_RESTART_TURN_H

#include "daemon/raftctl/cluster/ctl.h"

struct restart_turn {
	uint64_t revision; /* This is the revision of the key. If nobody has the turn, all fields are 0. */
	uint64_t member;
	uint64_t taken_us; /* This time is on CLOCK_MONOTONIC. After a reboot, it can wrap around, so only differences have a meaning. */
	bool has_failed;   /* The holder's raftctl has given up, and no restart is pending. */
};

/* The next two functions return false if the store has rejected the request or has not replied. */
bool restart_turn_read(struct ctl *ctl, struct restart_turn *turn);
/* Takes the turn for the member, unless the key has changed since it was read. *ret_is_taken says which of the two has happened. */
bool restart_turn_take(struct ctl *ctl, struct restart_turn *turn, uint64_t member, bool *ret_is_taken);

/* The next two functions ignore errors, because a turn that is left behind only delays the next restart. */
void restart_turn_give_back(struct ctl *ctl, const struct restart_turn *turn);
void restart_turn_mark_failed(struct ctl *ctl, const struct restart_turn *turn);

#endif
