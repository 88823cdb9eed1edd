/* Tests the list of prefixes that stands for any number of them in a watch request (kv/client/base/cover.h). */
#include "kv/client/base/cover.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define ADDED 200U
#define TEXT_SIZE 6U

static struct cover cover;

static struct kv_watch_prefix keys(const char *text)
{
	return (struct kv_watch_prefix){.bytes = (const uint8_t *)text, .size = (uint16_t)strlen(text)};
}

static bool includes(struct kv_watch_prefix broad, struct kv_watch_prefix narrow)
{
	return broad.kind == narrow.kind && broad.size <= narrow.size && memcmp(broad.bytes, narrow.bytes, broad.size) == 0;
}

static struct kv_watch_prefix draw_prefix(unsigned *seed, uint8_t text[TEXT_SIZE])
{
	for (unsigned k = 0; k < TEXT_SIZE; k++)
		text[k] = (uint8_t)('a' + (rand_r(seed) % 4));
	uint16_t size = (uint16_t)(rand_r(seed) % 20 == 0 ? rand_r(seed) % 3 : 3 + (rand_r(seed) % 4));
	return (struct kv_watch_prefix){.bytes = text, .size = size, .kind = (uint8_t)(rand_r(seed) % KV_PREFIX_KINDS)};
}

static unsigned count_including(struct kv_watch_prefix prefix)
{
	unsigned n = 0;
	for (unsigned k = 0; k < cover.n; k++)
		n += includes(cover_get(&cover, k), prefix);
	return n;
}

static void every_added_prefix_stays_covered_once(void **state)
{
	(void)state;
	for (unsigned round = 0; round < 30; round++) {
		uint8_t texts[ADDED][TEXT_SIZE], other[TEXT_SIZE];
		struct kv_watch_prefix added[ADDED];
		unsigned seed = round;
		cover.n = 0;
		for (unsigned n = 0; n < ADDED; n++) {
			added[n] = draw_prefix(&seed, texts[n]);
			bool is_new = count_including(added[n]) == 0;
			assert_int_equal(cover_add(&cover, added[n]), is_new);
			assert_true(cover.n <= KV_WATCH_PREFIXES_MAX);
			for (unsigned k = 0; k <= n; k++)
				assert_int_equal(count_including(added[k]), 1);
			struct kv_watch_prefix asked = draw_prefix(&seed, other);
			assert_int_equal(cover_has(&cover, asked), count_including(asked));
		}
	}
}

static void many_prefixes_of_one_tenant_do_not_shorten_those_of_another(void **state)
{
	char text[32];
	(void)state;
	cover.n = 0;
	assert_true(cover_add(&cover, keys("shop/config/")));
	for (unsigned k = 0; k < 1000; k++) {
		(void)snprintf(text, sizeof text, "q/%u/", k * 7919 % 1000);
		(void)cover_add(&cover, keys(text));
		assert_true(cover_has(&cover, keys(text)));
	}
	assert_true(cover_has(&cover, keys("shop/config/port")));
	assert_false(cover_has(&cover, keys("shop/cache/1")));
	assert_false(cover_has(&cover, keys("queue/1")));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_added_prefix_stays_covered_once),
		cmocka_unit_test(many_prefixes_of_one_tenant_do_not_shorten_those_of_another),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
