/* Tests the rate limit on reports of refused connections, both per key and in total. */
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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_key_is_reported_once_in_a_while),
		cmocka_unit_test(test_few_of_many_keys_are_reported),
		cmocka_unit_test(test_a_reported_key_hides_no_other),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
