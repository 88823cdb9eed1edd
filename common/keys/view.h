/*
 * Encodes and decodes the reply to KV_REQUEST_KEYS, in which a member describes its credentials. README.md has the layout.
 */
#ifndef RAFT_KV_COMMON_KEYS_VIEW_H
#define RAFT_KV_COMMON_KEYS_VIEW_H

#include "common/keys/keys.h"

struct key_view {
	struct key member_key, cluster_key; /* the public keys that the member uses */
	/* time at which the member started, in seconds since 1970; uses of keys before then are unknown */
	uint64_t started_s;
	uint64_t file_time_s; /* modification time of the authorized_keys file that the member has read */
	bool can_use_log;     /* The cluster's feature level allows storing the key list in the log. */
	bool is_current;      /* The member has followed a leader since it started. */
	/* The list of credentials that the member enforces. A list of version 0 comes from authorized_keys. */
	struct keyring *list;
	uint64_t *used_s; /* for each key in `list`, the time of its last use at this member; 0: not used since the member started */
};

size_t key_view_size(const struct keyring *list);
void key_view_encode(const struct key_view *view, uint8_t *buf); /* Writes key_view_size() bytes. */
/* Returns false if the input is malformed or memory runs out. After success the caller must call key_view_fini. */
bool key_view_decode(const uint8_t *bytes, size_t len, struct key_view *ret) __attribute__((warn_unused_result));
void key_view_fini(struct key_view *view);

#endif
