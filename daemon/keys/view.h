/*
 * What a member tells its clients about access keys: the reply to KV_REQUEST_KEYS. Pure; README.md has the bytes.
 */
#ifndef RAFT_KV_KEYS_VIEW_H
#define RAFT_KV_KEYS_VIEW_H

#include "daemon/keys/keys.h"

struct key_view {
	struct key member_key, cluster_key; /* the public halves of those that the member uses */
	uint64_t started_s;		    /* it knows no use of a key before this time; seconds since 1970 */
	uint64_t file_time_s;		    /* when the authorized_keys that it has read was written */
	bool can_use_log;		    /* the feature level allows a list in the log */
	bool is_current;		    /* it has followed a leader since its start */
	struct keyring *list;		    /* in force there; with version 0 it is its authorized_keys */
	uint64_t *used_s; /* for each line of the list: when it was last used there; 0: not since the start */
};

size_t key_view_size(const struct keyring *list);
void key_view_encode(const struct key_view *view, uint8_t *buf); /* key_view_size bytes */
/* False: these are other bytes, or memory is short. Otherwise key_view_fini is due. */
bool key_view_decode(const uint8_t *bytes, size_t len, struct key_view *ret) __attribute__((warn_unused_result));
void key_view_fini(struct key_view *view);

#endif
