/*
 * The keys of one port of a member: its private keys, and the credentials that it accepts. The replicator has one struct member_keys for
 * the peer port, and raftd has another for the client port.
 */
#ifndef RAFT_KV_COMMON_TRANSPORT_MEMBER_KEYS_H
#define RAFT_KV_COMMON_TRANSPORT_MEMBER_KEYS_H

#include "common/config/config.h"
#include "common/keys/guard.h"
#include "common/transport/transport.h"

/* The public halves of a member's private keys. */
struct member_public_keys {
	struct key member;  /* the key for this member's outgoing connections */
	struct key cluster; /* the key with which this member accepts connections */
};

/* The keys are in files beside config_path. If that is NULL, the three texts have them. */
struct member_key_source {
	const char *config_path;
	const char *cluster_private, *member_private, *authorized;
};

struct member_keys {
	char *config_path; /* NULL: the keys came as texts */
	uint64_t id;
	struct config config; /* the configuration at startup, because the ports never change later */
	uint64_t generation;  /* the value last passed to member_keys_follow; 0: the guard uses authorized_keys */
	struct member_public_keys own;
	struct key_guard *guard;
	struct transport_keys zmq;
};

/* Returns false if the member would listen without credentials at an address outside loopback, although keyed_ports does not ask for that.
 * `message` (CONFIG_MESSAGE_SIZE bytes) then has the error. A member that embeds the library does not listen at its client endpoint. */
bool member_keys_check_ports(const struct config *config, uint64_t id, bool is_embedded, char *message) __attribute__((warn_unused_result));

/*
 * Loads a member's keys. `roles` has the bit 1 << enum key_role for each accepted role. *ret is NULL if no port uses keys. Returns 0 or a
 * negative errno. With -ENOKEY, `message` (CONFIG_MESSAGE_SIZE bytes) has the errors, one per line.
 */
int member_keys_new(const struct member_key_source *source, const struct config *config, uint64_t id, unsigned roles,
		    struct member_keys **ret, char *message) __attribute__((warn_unused_result));
/* Accepts NULL. The caller must first close the transport that uses these keys. */
void member_keys_free(struct member_keys *keys);

/* Replaces the private keys, and returns the accepted ones in *ret_ring. The port keeps the cluster key that it was bound with. A failure
 * changes nothing. Results are as for member_keys_new. */
int member_keys_read(struct member_keys *keys, const struct member_key_source *source, struct keyring **ret_ring, char *message)
	__attribute__((warn_unused_result));

void member_keys_fill(const struct member_keys *keys, struct transport_options *options);

/* Makes the guard accept these keys, if their generation is new. After true, the caller must pass keys->zmq to its sockets. If memory is
 * short, the next call retries. */
bool member_keys_follow(struct member_keys *keys, const struct keyring *accepted, uint64_t generation);

#endif
