/* Gives the servers their sockets: those that systemd has passed, or else those that the options name. */
#ifndef RAFT_KV_BRIDGE_AGENT_SOCKETS_H
#define RAFT_KV_BRIDGE_AGENT_SOCKETS_H

#include "bridge/agent/api/server.h"
#include "bridge/agent/dns/server.h"
#include "bridge/agent/options.h"

struct agent_sockets {
	const struct agent_options *options;
	struct dns_server *dns;
	int passed_api_socket; /* This is -1 if systemd has passed none. */
	bool owns_api_socket;  /* The agent has created the socket's file itself, and so must remove it. */
};

/* Call these functions in this order. They return 0 or a negative errno. The agent exits after a failure, so the sockets that are already
 * open stay open. */
int agent_sockets_open_dns(struct agent_sockets *sockets, struct error_message *problem);
int agent_sockets_open_api(struct agent_sockets *sockets, struct api_server *server, struct error_message *problem);
void agent_sockets_remove_file(const struct agent_sockets *sockets);

#endif
