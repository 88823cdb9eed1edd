/* Opens the bridge's TCP ports. listen.c accepts their connections. */
#ifndef RAFT_KV_BRIDGE_FRONT_TCP_LISTEN_H
#define RAFT_KV_BRIDGE_FRONT_TCP_LISTEN_H

#include "bridge/front/client.h"

/* Reads the password and opens the port of redis_listen. Returns the listening descriptor, or logs and returns a negative errno. */
int redis_listen_open(struct sockets *sockets);
/* Opens the applications' port. `old_fd` is the socket that it will replace, or negative. Returns the listening descriptor, or logs and
 * returns a negative errno. */
int app_listen_open(const struct config_listen *listen_at, int old_fd);

/* Both functions return false if `fd` is negative, or is not a TCP socket. */
bool tcp_listen_get_address(int fd, struct config_listen *ret);
bool tcp_listen_is_at(int fd, const struct config_listen *listen_at);

#endif
