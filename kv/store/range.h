/*
 * Ranges of keys: what a client asks for, a page of the store as it is, and the bytes of both. A page is of one state. The next
 * page continues after the last key of this one, in the state of its time: nothing is kept in between.
 *
 * kv/README.md has the bytes.
 */
#ifndef KV_RANGE_H
#define KV_RANGE_H

#include "kv/store/store.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A key with its value, as bytes in the page of a range or of a dump. Items of a range have neither deadline nor lease. */
#define KV_ITEM_SIZE(key_size, value_size) (16u + (size_t)(key_size) + (size_t)(value_size))
size_t kv_item_size(const struct kv_item *item); /* KV_ITEM_SIZE, plus 8 bytes each for a deadline and a lease */
void kv_item_encode(uint8_t *data, const struct kv_item *item);
/* Reads the first item and moves past it. Returns false if there is none, or if it is malformed. */
bool kv_item_decode(const uint8_t **items, size_t *items_size, struct kv_item *ret_item);

/* Flags of every read: a GET, a READ or a RANGE. */
#define KV_GET_STALE 1u	   /* any member may answer, from the state that it has */
#define KV_GET_ORDERED 16u /* answer after all commands accepted so far. Members of 0.4 refuse this flag */
/* Flags of a range. */
#define KV_RANGE_AFTER 2u /* begin after the key `from`, not at it */
#define KV_RANGE_KEYS 4u  /* items without values */
#define KV_RANGE_COUNT 8u /* no items, only their number. The limit does not count */

struct kv_range {
	uint8_t flags;
	uint32_t limit;	     /* of keys in the page; 0: as many as fit */
	const uint8_t *from; /* may be empty */
	size_t from_size;
	const uint8_t *end; /* the first key after the range; empty: it has no end */
	size_t end_size;
};

#define KV_RANGE_HEADER_SIZE 8u
#define KV_RANGE_BODY_SIZE(from_size, end_size) (KV_RANGE_HEADER_SIZE + (uint32_t)(from_size) + (uint32_t)(end_size))
#define KV_RANGE_BODY_SIZE_MAX KV_RANGE_BODY_SIZE(KV_KEY_SIZE_MAX, KV_KEY_SIZE_MAX)
void kv_range_encode(uint8_t *body, const struct kv_range *range);		    /* KV_RANGE_BODY_SIZE bytes */
bool kv_range_decode(const uint8_t *body, size_t size, struct kv_range *ret_range); /* points into the body */

/* The end of all keys that begin with the prefix. Writes at most prefix_size bytes and returns how many; 0: there is no end. */
size_t kv_prefix_end(const uint8_t *prefix, size_t prefix_size, uint8_t *buf);

/* What some keys take. The bytes are those of their records: key, value, deadline, lease, and 26 to 41 bytes more for each key. Nodes and
 * indexes are not counted, so the figures are the same on all members. */
struct kv_usage {
	uint64_t keys;
	uint64_t bytes;
};
/* Both use the sums in the tree: their time grows with its height, not with the number of keys. The limit of the range does not count. */
struct kv_usage kv_range_usage(const struct kv_store *store, const struct kv_range *range);
struct kv_usage kv_prefix_usage(const struct kv_store *store, const uint8_t *prefix, size_t prefix_size);

/* A page in a reply. */
struct kv_range_page {
	uint64_t count;	      /* of the items; with KV_RANGE_COUNT of all keys of the range */
	bool more;	      /* the range goes on after the last item */
	uint64_t applied;     /* of the store; not in the bytes: it is the number of the reply */
	const uint8_t *items; /* undecoded rest */
	size_t items_size;
};
#define KV_RANGE_PAGE_HEADER_SIZE 16u

/* A page has at most this size, or one item: reading it must not delay the requests of others. */
#define KV_RANGE_SIZE_MAX (256u * 1024u)
#define KV_RANGE_DATA_SIZE_MAX (KV_RANGE_PAGE_HEADER_SIZE + 16u + KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX)

/* In the units of kv_store_effort: a count, and how many items of a page are one unit besides their bytes. */
#define KV_RANGE_COUNT_EFFORT 4u
#define KV_RANGE_ITEMS_PER_EFFORT 4u

/* Writes the first page of the range in the store as it is, and returns its size. data has KV_RANGE_DATA_SIZE_MAX bytes. */
size_t kv_range_read(const struct kv_store *store, const struct kv_range *range, uint8_t *data,
		     struct kv_range_page *ret_page);

bool kv_range_page_decode(const uint8_t *data, size_t size, struct kv_range_page *ret_page); /* checks the whole */
bool kv_range_item_decode(struct kv_range_page *page, struct kv_item *ret_item);	     /* false: the end */

#endif
