/* Tests paged range reads: their contents, their size limits, and malformed input. */
#include "kv/store/range_read.h"
#include "kv/protocol/request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static uint64_t random_state = 1;

static unsigned pick(unsigned below)
{
	random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (unsigned)((random_state >> 33) % below);
}

static void apply(struct kv_store *store, uint64_t index, uint8_t operation, const char *key, const char *value, size_t value_size)
{
	struct kv_command command = {.operation = operation,
				     .key = (const uint8_t *)key,
				     .key_size = (uint16_t)strlen(key),
				     .value = (const uint8_t *)value,
				     .value_size = (uint32_t)value_size};
	size_t size = kv_command_size(&command);
	uint8_t *bytes = malloc(size);
	assert_non_null(bytes);
	kv_command_encode(&command, bytes);
	(void)kv_store_apply(store, index, 1, bytes, size);
	free(bytes);
}

/* Reads a page through the wire encoding. The caller frees *ret_bytes. */
static struct kv_range_page ask(const struct kv_store *store, const struct kv_range *range, uint8_t **ret_bytes)
{
	uint8_t body[KV_RANGE_BODY_SIZE_MAX];
	struct kv_range asked;
	struct kv_range_page page, decoded;
	kv_range_encode(body, range);
	assert_true(kv_range_decode(body, kv_range_size(range), &asked));
	uint8_t *bytes = malloc(KV_RANGE_DATA_SIZE_MAX);
	assert_non_null(bytes);
	size_t size = kv_range_read(store, &asked, bytes, &page);
	bytes = realloc(bytes, size);
	assert_non_null(bytes);
	assert_true(kv_range_page_decode(bytes, size, &decoded));
	assert_int_equal(decoded.count, page.count);
	assert_int_equal(decoded.more, page.more);
	*ret_bytes = bytes;
	return decoded;
}

static struct kv_range range_of(const char *from, const char *end)
{
	return (struct kv_range){
		.from = (const uint8_t *)from, .from_size = strlen(from), .end = (const uint8_t *)end, .end_size = strlen(end)};
}

#define KEYS 3000u

static void name_of(unsigned key, char name[8])
{
	(void)snprintf(name, 8, "%04u", key);
}

/* Reads the range in pages of `limit` keys, and asserts that exactly the present keys appear. */
static void expect_range(const struct kv_store *store, const bool *present, unsigned from, unsigned end, uint32_t limit)
{
	char first[8], last[8], key[8];
	uint8_t *bytes;
	name_of(from, first);
	name_of(end, last);
	struct kv_range range = range_of(first, last);
	range.flags = KV_RANGE_COUNT;
	unsigned wanted = 0;
	for (unsigned k = from; k < end; k++)
		wanted += present[k];
	assert_int_equal(ask(store, &range, &bytes).count, wanted);
	free(bytes);
	range.flags = pick(2) == 0 ? 0 : KV_RANGE_KEYS;
	range.limit = limit;
	unsigned at = from;
	for (bool more = true; more;) {
		struct kv_range_page page = ask(store, &range, &bytes);
		struct kv_item item;
		assert_true(limit == 0 || page.count <= limit);
		assert_true(!page.more || page.count > 0);
		more = page.more;
		while (kv_range_item_decode(&page, &item)) {
			while (!present[at])
				at++;
			name_of(at++, key);
			assert_int_equal(item.key_size, 4);
			assert_memory_equal(item.key, key, 4);
			assert_int_equal(item.value_size, (range.flags & KV_RANGE_KEYS) != 0 ? 0 : 4);
			assert_int_equal(item.revision, 1 + atoi(key));
			memcpy(first, key, 4);
		}
		free(bytes);
		range.flags |= KV_RANGE_AFTER;
	}
	while (at < end && !present[at])
		at++;
	assert_true(at >= end);
}

static void pages_have_all_keys_of_a_range(void **state)
{
	(void)state;
	struct kv_store *store = kv_store_new();
	bool present[KEYS + 1] = {false};
	char key[8];
	for (unsigned k = 0; k < KEYS; k++) {
		present[k] = pick(3) != 0;
		name_of(k, key);
		if (present[k])
			apply(store, k + 1, KV_PUT, key, key, 4);
	}
	expect_range(store, present, 0, KEYS, 0);
	for (unsigned k = 0; k < 500; k++) {
		unsigned from = pick(KEYS);
		expect_range(store, present, from, from + pick(KEYS - from) + 1, pick(100));
	}
	(void)kv_store_free(store);
}

