/* The subcommands of `raftctl service`, and the agent's part of `raftctl health`. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_SERVICES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_SERVICES_H

#include "daemon/raftctl/cluster/ctl.h"

struct json; /* jansson and common/json/json.h cannot be included together. */

int ctl_service_add(struct ctl *ctl);
int ctl_service_remove(struct ctl *ctl);
int ctl_service_drain(struct ctl *ctl);
int ctl_service_allow(struct ctl *ctl);
int ctl_service_list(struct ctl *ctl);
int ctl_service_resolver(struct ctl *ctl);

/* Reports the problems and warnings of this host's agent: into `json`, or as text if that is NULL. Returns true if it has no problem. */
bool services_report_health(const struct ctl *ctl, struct json *json);
/* Prints the same findings on stderr. */
void services_warn(const struct ctl *ctl);
/* Waits until the store has this host's changes, and says so if the time is up first. It then calls services_warn. */
void services_warn_after_change(const struct ctl *ctl);

#endif
