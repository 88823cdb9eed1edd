/* The warnings of plain `raftctl health` about this host's Redis clients. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_REDIS_CHECKS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_REDIS_CHECKS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Warns of a closed TCP port, and of rejected commands. Prints text if `json` is NULL. */
void redis_report_health(const struct ctl *ctl, struct json *json);

#endif
