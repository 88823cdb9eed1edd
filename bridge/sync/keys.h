/* The copy of a prefix in memory. The functions end the program if memory is short. */
#ifndef RAFT_KV_BRIDGE_SYNC_KEYS_H
#define RAFT_KV_BRIDGE_SYNC_KEYS_H

#include "common/base/byte_slice.h"

/* The name is the key without the prefix. A NUL follows it. */
struct sync_entry {
	struct bytes name, value;
};

struct sync_list {
	struct sync_entry *entries;
	size_t n;
};

struct sync_keys {
	void *tree; /* This is the root for tsearch(3). */
	size_t n;
	size_t size;   /* This is the total size of all key names and values, in bytes. */
	uint64_t hash; /* This identifies the state, whatever changes have led to it. Other hosts and releases compute the same. */
	bool changed;  /* Every change sets this, and the reader resets it. */
};

void sync_keys_put(struct sync_keys *keys, struct bytes name, struct bytes value);
void sync_keys_delete(struct sync_keys *keys, struct bytes name);
void sync_keys_clear(struct sync_keys *keys);
const struct sync_entry *sync_keys_find(const struct sync_keys *keys, struct bytes name);

/* Sorts the keys like paths, so that "a/b" directly follows "a". The list is valid until the next change, and the caller frees it. */
struct sync_list sync_keys_list(const struct sync_keys *keys);

#endif
