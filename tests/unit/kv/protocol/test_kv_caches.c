/* Tests the encoding of the statistics of caches. */
#include "kv/protocol/caches.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <cmocka.h>

static uint8_t data[(KV_APPS_MAX + 1) * KV_CACHE_ROW_SIZE];
static struct kv_caches caches;

static void rows_survive_their_encoding(void **state)
{
	struct kv_cache rows[2] = {{1, 2, 3, {4, 5, 6, UINT64_MAX}, ""}, {.size = 8}};

	(void)state;
	memset(rows[1].prefix, 'p', KV_APP_PREFIX_MAX);
	kv_cache_encode(&rows[0], data);
	kv_cache_encode(&rows[1], data + KV_CACHE_ROW_SIZE);
	assert_true(kv_caches_decode(data, (size_t)2 * KV_CACHE_ROW_SIZE, &caches));
	assert_memory_equal(caches.rows, rows, sizeof rows);
	assert_ptr_equal(kv_caches_find(&caches, NULL, 0), &caches.rows[0]);
	assert_ptr_equal(kv_caches_find(&caches, (const uint8_t *)rows[1].prefix, KV_APP_PREFIX_MAX), &caches.rows[1]);
	assert_null(kv_caches_find(&caches, (const uint8_t *)"p", 1));
}

static void malformed_data_leave_no_rows(void **state)
{
	(void)state;
	memset(data, 0, sizeof data);
	assert_false(kv_caches_decode(data, sizeof data, &caches));
	assert_false(kv_caches_decode(data, KV_CACHE_ROW_SIZE - 1, &caches));
	memset(data, 'p', KV_CACHE_ROW_SIZE);
	assert_false(kv_caches_decode(data, KV_CACHE_ROW_SIZE, &caches));
	assert_int_equal(caches.n, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(rows_survive_their_encoding), cmocka_unit_test(malformed_data_leave_no_rows)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
