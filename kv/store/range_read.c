#include "kv/store/range_read.h"

#include "common/base/assert.h"
#include "kv/format/http_layout.h"
#include "kv/store/state.h"

#include <string.h>

#define SKIPPED_MAX 16384u /* A page may spend as much time on skipping as the fullest page spends on its items. */
#define SEEK_ITEMS 8u	   /* Seeking the end of a subfolder takes about as long as listing this many items. */

static bool is_inside(const struct kv_record *record, const struct kv_range *range)
{
	return range->end_size == 0 || kv_record_compare(record, range->end, range->end_size, 0) < 0;
}

/* Positions the path at the first key of the range. Returns false if the range is empty. */
static bool begin(struct kv_node *root, const struct kv_range *range, struct kv_path *ret_path)
{
	bool more;

	kv_tree_seek(root, range->from, range->from_size, ret_path);
	more = (range->flags & KV_RANGE_AFTER) != 0 && ret_path->found ? kv_path_next(ret_path) : kv_path_settle(ret_path);
	return more && is_inside(kv_path_record(ret_path), range);
}

static struct kv_sum range_sum(struct kv_node *root, const struct kv_range *range)
{
	struct kv_sum before, until;
	struct kv_path path;

	if (!begin(root, range, &path))
		return (struct kv_sum){.keys = 0};
	before = kv_path_sum_before(&path);
	until = root->sum;
	if (range->end_size > 0) {
		kv_tree_seek(root, range->end, range->end_size, &path);
		until = kv_path_sum_before(&path);
	}
	return kv_sum_minus(until, before);
}

struct kv_usage kv_tree_usage(struct kv_node *root, const uint8_t *prefix, size_t prefix_size)
{
	uint8_t end[KV_INDEX_KEY_SIZE_MAX];
	struct kv_range range = {.from = prefix, .from_size = prefix_size, .end = end};

	raft_assert(prefix_size <= sizeof end);
	range.end_size = kv_prefix_end(prefix, prefix_size, end);
	const struct kv_sum sum = range_sum(root, &range);
	return (struct kv_usage){.keys = sum.keys, .bytes = sum.bytes};
}

struct kv_usage kv_prefix_usage(const struct kv_store *store, const uint8_t *prefix, size_t prefix_size)
{
	return kv_tree_usage(store->tree.root, prefix, prefix_size);
}

bool kv_prefix_has_lease(const struct kv_store *store, const uint8_t *prefix, size_t prefix_size)
{
	uint8_t end[KV_KEY_SIZE_MAX];
	const struct kv_range range = {
		.from = prefix, .from_size = prefix_size, .end = end, .end_size = kv_prefix_end(prefix, prefix_size, end)};

	return range_sum(store->tree.root, &range).leased > 0;
}

bool kv_range_is_rejected(const struct kv_store *store, const struct kv_range *range)
{
	unsigned level = (range->flags & KV_RANGE_DETAILS) != 0 ? KV_COMMAND_LEVEL_ATTRIBUTES : RAFT_LEVEL_MIN;
	size_t prefix_size;

	if (!kv_http_rejects(store->http_converted, kv_http_layout_of(range->from, range->from_size), level))
		return false;
	/* A wider range may continue from a key of the folder. The end of the folder's own range differs from its name in the last byte. */
	enum kv_http_folder folder = kv_http_folder_of(range->from, range->from_size, &prefix_size);
	size_t shared = prefix_size + strlen(kv_http_folder_name(folder)) - 1;
	return range->end_size > shared && memcmp(range->from, range->end, shared) == 0;
}

/* Number of records to prefetch during a range read, whose time is dominated by cache misses. */
#define AHEAD 6u

/* Prefetches the records that follow the path's current record in its leaf.
 * It must be inlined, because gcc removes calls of a function that does nothing but prefetch. */
__attribute__((always_inline)) static inline void prefetch_ahead(const struct kv_path *path)
{
	const struct kv_node *leaf = path->steps[path->height - 1].node;
	unsigned slot = path->steps[path->height - 1].slot;

	for (unsigned k = slot == 0 ? 1 : AHEAD; k <= AHEAD && slot + k < leaf->count; k++)
		for (unsigned at = 0; at < 320; at += 64) /* enough cache lines for a record with a 256-byte value */
			__builtin_prefetch((const uint8_t *)leaf->records[slot + k] + at);
}

