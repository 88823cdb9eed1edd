/* Key pairs for ZeroMQ's encryption, CURVE, and the keys that a process reads at its start. */
#ifndef RAFT_KV_CURVE_H
#define RAFT_KV_CURVE_H

#include "daemon/keys/keys.h"

struct transport_keys;

/* A new pair. 0, or -ENOTSUP: this libzmq was built without CURVE. */
int curve_new(struct key *ret_private, struct key *ret_public) __attribute__((warn_unused_result));
/* The public half of a private key. As above. */
int curve_public(const struct key *private_key, struct key *ret_public) __attribute__((warn_unused_result));

/* Everything for zmq_context_set_keys: the cluster's public keys from ring, and the pair of a process from the file of its
 * private key, such as "bridge.key" (key_read_private tells where that is). serves: also the cluster's private key, with which members
 * serve. 0, or negative errno; *ret_why then says what is missing and what to do. */
int curve_load(const char *config_path, const struct keyring *ring, const char *own_name, bool serves,
	       struct transport_keys *ret, char ret_why[KEY_WHY_SIZE]) __attribute__((warn_unused_result));

#endif
