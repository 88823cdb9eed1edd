/* Encodes and decodes the result of a write that the store has rejected because it would end a lock (KV_STEP_LOCKED). */
#ifndef RAFT_KV_KV_FORMAT_LOCK_CONFLICT_H
#define RAFT_KV_KV_FORMAT_LOCK_CONFLICT_H

#include "kv/format/transaction.h"

enum kv_lock_kind {
	KV_LOCK_NONE = 0,
	KV_LOCK_HELD = 1,    /* The key is under the lease of a bridge. Its value names the holder. */
	KV_LOCK_LEASE = 2,   /* The key comes from `lease lock`. The anchor of its lease names the holder. */
	KV_LOCK_SESSION = 3, /* An HTTP session has acquired the key, and is its holder. */
	KV_LOCK_ANCHOR = 4,  /* The key is the anchor of a lease, and has no holder. */
};

/* Returns the kind of lock that a key with these attributes is, provided that it has a live lease. */
enum kv_lock_kind kv_lock_kind_of(const struct kv_attributes *attributes);

struct kv_lock_conflict {
	enum kv_lock_kind kind;
	uint64_t token;
	const uint8_t *key, *holder;  /* The bytes are not owned. */
	size_t key_size, holder_size; /* At most KV_KEY_SIZE_MAX each. A longer holder is truncated. */
};

/* The result has the token as its revision, and the kind as its number. Its value is the key's size (u16), the key, and the holder. */
size_t kv_lock_conflict_size(const struct kv_lock_conflict *conflict);
void kv_lock_conflict_encode(const struct kv_lock_conflict *conflict, uint8_t *buf);
/* Returns false unless the results of a transaction consist of a lock conflict. */
bool kv_lock_conflict_decode(const uint8_t *results, size_t size, struct kv_lock_conflict *ret_conflict);

#endif