static void add_details(const struct kv_store *store, const struct kv_record *record, struct kv_item *item)
{
	item->deadline = kv_store_deadline(store, record);
	item->lease = kv_record_lease(record);
	item->lease_left_ms = kv_leases_left(&store->leases, item->lease, 0);
	item->attributes = kv_record_attributes(record);
}

/* Returns true if the path is at a key that the page lists, after it has skipped the keys that the range leaves out. */
static bool find_listed(const struct kv_range *range, struct kv_path *path, struct kv_range_page *page)
{
	if ((range->flags & KV_RANGE_LEASED) != 0 && !kv_path_settle_leased(path, &page->skipped))
		return false;
	return is_inside(kv_path_record(path), range);
}

/* Advances the path past its key, and past the keys for which that key stands. Returns false at the end of the tree. */
static bool pass_key(struct kv_node *root, const struct kv_range *range, struct kv_path *path, struct kv_range_page *page)
{
	const struct kv_record *record = kv_path_record(path);
	const size_t size =
		range->subfolders.separator_size > 0 ? kv_range_skipped_size(range, kv_record_key(record), kv_record_key_size(record)) : 0;
	uint8_t end[KV_KEY_SIZE_MAX];

	if (size == 0)
		return kv_path_next(path);
	const size_t end_size = kv_prefix_end(kv_record_key(record), size, end);
	page->skipped += SEEK_ITEMS;
	kv_tree_seek(root, end, end_size, path);
	return end_size > 0 && kv_path_settle(path);
}

/* Encodes items after the page header until the page is full. Returns the size of the page, including the header. */
static size_t read_items(const struct kv_store *store, const struct kv_range *range, uint8_t *data, struct kv_range_page *page)
{
	size_t size = KV_RANGE_PAGE_HEADER_SIZE;
	struct kv_path path;
	bool more = begin(store->tree.root, range, &path);

	for (; more && find_listed(range, &path, page); more = pass_key(store->tree.root, range, &path, page)) {
		const struct kv_record *record = kv_path_record(&path);
		struct kv_item item = {
			.key = kv_record_key(record),
			.key_size = (uint16_t)kv_record_key_size(record),
			.value = kv_record_value(record),
			.value_size = (range->flags & KV_RANGE_KEYS) != 0 ? 0 : kv_record_value_size(record),
			.revision = kv_record_revision(record),
		};

		prefetch_ahead(&path);
		if ((range->flags & KV_RANGE_DETAILS) != 0)
			add_details(store, record, &item);
		size_t item_size = kv_item_size(&item);
		page->more = page->count > 0 &&
			     (size + item_size > KV_RANGE_SIZE_MAX || page->count == range->limit || page->skipped >= SKIPPED_MAX);
		if (page->more)
			break;
		kv_item_encode(data + size, &item);
		size += item_size;
		page->count++;
	}
	return size;
}

static size_t count_keys(const struct kv_store *store, const struct kv_range *range, uint8_t *data, struct kv_range_page *page)
{
	const struct kv_sum sum = range_sum(store->tree.root, range);

	page->count = sum.keys;
	if (range->limit != KV_RANGE_WITH_USAGE)
		return KV_RANGE_PAGE_HEADER_SIZE;
	return kv_range_usage_encode(data, (struct kv_range_usage){.bytes = sum.bytes, .expiring = sum.expiring});
}

size_t kv_range_read(const struct kv_store *store, const struct kv_range *range, uint8_t *data, struct kv_range_page *ret_page)
{
	struct kv_range_page page = {.applied = store->applied};
	bool only_counts = (range->flags & KV_RANGE_COUNT) != 0;
	size_t size = only_counts ? count_keys(store, range, data, &page) : read_items(store, range, data, &page);

	raft_assert(size <= KV_RANGE_DATA_SIZE_MAX);
	kv_range_page_encode_header(data, &page, only_counts);
	*ret_page = page;
	return size;
}
