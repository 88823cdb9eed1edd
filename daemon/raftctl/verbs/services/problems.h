/* Reports what is wrong with this host's agent, for `raftctl health` and `raftctl service`. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_PROBLEMS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_PROBLEMS_H

#include "daemon/raftctl/cluster/ctl.h"

struct json; /* jansson and common/json/json.h cannot be included together. */

/* Reports the problems and warnings of this host's agent: into `json`, or as text if that is NULL. Returns true if it has no problem. */
bool services_report_health(const struct ctl *ctl, struct json *json);
/* Prints the same findings on stderr. */
void services_warn(const struct ctl *ctl);
/* Waits until the store has this host's changes, and says so if the time is up first. It then calls services_warn. */
void services_warn_after_change(const struct ctl *ctl);

#endif
