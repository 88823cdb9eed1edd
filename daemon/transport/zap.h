/*
 * Answers libzmq's question whether a connection may be opened (ZAP, ZeroMQ RFC 27), in a thread of its own.
 *
 * libzmq asks through a socket inside the process, and the connection waits for the answer. Without this thread everybody
 * who knows the server's public key could connect. Connections to endpoints without keys are let in.
 */
#ifndef RAFT_KV_ZAP_H
#define RAFT_KV_ZAP_H

#include "daemon/keys/keys.h"

/* The domain of a ROUTER's endpoints. A domain keeps peers of ZMTP 1 and 2 out, whether this thread runs or not. With them, libzmq
 * 4.3.4 aborts: a connection that comes while a ROUTER is being closed, and says anything but 0xFF, is enough. */
#define ZAP_DOMAIN "raft-kv"

/* Called in the thread. address: of the other end, without a port. */
typedef bool zap_allows(void *arg, const struct key *key, const char *address);

struct zap;

/* Begins to answer for all sockets of a libzmq context. Call it before any of them is bound. 0 or negative errno. */
int zap_start(void *zmq_context, zap_allows *allows, void *arg, struct zap **ret) __attribute__((warn_unused_result));
/* The thread ends when the context does. After zmq_ctx_term only; returns NULL; NULL is fine. */
struct zap *zap_join(struct zap *zap);

/* libzmq's text for an address: the one for both families writes IPv4 addresses in a longer form. */
const char *zap_plain_address(const char *address);

#endif
