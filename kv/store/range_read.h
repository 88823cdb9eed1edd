/* Reads and counts ranges of keys in the store. kv/format/range.h has the request and its reply. */
#ifndef RAFT_KV_KV_STORE_RANGE_READ_H
#define RAFT_KV_KV_STORE_RANGE_READ_H

#include "kv/format/range.h"

struct kv_store;

/* The number and size of a set of keys. `bytes` counts key, value, deadline, lease and attributes, plus 26 to 41 bytes of overhead per key.
 * Tree nodes and indexes are excluded, so that all members get identical figures. */
struct kv_usage {
	uint64_t keys;
	uint64_t bytes;
};
/* Takes O(log n) time, because each tree node stores the sums of its subtree. */
struct kv_usage kv_prefix_usage(const struct kv_store *store, const uint8_t *prefix, size_t prefix_size);
struct kv_node;
struct kv_usage kv_tree_usage(struct kv_node *root, const uint8_t *prefix, size_t prefix_size); /* does the same for any tree */

/* Returns true if a key with this prefix has a lease. It takes O(log n) time, too. */
bool kv_prefix_has_lease(const struct kv_store *store, const uint8_t *prefix, size_t prefix_size);

/* Returns true if the range must fail, because it lies within a folder of the wrong HTTP layout (kv/format/http_layout.h). */
bool kv_range_is_rejected(const struct kv_store *store, const struct kv_range *range);

/* The cost of range reads in the units of kv_store_effort(). A count costs KV_RANGE_COUNT_EFFORT units, and a listing costs one unit per
 * KV_RANGE_ITEMS_PER_EFFORT items. Bytes cost extra. */
#define KV_RANGE_COUNT_EFFORT 4u
#define KV_RANGE_ITEMS_PER_EFFORT 4u

/* Encodes the first page of the range into `data`, which must hold KV_RANGE_DATA_SIZE_MAX bytes. Returns the page's size. */
size_t kv_range_read(const struct kv_store *store, const struct kv_range *range, uint8_t *data, struct kv_range_page *ret_page);

#endif
