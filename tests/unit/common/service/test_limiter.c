/* Tests the three policies of the log limiter with a simulated clock. */
#include "common/service/limiter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

static unsigned count_admitted(struct limiter *limiter, const char *name, uint64_t number, unsigned times, uint64_t now_us)
{
	unsigned n = 0;
	while (times-- > 0)
		n += limiter_admit(limiter, name, number, now_us) != NULL;
	return n;
}

static void a_burst_is_cut_and_reported_once(void **state)
{
	struct limiter limiter = {.policy = LIMITER_BURSTS};
	struct limiter_source ended;
	(void)state;
	assert_int_equal(count_admitted(&limiter, "event", 1, 17, 100), LIMITER_BURST_LINES);
	assert_null(limiter_admit(&limiter, "event", 1, 99)); /* An earlier time ends no window. */
	assert_false(limiter_pop_ended(&limiter, 99 + LIMITER_BURST_US, &ended));
	assert_true(limiter_pop_ended(&limiter, 100 + LIMITER_BURST_US, &ended));
	assert_int_equal(ended.times, 18);
	assert_string_equal(ended.name, "event");
	assert_false(limiter_pop_ended(&limiter, UINT64_MAX, &ended));
	for (uint64_t window = 2; window < 5; window++)
		assert_int_equal(count_admitted(&limiter, "event", 1, 11, window * LIMITER_BURST_US), LIMITER_BURST_LINES);
}

static void sources_differ_by_name_and_number(void **state)
{
	struct limiter limiter = {.policy = LIMITER_CONDITIONS};
	(void)state;
	for (unsigned round = 0; round < 2; round++) {
		assert_int_equal(count_admitted(&limiter, "a", 1, 2, 0), round == 0);
		assert_int_equal(count_admitted(&limiter, "a", 2, 2, 0), round == 0);
		assert_int_equal(count_admitted(&limiter, "b", 1, 2, 0), round == 0);
	}
}

static void a_condition_is_logged_hourly_until_it_ends(void **state)
{
	struct limiter limiter = {.policy = LIMITER_CONDITIONS};
	struct limiter_source ended;
	uint64_t now_us = 0;
	unsigned n_lines = 0;
	(void)state;
	for (unsigned second = 0; second < 86400; second++)
		n_lines += count_admitted(&limiter, "bad-frame", 2, 1, now_us += 1000000);
	assert_int_equal(n_lines, 24);
	assert_false(limiter_pop_ended(&limiter, now_us + LIMITER_QUIET_US - 1, &ended));
	assert_true(limiter_pop_ended(&limiter, now_us + LIMITER_QUIET_US, &ended));
	assert_int_equal(ended.number, 2);
	assert_int_equal(ended.times, 86400);
	assert_int_equal(limiter_admit(&limiter, "bad-frame", 2, now_us + LIMITER_QUIET_US)->times, 1);
}

static void a_full_table_keeps_the_noisiest_source(void **state)
{
	(void)state;
	for (enum limiter_policy policy = LIMITER_BURSTS; policy <= LIMITER_CONDITIONS; policy++) {
		struct limiter limiter = {.policy = policy};
		(void)count_admitted(&limiter, "noisy", 0, 20, 0);
		for (uint64_t k = 1; k < 1000; k++)
			assert_non_null(limiter_admit(&limiter, "quiet", k, k));
		assert_null(limiter_admit(&limiter, "noisy", 0, 1000));
		assert_true(limiter_has(&limiter, "quiet", 998, 1000));
		assert_false(limiter_has(&limiter, "quiet", 1, 1000));
	}
}

static void few_of_many_rejections_are_logged(void **state)
{
	struct limiter limiter = {.policy = LIMITER_REJECTIONS};
	(void)state;
	for (uint64_t k = 0; k < 200; k++)
		assert_int_equal(count_admitted(&limiter, "address", k, 2, k), k < LIMITER_REJECTIONS_MAX);
	assert_non_null(limiter_admit(&limiter, "address", 200, LIMITER_REJECTION_US));
	assert_null(limiter_admit(&limiter, "address", 201, LIMITER_REJECTION_US));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_burst_is_cut_and_reported_once),	      cmocka_unit_test(sources_differ_by_name_and_number),
		cmocka_unit_test(a_condition_is_logged_hourly_until_it_ends), cmocka_unit_test(a_full_table_keeps_the_noisiest_source),
		cmocka_unit_test(few_of_many_rejections_are_logged),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
