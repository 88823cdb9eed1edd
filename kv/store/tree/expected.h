/* A key or a command that is about to be looked up. The store announces a batch of them, so that the tree can prefetch their nodes. */
#ifndef RAFT_KV_KV_STORE_TREE_EXPECTED_H
#define RAFT_KV_KV_STORE_TREE_EXPECTED_H

#include <stddef.h>
#include <stdint.h>

#define KV_EXPECTED_MAX 16u

struct kv_expected {
	const uint8_t *bytes;
	size_t size;
};

#endif
