/* Implements the warning of raftctl health about a leader that is much farther from this host than a quorum of the voters. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_DISTANT_LEADER_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_DISTANT_LEADER_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"

/* The survey must cover all members. Prints text if `json` is NULL. */
void distant_leader_report(const struct ctl *ctl, const struct survey *survey, struct json *json);

#endif
