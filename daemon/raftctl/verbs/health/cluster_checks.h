/* The warnings of plain `raftctl health` that follow from the status of all members together. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_CLUSTER_CHECKS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_CLUSTER_CHECKS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"

/* Warns of a cluster without a backup, and of members that differ in store_max. Prints text if `json` is NULL. */
void cluster_report_health(const struct ctl *ctl, const struct survey *survey, struct json *json);

#endif
