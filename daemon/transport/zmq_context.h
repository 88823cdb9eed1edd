/*
 * What the ZeroMQ sockets of a transport share: libzmq's context, and the keys for endpoints that use keys. zmq_socket.h has the sockets.
 */
#ifndef RAFT_KV_ZMQ_CONTEXT_H
#define RAFT_KV_ZMQ_CONTEXT_H

#include "daemon/transport/transport.h"

#include <stdbool.h>

struct zmq_context; /* one for each transport; one I/O thread */

int zmq_context_new(struct zmq_context **ret) __attribute__((warn_unused_result));
struct zmq_context *zmq_context_free(struct zmq_context *context); /* after all its sockets; NULL is fine */

/* Copies the keys, for sockets that are opened later. A DEALER that is open uses them when it connects again. */
void zmq_context_set_keys(struct zmq_context *context, const struct transport_keys *keys);
/* Who may connect to ROUTERs on endpoints with keys. allows is called in a thread of its own. Call this before the first ROUTER is
 * opened. 0 or negative errno. */
int zmq_context_set_guard(struct zmq_context *context,
			  bool (*allows)(void *arg, const struct key *key, const char *address), void *arg)
	__attribute__((warn_unused_result));

#endif
