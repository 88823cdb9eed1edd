/* Encodes and decodes range requests and their replies. */
#include "kv/format/range.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "kv/format/reserved_folder.h"

enum {
	BODY_OFFSET_FLAGS = 0,
	BODY_OFFSET_SEPARATOR_SIZE = 1,
	BODY_OFFSET_FROM_SIZE = 2,
	BODY_OFFSET_LIMIT = 4,
	BODY_OFFSET_FROM = 8,
	PAGE_OFFSET_COUNT = 0,
	PAGE_OFFSET_FLAGS = 8,
	PAGE_OFFSET_RESERVED = 12,
	PAGE_OFFSET_ITEMS = 16,
	PAGE_FLAG_MORE = 1,
	PAGE_FLAG_COUNT = 2, /* the reply to a range read holds only the number of keys, and no items */
	USAGE_OFFSET_BYTES = 0,
	USAGE_OFFSET_EXPIRING = 8,
	USAGE_SIZE = 16,
	ITEM_OFFSET_REVISION = 0,
	ITEM_OFFSET_VALUE_SIZE = 8,
	ITEM_OFFSET_KEY_SIZE = 12,
	ITEM_OFFSET_FLAGS = 14,
	ITEM_OFFSET_KEY = 16,
	ITEM_FLAG_DEADLINE = 1,
	ITEM_FLAG_LEASE = 2,
	ITEM_FLAG_LEASE_LEFT = 4,
	ITEM_FLAG_ATTRIBUTES = 8,
	ITEM_FLAGS = 15,
	ITEM_NUMBER_SIZE = 8,
};
_Static_assert(KV_RANGE_SIZE_MAX <= KV_RANGE_DATA_SIZE_MAX, "a page fits");
_Static_assert(KV_RANGE_HEADER_SIZE == BODY_OFFSET_FROM, "the keys follow the header");
_Static_assert(KV_RANGE_PAGE_HEADER_SIZE == PAGE_OFFSET_ITEMS, "the items follow the header");
_Static_assert(KV_ITEM_SIZE(0, 0) == ITEM_OFFSET_KEY, "the key follows the item's header");

#define FLAGS (KV_GET_STALE | KV_GET_ORDERED | KV_RANGE_AFTER | KV_RANGE_KEYS | KV_RANGE_COUNT | KV_RANGE_DETAILS | KV_RANGE_LEASED)

/* Items -------------------------------------------------------------------------------------------------- */

size_t kv_item_size(const struct kv_item *item)
{
	return KV_ITEM_SIZE(item->key_size, item->value_size) + (item->deadline != 0 ? ITEM_NUMBER_SIZE : 0) +
	       (item->lease != 0 ? ITEM_NUMBER_SIZE : 0) + (item->lease_left_ms != 0 ? ITEM_NUMBER_SIZE : 0) +
	       (kv_attributes_exist(&item->attributes) ? KV_ATTRIBUTES_SIZE : 0);
}

static uint8_t *put_optional(uint8_t *data, uint64_t number)
{
	if (number == 0)
		return data;
	put_le64(data, number);
	return data + ITEM_NUMBER_SIZE;
}

void kv_item_encode(uint8_t *data, const struct kv_item *item)
{
	raft_assert(item->key_size > 0 && item->key_size <= KV_KEY_SIZE_MAX);
	raft_assert(item->value_size <= KV_VALUE_SIZE_MAX);
	put_le64(data + ITEM_OFFSET_REVISION, item->revision);
	put_le32(data + ITEM_OFFSET_VALUE_SIZE, item->value_size);
	put_le16(data + ITEM_OFFSET_KEY_SIZE, item->key_size);
	put_le16(data + ITEM_OFFSET_FLAGS,
		 (uint16_t)((item->deadline != 0 ? ITEM_FLAG_DEADLINE : 0) | (item->lease != 0 ? ITEM_FLAG_LEASE : 0) |
			    (item->lease_left_ms != 0 ? ITEM_FLAG_LEASE_LEFT : 0) |
			    (kv_attributes_exist(&item->attributes) ? ITEM_FLAG_ATTRIBUTES : 0)));
	put_bytes(data + ITEM_OFFSET_KEY, item->key, item->key_size);
	put_bytes(data + ITEM_OFFSET_KEY + item->key_size, item->value, item->value_size);
	data += KV_ITEM_SIZE(item->key_size, item->value_size);
	data = put_optional(data, item->deadline);
	data = put_optional(data, item->lease);
	data = put_optional(data, item->lease_left_ms);
	if (kv_attributes_exist(&item->attributes))
		kv_attributes_encode(&item->attributes, data);
}

