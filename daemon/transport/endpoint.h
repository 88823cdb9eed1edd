/*
 * Endpoints as text, tcp://host:port or ipc:///path: whether one is well formed, and which addresses its host has.
 *
 * libzmq is handed addresses only. What it does with a name differs between its versions: 4.3.4 knows no names where it
 * binds, 4.3.5 takes the first address and no other, and both look names up in the thread that moves all frames.
 *
 * What this must not know: ZeroMQ's sockets, who is behind an endpoint.
 */
#ifndef RAFT_KV_ENDPOINT_H
#define RAFT_KV_ENDPOINT_H

#include <stdbool.h>
#include <stddef.h>

#define ENDPOINT_TEXT_SIZE 320u /* an endpoint with an address or a name, and its final zero */
#define ENDPOINT_ADDRESSES_MAX 16u

struct endpoint_addresses {
	unsigned n;
	char endpoints[ENDPOINT_ADDRESSES_MAX][ENDPOINT_TEXT_SIZE]; /* tcp://address:port */
};

/* 0 or negative errno. An ipc path is -ENAMETOOLONG when it has more than 107 bytes. */
int endpoint_check(const char *endpoint);

/* The host of a checked endpoint, without brackets; "" for an ipc one. */
void endpoint_get_host(const char *endpoint, char ret_host[ENDPOINT_TEXT_SIZE]);

/* No other machine is meant: a loopback address, "localhost", or the "" of an ipc endpoint. */
bool endpoint_host_is_loopback(const char *host);

/* The host of a tcp endpoint is a name, so its addresses may change. */
bool endpoint_has_name(const char *endpoint);

/* All addresses of the endpoint's host, the best first. Blocks as long as the resolver does. 0 or negative errno: -ENODEV the
 * name is unknown, -EAGAIN there is no answer now. */
int endpoint_resolve(const char *endpoint, struct endpoint_addresses *ret);

/* Where a socket for this endpoint can listen now: all addresses of its host that are this machine's. A link-local one is used
 * only if there is no other. An ipc endpoint and the name of an interface are returned as they are. -EADDRNOTAVAIL: no
 * address is this machine's; -EADDRINUSE: the port, or the path, is served by another process; -EEXIST: the path is no socket. */
int endpoint_resolve_local(const char *endpoint, struct endpoint_addresses *ret);

/* All of them are loopback addresses, which other machines cannot reach. */
bool endpoint_is_loopback(const struct endpoint_addresses *addresses);

/* What is wrong with an endpoint that cannot be used, for people: "no interface of this host has that address …". */
const char *endpoint_explain(int error);

#endif
