/* Opens the bridge's TCP ports. listen.c accepts their connections. */
#ifndef RAFT_KV_BRIDGE_PROXY_SOCKETS_TCP_LISTEN_H
#define RAFT_KV_BRIDGE_PROXY_SOCKETS_TCP_LISTEN_H

#include "bridge/proxy/sockets/sockets.h"

/* Reads the password and opens the port of redis_listen. Returns the listening descriptor, or logs and returns a negative errno. */
int redis_listen_open(struct sockets *sockets);
/* Opens the applications' port, while its present socket, if any, stays open. The result is as for redis_listen_open. */
int app_listen_open(const struct sockets *sockets);

/* Binds both ports without listening, and leaves the sockets in the descriptor store of raft-bridge-ports.service. Only the same user can
 * then listen there, so nobody collects the clients' passwords while no bridge runs. */
void tcp_listen_reserve(const struct config *config);
/* Sets whether another socket of this user, such as a reservation, may be bound to the port of `fd`. */
void tcp_listen_share(int fd, bool on);

/* Both functions return false if `fd` is negative, or is not a TCP socket. */
bool tcp_listen_get_address(int fd, struct config_listen *ret);
bool tcp_listen_is_at(int fd, const struct config_listen *listen_at);

#endif
