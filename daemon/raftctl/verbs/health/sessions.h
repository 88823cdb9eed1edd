/* Implements the warning of raftctl health about HTTP sessions without a TTL. Their locks stay even if their client has died. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_SESSIONS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_HEALTH_SESSIONS_H

#include "common/json/writer.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/cluster/survey.h"

/* Reports the first sessions without a TTL that hold a lock. Prints text if `json` is NULL. */
void sessions_report(struct ctl *ctl, const struct survey *survey, struct json *json);

#endif
