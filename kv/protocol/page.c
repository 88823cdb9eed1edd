/*
 * Pages: the data of the replies to DUMP and LOG. See request.h for the bytes.
 *
 * The decoder of a page checks every item in it, so that afterwards the decoder of an item returns false at the end of
 * the page only.
 */
#include "kv/protocol/request.h"

#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "common/base/entry.h"

enum {
	DUMP_OFFSET_APPLIED = 0,
	DUMP_OFFSET_HASH = 8,
	DUMP_OFFSET_FLAGS = 16,
	DUMP_OFFSET_COUNT = 20,
	DUMP_OFFSET_ITEMS = 24,
	DUMP_FLAG_MORE = 1,
};
_Static_assert(KV_DUMP_PAGE_HEADER_SIZE == DUMP_OFFSET_ITEMS, "the items follow the header");

enum {
	LOG_OFFSET_LAST = 0,
	LOG_OFFSET_COMMIT = 8,
	LOG_OFFSET_FIRST = 16,
	LOG_OFFSET_COUNT = 24,
	LOG_OFFSET_RESERVED = 28,
	LOG_OFFSET_ENTRIES = 32,
	LOG_ITEM_OFFSET_INDEX = 0,
	LOG_ITEM_OFFSET_TERM = 8,
	LOG_ITEM_OFFSET_TIME = 16,
	LOG_ITEM_OFFSET_TYPE = 24,
	LOG_ITEM_OFFSET_RESERVED = 25,
	LOG_ITEM_OFFSET_SIZE = 28,
	LOG_ITEM_OFFSET_DATA = 32,
};
_Static_assert(KV_LOG_PAGE_HEADER_SIZE == LOG_OFFSET_ENTRIES, "the entries follow the header");
_Static_assert(KV_LOG_ITEM_SIZE(0) == LOG_ITEM_OFFSET_DATA, "the data follow the item's header");

/* DUMP --------------------------------------------------------------------------------------------------- */

void kv_dump_page_encode(uint8_t *data, const struct kv_dump_page *page)
{
	put_le64(data + DUMP_OFFSET_APPLIED, page->applied);
	put_le64(data + DUMP_OFFSET_HASH, page->hash);
	put_le32(data + DUMP_OFFSET_FLAGS, page->more ? DUMP_FLAG_MORE : 0);
	put_le32(data + DUMP_OFFSET_COUNT, page->count);
}

bool kv_dump_item_decode(struct kv_dump_page *page, struct kv_item *ret_item)
{
	if (page->count == 0 || !kv_item_decode(&page->items, &page->items_size, ret_item))
		return false;
	page->count--;
	return true;
}

static bool dump_items_fit(struct kv_dump_page page)
{
	struct kv_item item;

	while (kv_dump_item_decode(&page, &item))
		;
	return page.count == 0 && page.items_size == 0;
}

bool kv_dump_page_decode(const uint8_t *data, size_t size, struct kv_dump_page *ret_page)
{
	struct kv_dump_page page;
	uint32_t flags;

	if (size < DUMP_OFFSET_ITEMS)
		return false;
	flags = get_le32(data + DUMP_OFFSET_FLAGS);
	page = (struct kv_dump_page){
		.applied = get_le64(data + DUMP_OFFSET_APPLIED),
		.hash = get_le64(data + DUMP_OFFSET_HASH),
		.more = (flags & DUMP_FLAG_MORE) != 0,
		.count = get_le32(data + DUMP_OFFSET_COUNT),
		.items = data + DUMP_OFFSET_ITEMS,
		.items_size = size - DUMP_OFFSET_ITEMS,
	};
	if ((flags & ~(uint32_t)DUMP_FLAG_MORE) != 0 || !dump_items_fit(page))
		return false;
	*ret_page = page;
	return true;
}

/* LOG ---------------------------------------------------------------------------------------------------- */

void kv_log_page_encode(uint8_t *data, const struct kv_log_page *page)
{
	put_le64(data + LOG_OFFSET_LAST, page->last);
	put_le64(data + LOG_OFFSET_COMMIT, page->commit);
	put_le64(data + LOG_OFFSET_FIRST, page->first);
	put_le32(data + LOG_OFFSET_COUNT, page->count);
	put_le32(data + LOG_OFFSET_RESERVED, 0);
}

void kv_log_item_encode(uint8_t *data, const struct kv_log_item *item)
{
	raft_assert(item->size <= RAFT_ENTRY_SIZE_MAX);
	raft_assert(item->size == 0 || item->data != NULL);
	put_le64(data + LOG_ITEM_OFFSET_INDEX, item->index);
	put_le64(data + LOG_ITEM_OFFSET_TERM, item->term);
	put_le64(data + LOG_ITEM_OFFSET_TIME, item->time_ms);
	data[LOG_ITEM_OFFSET_TYPE] = item->type;
	memset(data + LOG_ITEM_OFFSET_RESERVED, 0, LOG_ITEM_OFFSET_SIZE - LOG_ITEM_OFFSET_RESERVED);
	put_le32(data + LOG_ITEM_OFFSET_SIZE, item->size);
	put_bytes(data + LOG_ITEM_OFFSET_DATA, item->data, item->size);
}

bool kv_log_item_decode(struct kv_log_page *page, struct kv_log_item *ret_item)
{
	const uint8_t *data = page->entries;
	struct kv_log_item item;
	size_t size;

	if (page->count == 0 || page->entries_size < LOG_ITEM_OFFSET_DATA)
		return false;
	item = (struct kv_log_item){
		.index = get_le64(data + LOG_ITEM_OFFSET_INDEX),
		.term = get_le64(data + LOG_ITEM_OFFSET_TERM),
		.time_ms = get_le64(data + LOG_ITEM_OFFSET_TIME),
		.type = data[LOG_ITEM_OFFSET_TYPE],
		.data = data + LOG_ITEM_OFFSET_DATA,
		.size = get_le32(data + LOG_ITEM_OFFSET_SIZE),
	};
	if (item.size > RAFT_ENTRY_SIZE_MAX)
		return false;
	size = KV_LOG_ITEM_SIZE(item.size);
	if (size > page->entries_size ||
	    !all_zero(data + LOG_ITEM_OFFSET_RESERVED, LOG_ITEM_OFFSET_SIZE - LOG_ITEM_OFFSET_RESERVED))
		return false;
	page->count--;
	page->entries += size;
	page->entries_size -= size;
	*ret_item = item;
	return true;
}

static bool log_items_fit(struct kv_log_page page)
{
	struct kv_log_item item;

	while (kv_log_item_decode(&page, &item))
		;
	return page.count == 0 && page.entries_size == 0;
}

bool kv_log_page_decode(const uint8_t *data, size_t size, struct kv_log_page *ret_page)
{
	struct kv_log_page page;

	if (size < LOG_OFFSET_ENTRIES || get_le32(data + LOG_OFFSET_RESERVED) != 0)
		return false;
	page = (struct kv_log_page){
		.last = get_le64(data + LOG_OFFSET_LAST),
		.commit = get_le64(data + LOG_OFFSET_COMMIT),
		.first = get_le64(data + LOG_OFFSET_FIRST),
		.count = get_le32(data + LOG_OFFSET_COUNT),
		.entries = data + LOG_OFFSET_ENTRIES,
		.entries_size = size - LOG_OFFSET_ENTRIES,
	};
	if (!log_items_fit(page))
		return false;
	*ret_page = page;
	return true;
}
