/*
 * Range reads: the request, the page of keys in its reply, and their encoding (see kv/README.md).
 *
 * Each page is read from a single state of the store. The next page continues after the last key, but may see a newer state, because the
 * member keeps nothing between pages.
 */
#ifndef RAFT_KV_KV_FORMAT_RANGE_H
#define RAFT_KV_KV_FORMAT_RANGE_H

#include "kv/format/attributes.h"
#include "kv/format/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A key with its value, as ranges, dumps and snapshots return it. */
struct kv_item {
	const uint8_t *key;
	uint16_t key_size;
	const uint8_t *value;
	uint32_t value_size;
	uint64_t revision;
	uint64_t deadline;	/* This is 0 if the key has no TTL. */
	uint64_t lease;		/* This is 0 if the key has no lease. */
	uint64_t lease_left_ms; /* This has the same meaning as in struct kv_details. */
	struct kv_attributes attributes;
};

/* Encoded size of a key with its value in a range page or dump page. It excludes the optional fields after the value. */
#define KV_ITEM_SIZE(key_size, value_size) (16u + (size_t)(key_size) + (size_t)(value_size))
#define KV_ITEM_TRAILER_SIZE_MAX (8u + KV_DETAILS_SIZE)
size_t kv_item_size(const struct kv_item *item); /* KV_ITEM_SIZE, plus the optional fields that are not zero */
void kv_item_encode(uint8_t *data, const struct kv_item *item);
/* Decodes the first item and advances `*items`. Returns false at the end, or if the item is malformed. */
bool kv_item_decode(const uint8_t **items, size_t *items_size, struct kv_item *ret_item);

/* Flags that are valid for all read requests: GET, READ and RANGE. */
#define KV_GET_STALE 1u	   /* any member may reply from its local, possibly outdated state */
#define KV_GET_ORDERED 16u /* reply only after all earlier commands are applied */
/* Flags that are valid only for RANGE requests. */
#define KV_RANGE_AFTER 2u    /* exclude the key `from` itself */
#define KV_RANGE_KEYS 4u     /* return only the keys, without their values */
#define KV_RANGE_COUNT 8u    /* return only the number of keys; see KV_RANGE_WITH_USAGE for `limit` */
#define KV_RANGE_DETAILS 32u /* return deadlines, leases with their remaining time at the last entry, and attributes */
/* Skips keys without a lease. A member of 1.1 may end a page with one such key, without its value, which only serves as the cursor. */
#define KV_RANGE_LEASED 64u

/* A count ignores its `limit`, except that this one also asks for struct kv_range_usage. A member of 1.1 would reject an unknown flag,
 * whereas it answers this request with the number of keys alone. */
#define KV_RANGE_WITH_USAGE UINT32_MAX

/* Keys are in one subfolder if they are equal up to the end of the first separator that follows their first `offset` bytes. */
struct kv_subfolders {
	uint16_t offset;
	uint8_t separator_size; /* 0: no key is in a subfolder */
	const uint8_t *separator;
};
#define KV_SEPARATOR_SIZE_MAX 255u
#define KV_SUBFOLDERS_LEVEL 11u /* A member that knows this feature level accepts a range with subfolders. */

struct kv_range {
	uint8_t flags;
	uint32_t limit;	     /* maximum number of keys in the page; 0: as many as fit */
	const uint8_t *from; /* may be empty */
	size_t from_size;
	const uint8_t *end; /* exclusive upper bound; empty if the range is unbounded */
	size_t end_size;
	/* A page leaves out the keys that follow one of its keys in the same subfolder, except as kv_range_skipped_size() says. */
	struct kv_subfolders subfolders;
};

#define KV_RANGE_HEADER_SIZE 8u
#define KV_RANGE_BODY_SIZE_MAX (KV_RANGE_HEADER_SIZE + 2u * KV_KEY_SIZE_MAX + 2u + KV_SEPARATOR_SIZE_MAX)
uint32_t kv_range_size(const struct kv_range *range);
void kv_range_encode(uint8_t *body, const struct kv_range *range);		    /* `body` must hold kv_range_size() bytes */
bool kv_range_decode(const uint8_t *body, size_t size, struct kv_range *ret_range); /* the decoded keys point into `body` */

/* Returns the size of the key up to the end of its subfolder, or 0 if it is in none. */
size_t kv_subfolder_size(size_t offset, const uint8_t *separator, size_t separator_size, const uint8_t *key, size_t key_size);
/* Returns the length of the prefix whose further keys a page skips after this key, or 0 if it skips none. That is usually the key's
 * subfolder. But gateways hide reserved keys, so such a key stands only for the keys of its own reserved folder. */
size_t kv_range_skipped_size(const struct kv_range *range, const uint8_t *key, size_t key_size);

/* Writes the exclusive end of the prefix's key range to `buf`. Returns its size, which is at most `prefix_size`, or 0 if the range is
 * unbounded. */
size_t kv_prefix_end(const uint8_t *prefix, size_t prefix_size, uint8_t *buf);

/* The reply to a range request. */
struct kv_range_page {
	uint64_t count; /* number of items in this page, or with KV_RANGE_COUNT the number of keys in the range */
	/* The keys that the page has skipped cost as much as listing this many. The member counts that work, but does not send it. */
	uint32_t skipped;
	bool more;	      /* the range has more keys after this page */
	uint64_t applied;     /* the store's applied index; it travels in the reply's header, not in the encoded page */
	const uint8_t *items; /* the items that have not been decoded yet */
	size_t items_size;
};
#define KV_RANGE_PAGE_HEADER_SIZE 16u

/* Size limit of a page, so that a range read does not delay other requests. A page with a single item may be larger. */
#define KV_RANGE_SIZE_MAX (256u * 1024u)
#define KV_RANGE_DATA_SIZE_MAX (KV_RANGE_PAGE_HEADER_SIZE + 16u + KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX + KV_ITEM_TRAILER_SIZE_MAX)

/* Writes the header of a page, which its items follow. `only_counts` says that the request had KV_RANGE_COUNT. */
void kv_range_page_encode_header(uint8_t *data, const struct kv_range_page *page, bool only_counts);
bool kv_range_page_decode(const uint8_t *data, size_t size, struct kv_range_page *ret_page); /* validates all items of the page */
bool kv_range_item_decode(struct kv_range_page *page, struct kv_item *ret_item);	     /* returns false after the last item */

/* The reply to a count with KV_RANGE_WITH_USAGE has these numbers as u64, in the place of a page's items. */
struct kv_range_usage {
	uint64_t bytes;	   /* counted as in struct kv_usage */
	uint64_t expiring; /* the number of keys with a TTL */
};
size_t kv_range_usage_encode(uint8_t *data, struct kv_range_usage usage); /* writes after the header, and returns the size of the page */
/* `page` must be the decoded reply to a count. Returns false if it has only the number of keys. */
bool kv_range_usage_decode(const struct kv_range_page *page, struct kv_range_usage *ret_usage);

#endif