/* Short keys of three letters make separators overlap, and put 0xff at the ends of subfolders. */
static void pages_have_the_first_key_of_each_subfolder(void **state)
{
	(void)state;
	static const char letters[] = "a/\xff";
	struct kv_store *store = kv_store_new();
	for (unsigned k = 0; k < 3000; k++) {
		char key[10] = {0};
		for (unsigned n = 1 + pick(9); n > 0; n--)
			key[n - 1] = letters[pick(3)];
		apply(store, k + 1, KV_PUT, key, "", 0);
	}
	for (unsigned round = 0; round < 200; round++) {
		const char separator[3] = {letters[pick(3)], pick(2) == 0 ? letters[pick(3)] : '\0'};
		struct kv_range range = range_of(pick(2) == 0 ? "" : "/a", pick(2) == 0 ? "" : "a/a");
		uint8_t *all_bytes, *bytes;
		struct kv_range_page all = ask(store, &range, &all_bytes);
		range.subfolders = (struct kv_subfolders){(uint16_t)pick(5), (uint8_t)strlen(separator), (const uint8_t *)separator};
		struct kv_range_page page = ask(store, &range, &bytes);
		struct kv_item wanted, item = {0};
		size_t folder_size = 0;
		while (kv_range_item_decode(&all, &wanted)) {
			if (folder_size > 0 && wanted.key_size >= folder_size && memcmp(wanted.key, item.key, folder_size) == 0)
				continue;
			assert_true(kv_range_item_decode(&page, &item));
			assert_int_equal(item.revision, wanted.revision);
			folder_size = 0;
			for (size_t at = range.subfolders.offset; folder_size == 0 && at + strlen(separator) <= item.key_size; at++)
				folder_size = memcmp(item.key + at, separator, strlen(separator)) == 0 ? at + strlen(separator) : 0;
		}
		assert_true(!all.more && !page.more && page.count == 0);
		free(all_bytes);
		free(bytes);
	}
	(void)kv_store_free(store);
}

/* Randomly adds, resizes and deletes keys in a three-level tree that is shared with a snapshot. */
static void usage_follows_every_change(void **state)
{
	(void)state;
	enum { N = 10000, RECORD = 32 /* the store's bytes for a 4-byte key with an empty value */ };
	static const char value[160];
	static uint64_t bytes[N];
	struct kv_store *store = kv_store_new();
	struct kv_snapshot *snapshot = NULL;
	char key[8];
	for (uint64_t index = 1; index <= 80000; index++) {
		unsigned k = pick(N), size = 16 * pick(10);
		bool puts = pick(8) < (index <= 40000 ? 7 : 1);
		name_of(k, key);
		apply(store, index, puts ? KV_PUT : KV_DELETE, key, value, puts ? size : 0);
		bytes[k] = puts ? RECORD + size : 0;
		if (index % 200 != 0)
			continue;
		kv_snapshot_free(snapshot);
		snapshot = kv_store_snapshot(store);
		kv_store_check(store);
		for (unsigned digits = 0, span = N; digits <= 4; digits++, span /= 10) {
			struct kv_usage usage = kv_prefix_usage(store, (const uint8_t *)key, digits), wanted = {0};
			for (unsigned other = k / span * span; other < (k / span + 1) * span; other++) {
				wanted.keys += bytes[other] > 0;
				wanted.bytes += bytes[other];
			}
			assert_int_equal(usage.keys, wanted.keys);
			assert_int_equal(usage.bytes, wanted.bytes);
		}
	}
	kv_snapshot_free(snapshot);
	(void)kv_store_free(store);
}

static void ranges_without_keys_and_without_end(void **state)
{
	(void)state;
	struct kv_store *store = kv_store_new();
	uint8_t *bytes;
	struct kv_range all = range_of("", "");
	assert_int_equal(ask(store, &all, &bytes).count, 0);
	free(bytes);
	apply(store, 7, KV_PUT, "b", "", 0);
	apply(store, 8, KV_PUT, "\xff\xff", "x", 1);
	assert_int_equal(ask(store, &all, &bytes).count, 2);
	free(bytes);
	struct kv_range wrong = range_of("c", "a");
	assert_int_equal(ask(store, &wrong, &bytes).count, 0);
	free(bytes);
	struct kv_range_page page;
	bytes = malloc(KV_RANGE_DATA_SIZE_MAX);
	assert_non_null(bytes);
	(void)kv_range_read(store, &all, bytes, &page);
	assert_int_equal(page.applied, 8);
	free(bytes);
	(void)kv_store_free(store);
}