/* Decodes the optional fields that follow the item's value. Returns false if the item is malformed. */
static bool decode_trailer(const uint8_t *data, size_t size, size_t items_size, struct kv_item *item)
{
	uint16_t flags = get_le16(data + ITEM_OFFSET_FLAGS);
	uint64_t *const numbers[] = {(flags & ITEM_FLAG_DEADLINE) != 0 ? &item->deadline : NULL,
				     (flags & ITEM_FLAG_LEASE) != 0 ? &item->lease : NULL,
				     (flags & ITEM_FLAG_LEASE_LEFT) != 0 ? &item->lease_left_ms : NULL};

	if ((flags & ~ITEM_FLAGS) != 0)
		return false;
	for (unsigned i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
		if (numbers[i] == NULL)
			continue;
		if (items_size - size < ITEM_NUMBER_SIZE)
			return false;
		*numbers[i] = get_le64(data + size);
		if (*numbers[i] == 0)
			return false;
		size += ITEM_NUMBER_SIZE;
	}
	if ((flags & ITEM_FLAG_ATTRIBUTES) == 0)
		return true;
	return items_size - size >= KV_ATTRIBUTES_SIZE && kv_attributes_decode(data + size, &item->attributes) &&
	       kv_attributes_exist(&item->attributes);
}

bool kv_item_decode(const uint8_t **items, size_t *items_size, struct kv_item *ret_item)
{
	const uint8_t *data = *items;

	if (*items_size < ITEM_OFFSET_KEY)
		return false;
	uint32_t value_size = get_le32(data + ITEM_OFFSET_VALUE_SIZE);
	uint16_t key_size = get_le16(data + ITEM_OFFSET_KEY_SIZE);
	size_t size = KV_ITEM_SIZE(key_size, value_size);
	if (key_size == 0 || key_size > KV_KEY_SIZE_MAX || value_size > KV_VALUE_SIZE_MAX || size > *items_size)
		return false;
	/* Each field is assigned, because gcc clears a compound literal of this size with a slow string instruction. */
	ret_item->key = data + ITEM_OFFSET_KEY;
	ret_item->key_size = key_size;
	ret_item->value = ret_item->key + key_size;
	ret_item->value_size = value_size;
	ret_item->revision = get_le64(data + ITEM_OFFSET_REVISION);
	ret_item->deadline = ret_item->lease = ret_item->lease_left_ms = 0;
	ret_item->attributes = (struct kv_attributes){0};
	if (get_le16(data + ITEM_OFFSET_FLAGS) != 0) {
		if (!decode_trailer(data, size, *items_size, ret_item))
			return false;
		size = kv_item_size(ret_item);
	}
	*items += size;
	*items_size -= size;
	return true;
}

/* Requests ----------------------------------------------------------------------------------------------- */

/* Returns the size of the fields after the end, which are the offset and the separator of the subfolders. */
static size_t trailer_size(size_t separator_size)
{
	return separator_size > 0 ? sizeof(uint16_t) + separator_size : 0;
}

uint32_t kv_range_size(const struct kv_range *range)
{
	return (uint32_t)(KV_RANGE_HEADER_SIZE + range->from_size + range->end_size + trailer_size(range->subfolders.separator_size));
}

void kv_range_encode(uint8_t *body, const struct kv_range *range)
{
	raft_assert(range->from_size <= KV_KEY_SIZE_MAX && range->end_size <= KV_KEY_SIZE_MAX);
	raft_assert((range->flags & ~FLAGS) == 0);
	body[BODY_OFFSET_FLAGS] = range->flags;
	body[BODY_OFFSET_SEPARATOR_SIZE] = range->subfolders.separator_size;
	put_le16(body + BODY_OFFSET_FROM_SIZE, (uint16_t)range->from_size);
	put_le32(body + BODY_OFFSET_LIMIT, range->limit);
	put_bytes(body + BODY_OFFSET_FROM, range->from, range->from_size);
	put_bytes(body + BODY_OFFSET_FROM + range->from_size, range->end, range->end_size);
	if (range->subfolders.separator_size == 0)
		return;
	uint8_t *trailer = body + BODY_OFFSET_FROM + range->from_size + range->end_size;
	put_le16(trailer, range->subfolders.offset);
	put_bytes(trailer + sizeof(uint16_t), range->subfolders.separator, range->subfolders.separator_size);
}

bool kv_range_decode(const uint8_t *body, size_t size, struct kv_range *ret_range)
{
	size_t from_size;

	if (size < BODY_OFFSET_FROM || size - BODY_OFFSET_FROM < trailer_size(body[BODY_OFFSET_SEPARATOR_SIZE]))
		return false;
	const uint8_t separator_size = body[BODY_OFFSET_SEPARATOR_SIZE];
	size -= trailer_size(separator_size);
	from_size = get_le16(body + BODY_OFFSET_FROM_SIZE);
	if ((body[BODY_OFFSET_FLAGS] & ~FLAGS) != 0 || from_size > KV_KEY_SIZE_MAX || from_size > size - BODY_OFFSET_FROM ||
	    size - BODY_OFFSET_FROM - from_size > KV_KEY_SIZE_MAX)
		return false;
	*ret_range = (struct kv_range){
		.flags = body[BODY_OFFSET_FLAGS],
		.limit = get_le32(body + BODY_OFFSET_LIMIT),
		.from = body + BODY_OFFSET_FROM,
		.from_size = from_size,
		.end = body + BODY_OFFSET_FROM + from_size,
		.end_size = size - BODY_OFFSET_FROM - from_size,
	};
	if (separator_size > 0)
		ret_range->subfolders = (struct kv_subfolders){
			.offset = get_le16(body + size), .separator_size = separator_size, .separator = body + size + sizeof(uint16_t)};
	return true;
}

