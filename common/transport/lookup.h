/*
 * Looks up the addresses of a host name in a separate thread, for a socket that connects to the host. The host may have moved, so the
 * lookup is repeated while the socket has no connection.
 *
 * A lookup can block for half a minute when the DNS server is gone. libzmq would do it in its I/O thread, which would stall all frames
 * and stop the cluster.
 *
 * This file must not know about ZeroMQ, or which program is behind the name.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_LOOKUP_H
#define RAFT_KV_COMMON_TRANSPORT_LOOKUP_H

#include "common/transport/endpoint.h"

#include <stdbool.h>

struct lookup;

/* `endpoint` must be a tcp endpoint with a host name. Returns 0 or a negative errno. */
int lookup_new(const char *endpoint, struct lookup **ret) __attribute__((warn_unused_result));
/* Frees the lookup without blocking, and returns NULL. If the resolver is still working, the thread ends when it has finished. */
struct lookup *lookup_free(struct lookup *lookup);

enum lookup_event {
	LOOKUP_NONE,
	LOOKUP_ADDRESS, /* *ret_endpoint replaces the endpoint that the socket connects to */
	LOOKUP_UNKNOWN, /* the name has had no address for some seconds; reported once for each outage */
};
enum lookup_event lookup_receive(struct lookup *lookup, char ret_endpoint[ENDPOINT_TEXT_SIZE]);

/* Returns a descriptor that is readable while lookup_receive has a result. */
int lookup_fd(const struct lookup *lookup);

/* Lookups pause while the socket is connected. */
void lookup_set_connected(struct lookup *lookup, bool connected);

#endif
