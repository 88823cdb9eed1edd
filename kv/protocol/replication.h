/*
 * Encodes the reply to KV_REQUEST_REPLICATION, in which the leader reports the progress of its followers.
 *
 * All values are little-endian u64: the number of rows, the number of values per row, then the rows. Later versions may append values to
 * a row.
 */
#ifndef RAFT_KV_KV_PROTOCOL_REPLICATION_H
#define RAFT_KV_KV_PROTOCOL_REPLICATION_H

#include "kv/protocol/admin.h"

enum kv_follower_state {
	KV_FOLLOWER_CURRENT,
	KV_FOLLOWER_BEHIND,   /* The follower replies, but its replication has lagged or stalled for five seconds. */
	KV_FOLLOWER_SNAPSHOT, /* The follower replies, but needs entries that have been compacted away. */
	KV_FOLLOWER_SILENT,
};
const char *kv_follower_state_name(uint64_t state);

struct kv_follower {
	uint64_t id;
	uint64_t state;	      /* enum kv_follower_state */
	uint64_t match;	      /* the last index that the follower has acknowledged to this leader; 0: none */
	uint64_t lag_entries; /* the number of committed entries that the follower has not acknowledged */
	uint64_t lag_us;      /* how long the follower has lacked a committed entry */
	uint64_t silence_us;  /* time since the follower's last reply, or since the election if it has not replied */
};

struct kv_replication {
	uint64_t count;
	struct kv_follower followers[KV_MEMBERS_MAX];
};

size_t kv_replication_size(const struct kv_replication *replication);
void kv_replication_encode(uint8_t *data, const struct kv_replication *replication); /* Writes kv_replication_size() bytes. */
bool kv_replication_decode(const uint8_t *data, size_t size, struct kv_replication *ret_replication);
/* Returns NULL if `id` is the leader or is not a member. */
const struct kv_follower *kv_replication_find(const struct kv_replication *replication, uint64_t id);

#endif
