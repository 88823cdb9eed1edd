/*
 * The Raft roles of a member, and their names. The numbers are part of the wire protocol (kv/protocol/facts.def) and must never change.
 */
#ifndef RAFT_KV_COMMON_BASE_ROLE_H
#define RAFT_KV_COMMON_BASE_ROLE_H

#include <stdint.h>

/* Every member that may not start an election has the role RAFT_LEARNER. That includes members without data, removed members, and
 * members that the configuration lists with a different data directory. */
enum raft_role { RAFT_FOLLOWER, RAFT_PRE_CANDIDATE, RAFT_CANDIDATE, RAFT_LEADER, RAFT_LEARNER };
#define RAFT_ROLES 5u

static inline const char *raft_role_name(uint64_t role)
{
	static const char *const names[RAFT_ROLES] = {"follower", "pre-candidate", "candidate", "leader", "learner"};

	return role < RAFT_ROLES ? names[role] : "unknown";
}

#endif
