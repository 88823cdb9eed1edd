/*
 * Checks the leader that each member names against the other replies of a survey. A member names its leader until its election timeout
 * expires, and for as long as its disk hangs, even if that leader is long gone.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_CLUSTER_NAMED_LEADERS_H
#define RAFT_KV_DAEMON_RAFTCTL_CLUSTER_NAMED_LEADERS_H

#include "daemon/raftctl/cluster/survey.h"

/* Sets survey->is_leader_confirmed. The status of a member that names a former leader is changed to that of one that knows no leader. */
void named_leaders_check(struct survey *survey);

#endif
