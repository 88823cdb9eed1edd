/* Compares keys chunk by chunk for the tree's search: first the bytes that all keys of a node share, then the next eight bytes. */
#ifndef RAFT_KV_KV_STORE_TREE_PREFIX_H
#define RAFT_KV_KV_STORE_TREE_PREFIX_H

#include "common/base/minmax.h"
#include "kv/store/tree/node.h"

/* Returns the eight bytes of a key after `skip`, as in kv_node.prefixes. */
static inline uint64_t kv_prefix(const uint8_t *key, size_t key_size, size_t skip)
{
	size_t size;
	uint64_t number = 0;

	if (key_size <= skip)
		return 0;
	size = key_size - skip;
	if (size >= sizeof(number)) {
		memcpy(&number, key + skip, sizeof(number));
		return be64toh(number);
	}
	if (key_size >= sizeof(number)) {
		/* Load the key's last eight bytes, and shift out those before `skip`. */
		memcpy(&number, key + key_size - sizeof(number), sizeof(number));
		return be64toh(number) << (8 * (sizeof(number) - size));
	}
	for (size_t i = 0; i < size; i++)
		number |= (uint64_t)key[skip + i] << (56 - 8 * i);
	return number;
}

static inline uint64_t kv_record_prefix(const struct kv_record *record, size_t skip)
{
	return kv_prefix(kv_record_key(record), kv_record_key_size(record), skip);
}

/* Returns the length of the common prefix of `key` and the record's key, up to `most`. */
static inline size_t kv_record_common(const struct kv_record *record, const uint8_t *key, size_t key_size, size_t most)
{
	const uint8_t *own = kv_record_key(record);
	size_t end = min_u64(most, min_u64(key_size, kv_record_key_size(record))), common = 0;

	while (common + sizeof(uint64_t) <= end && memcmp(own + common, key + common, sizeof(uint64_t)) == 0)
		common += sizeof(uint64_t);
	while (common < end && own[common] == key[common])
		common++;
	return common;
}

#endif
