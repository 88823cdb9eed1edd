/*
 * Asks the leader what it sees of the other members. A member's own word is not enough: its answers may not reach the leader.
 */
#ifndef RAFTCTL_REPLICATION_H
#define RAFTCTL_REPLICATION_H

#include "bridge/raftctl/raftctl.h"

#include "kv/protocol/replication.h"

struct ctl_replication {
	struct kv_replication table; /* empty: the leader has not told */
	bool leader_is_old;	     /* it runs a version before 0.5, which cannot tell */
	uint64_t asked_us;
};

/* leader: the id of the member that is thought to lead; 0: none. */
void ctl_ask_replication(const struct ctl *ctl, uint64_t leader, struct ctl_replication *ret);

/* The member's row, if it has answered the leader after since_us, a time of CLOCK_MONOTONIC. Otherwise NULL. */
const struct kv_follower *ctl_heard_since(const struct ctl_replication *replication, uint64_t id, uint64_t since_us);

#endif
