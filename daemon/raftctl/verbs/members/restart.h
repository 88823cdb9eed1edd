/* The state of `raftctl restart`, which restart.c shares with restart_view.c and restart_queue.c. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_RESTART_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_RESTART_H

#include "daemon/raftctl/cluster/restart_turn.h"
#include "daemon/raftctl/verbs/members/programs.h"
#include "daemon/raftctl/verbs/members/rolling.h"

#define RESTART_UNITS_MAX 64u
/* The connect timeout of a status poll. A member that misses it counts as down in that poll, and is tried again in the next. */
#define RESTART_CONNECT_US 500000u
/* The timeout of a status request must exceed the longest supported round-trip time (600 ms), or distant members appear to be down. */
#define RESTART_REPLY_US 1000000u

struct restart {
	struct ctl *ctl;
	struct rolling_view view;
	/* A member with an alarm such as store_full rejects writes while it leads. This has each member's alarm, or 0 if it has none. */
	uint64_t write_alarms[RAFT_MEMBERS_MAX];
	uint64_t uptime_ms[RAFT_MEMBERS_MAX];
	/* A member has caught up when it has applied this index, which is the leader's commit index from the start of the wait. It is 0
	 * until a leader has replied. */
	uint64_t catch_up_index;
	uint64_t catch_up_term;
	uint64_t wait_began_us;
	uint64_t program_us, trial_ms;
	struct programs programs;
	uint64_t remaining_ids[RESTART_UNITS_MAX];
	unsigned n;
	struct restart_turn turn;
	uint64_t lock_changed_us; /* The wait for another host's restart times out if the restart lock stays unchanged for too long. */
	uint64_t own_revision;	  /* The revision at which this command acquired the restart lock, or 0 if it has not. */
	unsigned n_turn_errors;
	/* An earlier restart on this host has left the restart lock held, or the cluster had no leader. The programs that were down before
	 * the command must then start too. */
	bool is_repair;
};

/* restart_view.c */

/* Asks all members for their status again, and discards their earlier replies. */
void restart_refresh_view(struct restart *restart);
/* Returns the alarm that makes this member of the view reject writes while it leads, or 0. `member` may be NULL. */
uint64_t restart_rejects_writes(const struct restart *restart, const struct rolling_member *member);
/* Starts a new wait for the members to catch up. They must apply the commit index that the leader reports in the next status poll. */
void restart_begin_wait(struct restart *restart);
/* Returns false if the view has no leader after this time. */
bool restart_await_leader(struct restart *restart, uint64_t wait_us);

/* restart_queue.c */

/* Reads the restart lock into restart->turn, if the cluster has a leader, and updates restart->is_repair. Call restart_refresh_view
 * afterwards: a status from before the lock was taken would show the member that is being restarted as healthy. */
void restart_read_turn(struct restart *restart);
/* Returns true if this command holds the lock, as of its last read or write of the key. */
bool restart_holds_turn(const struct restart *restart);
/* Returns true if the lock names this host or one of its members, as it does after a failed or interrupted restart here. */
bool restart_has_left_turn(const struct restart *restart);
/* Tries to acquire the restart lock before a member that is down is started. If that member is the last to be upgraded, the feature level
 * would otherwise rise before its trial period has ended. It waits up to wait_us for a leader, but does not wait for another holder. */
void restart_try_turn(struct restart *restart, uint64_t id, uint64_t wait_us);
/* Acquires the restart lock for this member, or for the other programs if `id` is 0. If a member is to stop, it first waits until the
 * cluster has a quorum without it. The wait for another host's restart does not count towards wait_us. */
int restart_await_turn(struct restart *restart, uint64_t id, bool stops_member, uint64_t wait_us) __attribute__((warn_unused_result));
/* Releases the restart lock after a successful restart. After a failed one, the lock stays held and records the failure, so that no other
 * host restarts. Returns raftctl's exit status. */
int restart_end_turn(struct restart *restart, int code) __attribute__((warn_unused_result));

#endif
