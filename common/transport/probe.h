/* Finds out whether processes listen at endpoints, with plain sockets. A restore or recovery does that before it creates a cluster. */
#ifndef RAFT_KV_COMMON_TRANSPORT_PROBE_H
#define RAFT_KV_COMMON_TRANSPORT_PROBE_H

#include "common/transport/endpoint.h"

#include <netdb.h>

bool ports_is_tcp(const char *endpoint);

/* Makes a socket for a resolved endpoint, and calls `use` with its address. Returns the socket or a negative errno. */
int ports_open_socket(const char *endpoint, int (*use)(int fd, const struct addrinfo *address));

/* Connects to all TCP endpoints at once, and sets ret_listens[k] if any address of endpoints[k] accepts within a few seconds. Returns 0
 * or -ENOMEM. */
int ports_probe(const char *const *endpoints, unsigned n, bool *ret_listens) __attribute__((warn_unused_result));

#endif
