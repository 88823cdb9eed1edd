/* The warnings of `raftctl health` about this host's connections. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_WARNINGS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_WARNINGS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Writes into `json`, or prints text if it is NULL. */
void sync_report_health(const struct ctl *ctl, struct json *json);

#endif
