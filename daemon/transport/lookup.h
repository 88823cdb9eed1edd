/*
 * The addresses behind a host's name, for a socket that connects to it: looked up in a thread of its own, again and again while the
 * socket has no connection, since the host may have moved.
 *
 * A resolver whose server is gone keeps its caller for half a minute. libzmq would call it in the thread that moves all frames, and a
 * cluster with names in its configuration would stop with the DNS server.
 *
 * What this must not know: ZeroMQ, who is behind the name.
 */
#ifndef RAFT_KV_LOOKUP_H
#define RAFT_KV_LOOKUP_H

#include "daemon/transport/endpoint.h"

#include <stdbool.h>

struct lookup;

/* endpoint: tcp, with a name. 0 or negative errno. */
int lookup_new(const char *endpoint, struct lookup **ret) __attribute__((warn_unused_result));
/* Returns at once, NULL. A thread that the resolver still holds ends by itself. */
struct lookup *lookup_free(struct lookup *lookup);

enum lookup_news {
	LOOKUP_NONE,
	LOOKUP_ADDRESS, /* *ret_endpoint is where to connect to now, in place of the one before */
	LOOKUP_UNKNOWN, /* the name has had no address for some seconds: said once, until it has one */
};
enum lookup_news lookup_take(struct lookup *lookup, char ret_endpoint[ENDPOINT_TEXT_SIZE]);

/* Readable while there are news. Watch it by level. */
int lookup_fd(const struct lookup *lookup);

/* The connection was established: nothing is looked up any more. Or it was lost. */
void lookup_set_connected(struct lookup *lookup, bool connected);

#endif
