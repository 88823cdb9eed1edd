/*
 * Implements the warnings of raftctl health about quotas. The leader enforces the quotas of its own raft.conf, so a quota survives an
 * election only if all members have it.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_QUOTAS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_QUOTAS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"

/* Asks the members that replied to the survey for their quotas. Reports the quotas that differ between the members or from this host's
 * raft.conf, and those that are full. Prints text if `json` is NULL. */
void quotas_report(struct ctl *ctl, const struct survey *survey, struct json *json);

#endif
