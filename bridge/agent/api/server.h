/* Serves HTTP on the agent's Unix socket, for gateways and raftctl. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_SERVER_H
#define RAFT_KV_BRIDGE_AGENT_API_SERVER_H

#include "bridge/agent/api/call.h"

struct api_server *api_server_new(struct api_parts parts);
int api_server_listen(struct api_server *server, int fd); /* Serves one listening socket. Returns 0 or a negative errno. */

#endif
