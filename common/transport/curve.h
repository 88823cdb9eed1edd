/* Creates key pairs for ZeroMQ's encryption, CURVE, and loads the keys that a process needs at startup. */
#ifndef RAFT_KV_COMMON_TRANSPORT_CURVE_H
#define RAFT_KV_COMMON_TRANSPORT_CURVE_H

#include "common/keys/keys.h"

struct transport_keys;

/* Makes a key pair. Returns 0, or -ENOTSUP if libzmq was built without CURVE. */
int curve_new(struct key *ret_private, struct key *ret_public) __attribute__((warn_unused_result));
/* Computes the public key of a private key. Returns 0, or -ENOTSUP if libzmq was built without CURVE. */
int curve_public(const struct key *private_key, struct key *ret_public) __attribute__((warn_unused_result));

/* Takes the cluster's public keys from `ring`, and reads this process's private key from the file own_name, such as "bridge.key". If
 * `serves` is set, also reads the cluster's private key. Returns 0, or a negative errno and advice for the operator in ret_why. */
int curve_load(const char *config_path, const struct keyring *ring, const char *own_name, bool serves, struct transport_keys *ret,
	       char ret_why[KEY_WHY_SIZE]) __attribute__((warn_unused_result));

#endif
