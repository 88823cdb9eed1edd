/* Serves HTTP on the agent's Unix socket, for gateways and raftctl. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_SERVER_H
#define RAFT_KV_BRIDGE_AGENT_API_SERVER_H

int api_start(int listening_fd); /* Returns 0 or a negative errno. */

#endif
