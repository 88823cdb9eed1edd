/*
 * Checks and resolves endpoints of the form tcp://host:port or ipc:///path.
 *
 * Host names are resolved here, because libzmq's versions treat them differently: 4.3.4 cannot bind a name, and 4.3.5 binds only its
 * first address. Both also look names up in their I/O thread, which stalls all frames.
 *
 * This file must not know about ZeroMQ's sockets, or which program is behind an endpoint.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_ENDPOINT_H
#define RAFT_KV_COMMON_TRANSPORT_ENDPOINT_H

#include <stdbool.h>
#include <stddef.h>

#define ENDPOINT_TEXT_SIZE 320u /* buffer size for an endpoint, including the terminating NUL */
#define ENDPOINT_ADDRESSES_MAX 16u

struct endpoint_addresses {
	unsigned n;
	char endpoints[ENDPOINT_ADDRESSES_MAX][ENDPOINT_TEXT_SIZE]; /* tcp://address:port */
};

/* Checks the form of an endpoint. Returns 0 or a negative errno, which is -ENAMETOOLONG for an ipc path of more than 107 bytes. */
int endpoint_check(const char *endpoint);

/* Copies the host of a checked endpoint, without brackets. The host of an ipc endpoint is "". */
void endpoint_get_host(const char *endpoint, char ret_host[ENDPOINT_TEXT_SIZE]);

/* True for a loopback address, "localhost", or the "" of an ipc endpoint. */
bool endpoint_host_is_loopback(const char *host);

/* True if the host of a tcp endpoint is a name, whose addresses may change. */
bool endpoint_has_name(const char *endpoint);

/*
 * Finds all addresses of the endpoint's host, the best first. Blocks as long as the resolver does. Returns 0 or a negative errno: -ENODEV
 * if the name is unknown, or -EAGAIN after a temporary failure of the resolver.
 */
int endpoint_resolve(const char *endpoint, struct endpoint_addresses *ret);

/* Finds the addresses of the endpoint's host on which this machine can listen. A link-local address is used only if there is no other.
 * An ipc endpoint is returned unchanged.
 *
 * Returns -EADDRNOTAVAIL if no address belongs to this machine, -EADDRINUSE if another process listens at the port or path, and -EEXIST
 * if the path is not a socket. */
int endpoint_resolve_local(const char *endpoint, struct endpoint_addresses *ret);

/* True if other machines can reach none of the addresses. */
bool endpoint_is_loopback(const struct endpoint_addresses *addresses);

/* Returns a message for an error of an endpoint, such as "another process listens there". */
const char *endpoint_explain(int error);

#endif
