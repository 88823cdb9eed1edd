/* Compares the members' store_max for `raftctl health`. The functions are pure. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_STORE_LIMITS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_STORE_LIMITS_H

#include "daemon/raftctl/cluster/survey.h"

/* Returns 0 if the member's limit is unknown. */
uint64_t store_limit_of(const struct status_member *member);
/* Returns true if the limits differ in a way that deserves a warning. */
bool store_limits_differ(const struct survey *survey);

#endif
