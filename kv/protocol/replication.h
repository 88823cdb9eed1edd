/*
 * What a leader sees of the other members: the reply to KV_REQUEST_REPLICATION. Pure functions over bytes.
 *
 * Little-endian u64: the number of rows, the numbers in each row, then the rows. Later versions may append numbers to a row.
 */
#ifndef KV_REPLICATION_H
#define KV_REPLICATION_H

#include "kv/protocol/admin.h"

enum kv_follower_state {
	KV_FOLLOWER_CURRENT,
	KV_FOLLOWER_BEHIND,   /* it answers, but has lacked a committed entry for seconds */
	KV_FOLLOWER_SNAPSHOT, /* it answers, and needs entries that the log no longer has */
	KV_FOLLOWER_SILENT,
};
const char *kv_follower_state_name(uint64_t state);

struct kv_follower {
	uint64_t id;
	uint64_t state;	      /* enum kv_follower_state */
	uint64_t match;	      /* the last entry that it has confirmed to this leader; 0: none */
	uint64_t lag_entries; /* committed entries after match */
	uint64_t lag_us;      /* how long it has lacked a committed entry */
	uint64_t silence_us;  /* since its last answer; without one, since the leader's election */
};

struct kv_replication {
	uint64_t count;
	struct kv_follower followers[KV_MEMBERS_MAX];
};

size_t kv_replication_size(const struct kv_replication *replication);
void kv_replication_encode(uint8_t *data, const struct kv_replication *replication); /* kv_replication_size bytes */
bool kv_replication_decode(const uint8_t *data, size_t size, struct kv_replication *ret_replication);
/* NULL: the leader itself, or no member. */
const struct kv_follower *kv_replication_find(const struct kv_replication *replication, uint64_t id);

#endif