size_t kv_subfolder_size(size_t offset, const uint8_t *separator, size_t separator_size, const uint8_t *key, size_t key_size)
{
	const uint8_t *found =
		separator_size > 0 && offset < key_size ? memmem(key + offset, key_size - offset, separator, separator_size) : NULL;
	return found != NULL ? (size_t)(found - key) + separator_size : 0;
}

size_t kv_range_skipped_size(const struct kv_range *range, const uint8_t *key, size_t key_size)
{
	const struct kv_subfolders *subfolders = &range->subfolders;
	const size_t size = kv_subfolder_size(subfolders->offset, subfolders->separator, subfolders->separator_size, key, key_size);
	if (size == 0)
		return 0;
	const size_t root_size = kv_subfolder_size(0, (const uint8_t *)KV_RESERVED_FOLDER, strlen(KV_RESERVED_FOLDER), key, key_size);
	if (root_size == 0)
		return size;
	const size_t reserved_size = kv_subfolder_size(root_size, (const uint8_t *)"/", 1, key, key_size);
	return reserved_size > 0 ? max_u64(size, reserved_size) : 0;
}

size_t kv_prefix_end(const uint8_t *prefix, size_t prefix_size, uint8_t *buf)
{
	while (prefix_size > 0 && prefix[prefix_size - 1] == 0xff)
		prefix_size--;
	if (prefix_size == 0)
		return 0;
	memmove(buf, prefix, prefix_size);
	buf[prefix_size - 1]++;
	return prefix_size;
}

/* Pages -------------------------------------------------------------------------------------------------- */

void kv_range_page_encode_header(uint8_t *data, const struct kv_range_page *page, bool only_counts)
{
	put_le64(data + PAGE_OFFSET_COUNT, page->count);
	put_le32(data + PAGE_OFFSET_FLAGS, (page->more ? PAGE_FLAG_MORE : 0) | (only_counts ? PAGE_FLAG_COUNT : 0));
	put_le32(data + PAGE_OFFSET_RESERVED, 0);
}

bool kv_range_item_decode(struct kv_range_page *page, struct kv_item *ret_item)
{
	if (page->count == 0 || !kv_item_decode(&page->items, &page->items_size, ret_item))
		return false;
	page->count--;
	return true;
}

bool kv_range_page_decode(const uint8_t *data, size_t size, struct kv_range_page *ret_page)
{
	struct kv_range_page page, rest;
	struct kv_item item;
	uint32_t flags;

	if (size < PAGE_OFFSET_ITEMS || get_le32(data + PAGE_OFFSET_RESERVED) != 0)
		return false;
	flags = get_le32(data + PAGE_OFFSET_FLAGS);
	page = (struct kv_range_page){
		.count = get_le64(data + PAGE_OFFSET_COUNT),
		.more = (flags & PAGE_FLAG_MORE) != 0,
		.items = data + PAGE_OFFSET_ITEMS,
		.items_size = size - PAGE_OFFSET_ITEMS,
	};
	if (flags > PAGE_FLAG_COUNT || (page.more && page.count == 0))
		return false;
	rest = page;
	while (flags != PAGE_FLAG_COUNT && kv_range_item_decode(&rest, &item))
		;
	if (flags == PAGE_FLAG_COUNT ? page.items_size != 0 && page.items_size != USAGE_SIZE : rest.items_size != 0 || rest.count != 0)
		return false;
	*ret_page = page;
	return true;
}

size_t kv_range_usage_encode(uint8_t *data, struct kv_range_usage usage)
{
	put_le64(data + PAGE_OFFSET_ITEMS + USAGE_OFFSET_BYTES, usage.bytes);
	put_le64(data + PAGE_OFFSET_ITEMS + USAGE_OFFSET_EXPIRING, usage.expiring);
	return PAGE_OFFSET_ITEMS + USAGE_SIZE;
}

bool kv_range_usage_decode(const struct kv_range_page *page, struct kv_range_usage *ret_usage)
{
	if (page->items_size != USAGE_SIZE)
		return false;
	ret_usage->bytes = get_le64(page->items + USAGE_OFFSET_BYTES);
	ret_usage->expiring = get_le64(page->items + USAGE_OFFSET_EXPIRING);
	return true;
}
