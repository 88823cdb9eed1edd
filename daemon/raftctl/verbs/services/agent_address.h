/* Warns if this host's agent publishes a loopback address to other hosts, whose clients would then connect to themselves. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_AGENT_ADDRESS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_SERVICES_AGENT_ADDRESS_H

#include "daemon/raftctl/cluster/ctl.h"

#include <jansson.h>

/* Returns the warning, or the empty text. `status` is the agent's reply to AGENT_GET_STATUS, or NULL. */
struct fixed_string agent_address_warning(const struct ctl *ctl, const json_t *status);

#endif
