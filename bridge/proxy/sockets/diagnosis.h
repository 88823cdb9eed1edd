/*
 * Answers the request `diagnose`, from which `raftctl health` and `raftctl app listen` learn the state of the TCP ports, and which Redis
 * commands the bridge has rejected. docs/reference/line-protocol.md has the format.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_SOCKETS_DIAGNOSIS_H
#define RAFT_KV_BRIDGE_PROXY_SOCKETS_DIAGNOSIS_H

/* Returns the reply, which is valid until the next call. The argument is the struct bridge_clients. */
const char *diagnosis_write_reply(void *arg);

#endif
