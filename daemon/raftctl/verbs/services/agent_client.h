/* Sends requests to this host's raft-agent, which serves HTTP on the Unix socket agent.sock beside the bridge's socket. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_AGENT_CLIENT_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_AGENT_CLIENT_H

#include "common/host/files.h"
#include "daemon/raftctl/cluster/ctl.h"

#include <jansson.h>

#define AGENT_GET_STATUS "GET /v1/raft/agent"
#define AGENT_GET_OWN_SERVICES "GET /v1/agent/services"
#define AGENT_GET_OWN_CHECKS "GET /v1/agent/checks"
#define AGENT_RELOAD "PUT /v1/agent/reload"

/* `request` is a method and a path. If the reply matters, *ret gets its JSON, which the caller releases. Returns an exit status, and
 * describes a failure in *why. */
int agent_request(const struct ctl *ctl, const char *request, json_t **ret, struct fixed_string *why);
/* Works like agent_request, but prints the failure. */
int agent_ask(const struct ctl *ctl, const char *request, json_t **ret);
/* Escapes a text for a URL. */
struct fixed_string agent_escape(const char *text);
/* Returns a string of a reply, or "". */
const char *agent_text(const json_t *object, const char *key);

/* Returns true if systemd has given up on raft-agent.service, as it does after a wrong option. The agent's socket is then missing. */
bool agent_has_failed(const struct ctl *ctl);
#define AGENT_FAILED_TEXT "the agent has failed; correct what 'journalctl -u raft-agent' names, and run 'systemctl restart raft-agent'"

#endif
