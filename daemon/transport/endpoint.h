/*
 * Endpoints as text, tcp://host:port or ipc:///path: whether one is well formed, and which addresses its host has.
 *
 * libzmq gets only addresses, because its versions treat names differently. 4.3.4 cannot bind a name, and 4.3.5 binds only its first
 * address. Both look names up in the thread that moves all frames.
 *
 * What this must not know: ZeroMQ's sockets, who is behind an endpoint.
 */
#ifndef RAFT_KV_DAEMON_TRANSPORT_ENDPOINT_H
#define RAFT_KV_DAEMON_TRANSPORT_ENDPOINT_H

#include <stdbool.h>
#include <stddef.h>

#define ENDPOINT_TEXT_SIZE 320u /* an endpoint with an address or a name, and its final zero */
#define ENDPOINT_ADDRESSES_MAX 16u

struct endpoint_addresses {
	unsigned n;
	char endpoints[ENDPOINT_ADDRESSES_MAX][ENDPOINT_TEXT_SIZE]; /* tcp://address:port */
};

/* Checks the form of an endpoint. 0 or negative errno. An ipc path is -ENAMETOOLONG when it has more than 107 bytes. */
int endpoint_check(const char *endpoint);

/* The host of a checked endpoint, without brackets; "" for an ipc endpoint. */
void endpoint_get_host(const char *endpoint, char ret_host[ENDPOINT_TEXT_SIZE]);

/* True for a loopback address, "localhost", or the "" of an ipc endpoint. */
bool endpoint_host_is_loopback(const char *host);

/* True if the host of a tcp endpoint is a name, whose addresses may change. */
bool endpoint_has_name(const char *endpoint);

/* All addresses of the endpoint's host, the best first. Blocks as long as the resolver does. 0 or negative errno: -ENODEV the
 * name is unknown, -EAGAIN there is no answer now. */
int endpoint_resolve(const char *endpoint, struct endpoint_addresses *ret);

/* The addresses of the endpoint's host on which this machine can listen. A link-local address is used
 * only if there is no other. An ipc endpoint and the name of an interface are returned as they are. -EADDRNOTAVAIL: no
 * address is this machine's; -EADDRINUSE: the port, or the path, is served by another process; -EEXIST: the path is no socket. */
int endpoint_resolve_local(const char *endpoint, struct endpoint_addresses *ret);

/* True if other machines can reach none of the addresses. */
bool endpoint_is_loopback(const struct endpoint_addresses *addresses);

/* A message for an error of an endpoint, such as "another process listens there". */
const char *endpoint_explain(int error);

#endif
