/*
 * Encodes and decodes the reply to KV_REQUEST_KEYS, in which a member describes its credentials. README.md has the layout.
 */
#ifndef RAFT_KV_COMMON_KEYS_VIEW_H
#define RAFT_KV_COMMON_KEYS_VIEW_H

#include "common/keys/keys.h"

/* The last use of a key at one member. Both fields are 0 if the key was not used since that member started. */
struct key_use {
	uint64_t time_s; /* The time is in seconds since 1970. */
	uint64_t source; /* This is the hash of the client's IP address. Members before 0.11 do not report it. */
};

/* Hashes a numeric IP address for key_use.source. A hash suffices, because raftctl only compares addresses. */
uint64_t key_source_of(const char *address);

struct key_view {
	struct key member_key, cluster_key; /* the public keys that the member uses */
	/* time at which the member started, in seconds since 1970; uses of keys before then are unknown */
	uint64_t started_s;
	uint64_t file_time_s; /* modification time of the authorized_keys file that the member has read */
	bool can_use_log;     /* The cluster's feature level allows storing the key list in the log. */
	bool is_current;      /* The member has followed a leader since it started. */
	/* The list of credentials that the member enforces. A list of version 0 comes from authorized_keys. */
	struct keyring *list;
	struct key_use *uses; /* Each key in `list` has an element. */
};

/* Returns the key's last use at this member, or zeros if the member's list lacks the key. */
struct key_use key_view_find_use(const struct key_view *view, const struct key *key);

size_t key_view_size(const struct keyring *list);
void key_view_encode(const struct key_view *view, uint8_t *buf); /* Writes key_view_size() bytes. */
/* Returns false if the input is malformed or memory runs out. After success the caller must call key_view_fini. */
bool key_view_decode(const uint8_t *bytes, size_t len, struct key_view *ret) __attribute__((warn_unused_result));
void key_view_fini(struct key_view *view);

#endif
