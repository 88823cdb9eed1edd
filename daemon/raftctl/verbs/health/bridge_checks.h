/* These checks of plain `raftctl health` ask whether clients are served, which can fail although every member is healthy by itself. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_BRIDGE_CHECKS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_BRIDGE_CHECKS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"

/* Reports that the cluster rejects writes, or that the bridge on this host is stuck. Prints text if `json` is NULL. Returns true if
 * neither is the case. It also warns as redis_checks.h says. */
bool bridge_report_health(const struct ctl *ctl, const struct survey *survey, struct json *json);

#endif