static void a_page_has_its_size_or_one_item(void **state)
{
	(void)state;
	struct kv_store *store = kv_store_new();
	static char value[KV_VALUE_SIZE_MAX];
	uint8_t *bytes;
	struct kv_range all = range_of("", "");
	apply(store, 1, KV_PUT, "a", value, sizeof value);
	apply(store, 2, KV_PUT, "b", value, KV_RANGE_SIZE_MAX / 2);
	apply(store, 3, KV_PUT, "c", value, KV_RANGE_SIZE_MAX / 4);
	apply(store, 4, KV_PUT, "d", value, KV_RANGE_SIZE_MAX / 2);
	struct kv_range_page page = ask(store, &all, &bytes);
	assert_int_equal(page.count, 1);
	assert_true(page.more);
	free(bytes);
	all = range_of("a", "");
	all.flags = KV_RANGE_AFTER;
	page = ask(store, &all, &bytes);
	assert_int_equal(page.count, 2);
	assert_true(page.more);
	free(bytes);
	all.flags = KV_RANGE_KEYS;
	page = ask(store, &all, &bytes);
	assert_int_equal(page.count, 4);
	assert_false(page.more);
	free(bytes);
	(void)kv_store_free(store);
}

static void the_end_of_a_prefix(void **state)
{
	(void)state;
	uint8_t end[4];
	assert_int_equal(kv_prefix_end((const uint8_t *)"a/", 2, end), 2);
	assert_memory_equal(end, "a0", 2);
	assert_int_equal(kv_prefix_end((const uint8_t *)"a\xff\xff", 3, end), 1);
	assert_memory_equal(end, "b", 1);
	assert_int_equal(kv_prefix_end((const uint8_t *)"\xff", 1, end), 0);
	assert_int_equal(kv_prefix_end((const uint8_t *)"", 0, end), 0);
}

static void malformed_bytes_are_rejected(void **state)
{
	(void)state;
	struct kv_store *store = kv_store_new();
	struct kv_range range = range_of("a", "z"), decoded;
	struct kv_range_page page;
	uint8_t body[KV_RANGE_BODY_SIZE_MAX + 1] = {0};
	uint8_t *bytes;
	kv_range_encode(body, &range);
	size_t size = KV_RANGE_HEADER_SIZE + 2;
	assert_false(kv_range_decode(body, KV_RANGE_HEADER_SIZE - 1, &decoded));
	assert_false(kv_range_decode(body, KV_RANGE_HEADER_SIZE, &decoded)); /* the start key is missing */
	assert_false(kv_range_decode(body, sizeof body, &decoded));
	for (unsigned k = 0; k < 3; k++) { /* Corrupt in turn the flags, the size of the separator and that of the start key. */
		uint8_t before = body[k];
		body[k] = 0xf0;
		assert_false(kv_range_decode(body, size, &decoded));
		body[k] = before;
	}
	assert_true(kv_range_decode(body, size, &decoded));
	apply(store, 1, KV_PUT, "b", "value", 5);
	apply(store, 2, KV_PUT, "c", "value", 5);
	page = ask(store, &range, &bytes);
	size = KV_RANGE_PAGE_HEADER_SIZE + page.items_size;
	for (size_t k = 0; k < size; k++)
		assert_false(kv_range_page_decode(bytes, k, &page));
	for (size_t k = 0; k < KV_RANGE_PAGE_HEADER_SIZE; k++) {
		uint8_t before = bytes[k];
		bytes[k] = 7;
		assert_false(kv_range_page_decode(bytes, size, &page));
		bytes[k] = before;
	}
	free(bytes);
	(void)kv_store_free(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(pages_have_all_keys_of_a_range),  cmocka_unit_test(pages_have_the_first_key_of_each_subfolder),
		cmocka_unit_test(usage_follows_every_change),	   cmocka_unit_test(ranges_without_keys_and_without_end),
		cmocka_unit_test(a_page_has_its_size_or_one_item), cmocka_unit_test(the_end_of_a_prefix),
		cmocka_unit_test(malformed_bytes_are_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
