/* Which keys the bridge takes for large. */
#include "bridge/engine/large_keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static void note(struct large_keys *keys, const char *key, bool is_large)
{
	large_keys_note(keys, (const uint8_t *)key, strlen(key), is_large);
}

static bool has(const struct large_keys *keys, const char *key)
{
	return large_keys_has(keys, (const uint8_t *)key, strlen(key));
}

static void a_key_is_large_until_it_has_a_small_value(void **state)
{
	static struct large_keys keys;
	(void)state;
	note(&keys, "a", true);
	note(&keys, "a", true);
	note(&keys, "b", false);
	assert_true(has(&keys, "a"));
	assert_false(has(&keys, "b"));
	note(&keys, "a", false);
	assert_false(has(&keys, "a"));
	assert_int_equal(keys.n, 0);
}

static void others_are_forgotten_for_new_ones(void **state)
{
	static struct large_keys keys;
	char key[16];
	(void)state;
	for (unsigned k = 0; k < 4 * LARGE_KEYS_SLOTS; k++) {
		snprintf(key, sizeof key, "key-%u", k);
		note(&keys, key, true);
		assert_true(has(&keys, key));
	}
	assert_in_range(keys.n, LARGE_KEYS_SLOTS / 2, LARGE_KEYS_SLOTS);
	for (unsigned k = 0; k < 4 * LARGE_KEYS_SLOTS; k++) {
		snprintf(key, sizeof key, "key-%u", k);
		note(&keys, key, false);
	}
	assert_int_equal(keys.n, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_key_is_large_until_it_has_a_small_value),
		cmocka_unit_test(others_are_forgotten_for_new_ones),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
