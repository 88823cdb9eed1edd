/*
 * The optional attributes of a key: its flags, and the state of its lock. Records, steps and replies share one encoding, which is in
 * kv/README.md. A key whose attributes are all zero stores none.
 */
#ifndef RAFT_KV_KV_FORMAT_ATTRIBUTES_H
#define RAFT_KV_KV_FORMAT_ATTRIBUTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KV_HOLDER_SIZE_MAX 36u /* This is the size of a UUID in text form. */

/* How a key belongs to a client lease. A key under the lease of a bridge has KV_ATTACH_NONE. */
enum kv_attachment {
	KV_ATTACH_NONE = 0,
	KV_ATTACH_DELETE = 1, /* The key is deleted when the lease ends. */
	KV_ATTACH_DETACH = 2, /* The key loses its lease and its holder when the lease ends, and gets a new revision. */
	KV_ATTACH_LINGER = 3, /* The key is deleted when the lease has ended and its delay has passed. */
	KV_ATTACH_ANCHOR = 4, /* The key is the name of the lease, which ends when the key is removed or replaced. */
};

struct kv_attributes {
	uint64_t flags, lock_index;
	const uint8_t *holder; /* The bytes are not owned. Only an attached key has a holder. */
	uint32_t ttl_ms;       /* Only an anchor has a TTL and a delay. Its lease is endless if the TTL is 0. */
	uint16_t delay_ms;
	uint8_t holder_size;
	uint8_t attachment; /* enum kv_attachment */
};

static inline bool kv_attributes_exist(const struct kv_attributes *attributes)
{
	return attributes->flags != 0 || attributes->lock_index != 0 || attributes->attachment != KV_ATTACH_NONE;
}

/* A key is a lock if its field lock_index is not 0. So a lock whose index was reset to 0 stores this value instead. */
#define KV_LOCK_INDEX_ZERO UINT64_MAX

/* Returns the lock index as clients see it. */
static inline uint64_t kv_lock_index(const struct kv_attributes *attributes)
{
	return attributes->lock_index != KV_LOCK_INDEX_ZERO ? attributes->lock_index : 0;
}

static inline void kv_set_lock_index(struct kv_attributes *attributes, uint64_t index)
{
	attributes->lock_index = index != 0 ? index : KV_LOCK_INDEX_ZERO;
}

#define KV_ATTRIBUTES_SIZE 60u
void kv_attributes_encode(const struct kv_attributes *attributes, uint8_t *buf);
/* Returns false if the bytes are invalid. The holder points into `bytes`. */
bool kv_attributes_decode(const uint8_t *bytes, struct kv_attributes *ret_attributes);
bool kv_attributes_equal(const struct kv_attributes *a, const struct kv_attributes *b);

#define KV_LEASE_ENDLESS UINT64_MAX

/* What a read can report about a key, besides its value and revision. */
struct kv_details {
	struct kv_attributes attributes;
	uint64_t lease;		/* The id is 0 if the key has no lease. */
	uint64_t lease_left_ms; /* This is 0 unless the lease is alive, and may be KV_LEASE_ENDLESS. */
	uint64_t expires_ms;	/* The key's TTL ends at this time. Only scan and range report it, so it is not encoded. */
};

static inline bool kv_details_exist(const struct kv_details *details)
{
	return details->lease != 0 || kv_attributes_exist(&details->attributes);
}

#define KV_DETAILS_SIZE (KV_ATTRIBUTES_SIZE + 16u)
void kv_details_encode(const struct kv_details *details, uint8_t *buf);
bool kv_details_decode(const uint8_t *bytes, struct kv_details *ret_details);

#endif
