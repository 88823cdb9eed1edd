/* Asks systemd for `raftctl health` whether any of raft-kv's own units on this host has failed, keeps restarting, or runs a replaced
 * program. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_UNIT_CHECKS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_UNIT_CHECKS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"

/* Prints text if `json` is NULL. Returns false if a unit fails the check. A query that systemd does not answer only prints an error. */
bool units_report_health(const struct ctl *ctl, struct json *json);

#endif
