/* Tests the rate limit on reports of refused connections, both per key and in total, and the record of each key's last use. */
#include "common/keys/guard.h"
#include "common/service/limiter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define CLUSTER_LINE "cluster //////////////////////////////////////////8=\n"

static void fail_with(void *arg, const char *line)
{
	(void)arg;
	fail_msg("%s", line);
}

static struct keyring *make_ring(void)
{
	char path[] = "/tmp/test_key_guard.XXXXXX";
	struct keyring *ring = NULL;
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, CLUSTER_LINE, strlen(CLUSTER_LINE)), strlen(CLUSTER_LINE));
	assert_int_equal(close(fd), 0);
	assert_int_equal(keyring_read(path, &ring, fail_with, NULL), 0);
	assert_int_equal(unlink(path), 0);
	return ring;
}

static struct key_guard *make_guard(void)
{
	struct key_guard *guard = key_guard_new(make_ring(), 1u << KEY_CLIENT);
	assert_non_null(guard);
	return guard;
}

/* Asserts that a key filled with `byte` is refused. Returns true if the refusal is reported. */
static bool refuses_and_reports(struct key_guard *guard, uint8_t byte, uint64_t now_us)
{
	struct key_refused refused;
	struct key key;
	memset(key.bytes, byte, sizeof key.bytes);
	/* the daemon's event loop also asks for refused keys when there are none */
	assert_false(key_guard_take_refused(guard, now_us, &refused));
	assert_false(key_guard_allows(guard, &key, "10.0.0.9"));
	if (!key_guard_take_refused(guard, now_us, &refused))
		return false;
	assert_true(key_equal(&refused.key, &key));
	assert_string_equal(refused.address, "10.0.0.9");
	return true;
}

static void test_a_key_is_reported_once_in_a_while(void **state)
{
	(void)state;
	struct key_guard *guard = make_guard();
	assert_true(refuses_and_reports(guard, 1, 5));
	assert_false(refuses_and_reports(guard, 1, 6));
	assert_true(refuses_and_reports(guard, 2, LIMITER_REJECTION_US));
	assert_false(refuses_and_reports(guard, 1, LIMITER_REJECTION_US + 4));
	assert_true(refuses_and_reports(guard, 1, LIMITER_REJECTION_US + 5));
	assert_false(refuses_and_reports(guard, 2, LIMITER_REJECTION_US + 6));
	key_guard_set(guard, make_ring());
	assert_true(refuses_and_reports(guard, 2, LIMITER_REJECTION_US + 7));
	assert_null(key_guard_free(guard));
}

static void test_few_of_many_keys_are_reported(void **state)
{
	(void)state;
	struct key_guard *guard = make_guard();
	unsigned n = 0;
	for (unsigned k = 0; k < 200; k++)
		n += refuses_and_reports(guard, (uint8_t)k, k) ? 1 : 0;
	assert_int_equal(n, LIMITER_REJECTIONS_MAX);
	assert_true(refuses_and_reports(guard, 201, LIMITER_REJECTION_US));
	assert_false(refuses_and_reports(guard, 202, LIMITER_REJECTION_US));
	assert_null(key_guard_free(guard));
}

/* A host that keeps retrying must not suppress the report about another refused key. */
static void test_a_reported_key_hides_no_other(void **state)
{
	(void)state;
	struct key_guard *guard = make_guard();
	struct key_refused refused;
	struct key known, other;
	memset(known.bytes, 1, sizeof known.bytes);
	memset(other.bytes, 2, sizeof other.bytes);
	assert_true(refuses_and_reports(guard, 1, 0));
	assert_false(key_guard_allows(guard, &other, "10.0.0.8"));
	assert_false(key_guard_allows(guard, &known, "10.0.0.9"));
	assert_true(key_guard_take_refused(guard, 1, &refused));
	assert_true(key_equal(&refused.key, &other));
	assert_null(key_guard_free(guard));
}

static void test_the_last_use_outlasts_a_new_list_and_reaches_raftctl(void **state)
{
	const struct key_line line = {.role = KEY_CLIENT, .key = {{1}}};
	struct keyring *ring = make_ring();
	struct key_view decoded;
	uint8_t bytes[400];
	(void)state;
	assert_int_equal(keyring_add(ring, &line), 0);
	struct key_guard *guard = key_guard_new(keyring_copy(ring), 1u << KEY_CLIENT);
	assert_true(key_guard_allows(guard, &line.key, "10.0.0.9"));
	assert_true(key_guard_set(guard, ring));
	struct key_use uses[] = {{0}, key_guard_last_use(guard, &line.key)};
	assert_true(key_view_size(ring) <= sizeof bytes);
	key_view_encode(&(struct key_view){.list = ring, .uses = uses}, bytes);

	const size_t size_before_0_11 = key_view_size(ring) - keyring_size(ring) * sizeof(uint64_t);
	for (size_t size = size_before_0_11; size <= key_view_size(ring); size++) {
		assert_true(key_view_decode(bytes, size, &decoded));
		const struct key_use use = key_view_find_use(&decoded, &line.key);
		assert_true(use.time_s != 0 && use.time_s == uses[1].time_s);
		assert_int_equal(use.source, size == key_view_size(ring) ? key_source_of("10.0.0.9") : 0);
		key_view_fini(&decoded);
	}
	assert_false(key_view_decode(bytes, size_before_0_11 - 1, &decoded));
	(void)key_guard_free(guard);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_key_is_reported_once_in_a_while),
		cmocka_unit_test(test_few_of_many_keys_are_reported),
		cmocka_unit_test(test_a_reported_key_hides_no_other),
		cmocka_unit_test(test_the_last_use_outlasts_a_new_list_and_reaches_raftctl),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
