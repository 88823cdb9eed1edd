/*
 * Authenticates new connections for libzmq (ZAP, ZeroMQ RFC 27), in a thread of its own.
 *
 * libzmq sends a request through a socket inside the process, and the connection waits for the reply. Without this thread anyone who knows
 * the server's public key could connect. Connections to endpoints without keys are always admitted.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_ZAP_H
#define RAFT_KV_COMMON_TRANSPORT_ZAP_H

#include "common/keys/guard.h"

/* Every ROUTER gets this ZAP domain, even without keys, because libzmq then rejects peers that speak ZMTP 1 or 2. Such a peer makes
 * libzmq 4.3.4 abort if it connects while the ROUTER is being closed. */
#define ZAP_DOMAIN "raft-kv"

struct zap;

/* Starts the thread that admits or rejects connections, as `guard` decides, for all sockets of a libzmq context. Call it before any
 * socket is bound. Returns 0 or a negative errno. */
int zap_start(void *zmq_context, struct key_guard *guard, struct zap **ret) __attribute__((warn_unused_result));
/* Waits for the thread, which ends with the context. Call it after zmq_ctx_term. Accepts and returns NULL. */
struct zap *zap_join(struct zap *zap);

/* Removes the "::ffff:" with which an IPv6 socket reports IPv4 addresses. */
const char *zap_plain_address(const char *address);

/* Decodes the User-Id of a message from a connection with keys. Returns false if the text is not such an id. */
bool zap_parse_user(const char *user, struct key *ret);

#endif
