/* Gives the servers their sockets: those that systemd has passed, or else those that the options name. */
#ifndef RAFT_KV_BRIDGE_AGENT_SOCKETS_H
#define RAFT_KV_BRIDGE_AGENT_SOCKETS_H

#include "bridge/agent/api/server.h"
#include "bridge/agent/dns/server.h"
#include "bridge/agent/options.h"

struct agent_sockets {
	const struct agent_options *options;
	struct dns_server *dns;
	struct api_server *api;
	bool owns_api_socket; /* The agent has created the socket's file itself, and so must remove it. */
};

/* Returns 0 or a negative errno. The agent exits after a failure, so the sockets that are already open stay open. */
int agent_sockets_open(struct agent_sockets *sockets, struct error_message *problem);
void agent_sockets_remove_file(const struct agent_sockets *sockets);

#endif
