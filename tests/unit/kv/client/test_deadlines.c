/* Tests the timer wheel: every deadline fires, and never early, whatever the order of insertion. */
#include "kv/client/engine/deadlines.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define N 300u
#define START_MS UINT64_C(123456789) /* a real clock never starts at 0 */

static void deadlines_pass_in_their_order_not_in_that_of_arrival(void **state)
{
	struct deadlines *deadlines = calloc(1, sizeof *deadlines);
	struct deadline late = {0}, soon = {0}, past = {0};
	(void)state;
	assert_null(deadlines_pop(deadlines, START_MS));
	assert_int_equal(deadlines->next_ms, UINT64_MAX);
	deadlines_set(deadlines, &late, START_MS + 3600000);
	deadlines_set(deadlines, &soon, START_MS + 100);
	assert_in_range(deadlines->next_ms, START_MS + 1, START_MS + 100 + DEADLINES_SLOT_MS);
	assert_null(deadlines_pop(deadlines, START_MS + 99));
	assert_ptr_equal(deadlines_pop(deadlines, START_MS + 100 + DEADLINES_SLOT_MS), &soon);
	deadlines_set(deadlines, &past, START_MS - 1);
	assert_true(deadlines->next_ms <= START_MS + DEADLINES_SLOT_MS);
	assert_ptr_equal(deadlines_pop(deadlines, START_MS + 200), &past);
	assert_null(deadlines_pop(deadlines, START_MS + 3599999));
	deadline_clear(&late);
	deadline_clear(&late);
	assert_null(deadlines_pop(deadlines, START_MS + 9999999));
	free(deadlines);
}

static void none_is_forgotten_and_none_is_early(void **state)
{
	struct deadlines *deadlines = calloc(1, sizeof *deadlines);
	struct deadline all[N] = {0}, *deadline;
	unsigned seed = 5, taken = 0;
	uint64_t now_ms = START_MS;
	(void)state;
	for (unsigned n = 0; n < 20000; n++) {
		unsigned k = (unsigned)rand_r(&seed) % N;
		if (deadline_is_set(&all[k]) && rand_r(&seed) % 4 == 0)
			deadline_clear(&all[k]);
		else if (!deadline_is_set(&all[k]))
			deadlines_set(deadlines, &all[k], now_ms + (unsigned)rand_r(&seed) % (rand_r(&seed) % 2 == 0 ? 50 : 40000));
		if (rand_r(&seed) % 8 != 0)
			continue;
		now_ms += (unsigned)rand_r(&seed) % (rand_r(&seed) % 64 == 0 ? 30000 : 30);
		for (; (deadline = deadlines_pop(deadlines, now_ms)) != NULL; taken++)
			assert_true(!deadline_is_set(deadline) && deadline->ms <= now_ms);
		uint64_t due_ms = deadlines->next_ms;
		for (k = 0; k < N; k++)
			assert_true(!deadline_is_set(&all[k]) ||
				    (all[k].ms + DEADLINES_SLOT_MS > now_ms && due_ms < all[k].ms + DEADLINES_SLOT_MS));
	}
	assert_true(taken > 1000);
	free(deadlines);
}

/* A busy client sets and clears thousands of deadlines. They must not cause a wakeup each. */
static void cleared_deadlines_cause_no_wakeup(void **state)
{
	struct deadlines *deadlines = calloc(1, sizeof *deadlines);
	struct deadline deadline = {0};
	unsigned wakes = 0;
	(void)state;
	assert_null(deadlines_pop(deadlines, START_MS));
	for (uint64_t now_ms = START_MS; now_ms < START_MS + 1000; now_ms += DEADLINES_SLOT_MS) {
		deadlines_set(deadlines, &deadline, now_ms + 5000);
		assert_null(deadlines_pop(deadlines, now_ms));
		deadline_clear(&deadline);
	}
	for (; deadlines->next_ms != UINT64_MAX; wakes++)
		assert_null(deadlines_pop(deadlines, deadlines->next_ms));
	assert_int_equal(wakes, 1);
	free(deadlines);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(deadlines_pass_in_their_order_not_in_that_of_arrival),
		cmocka_unit_test(none_is_forgotten_and_none_is_early),
		cmocka_unit_test(cleared_deadlines_cause_no_wakeup),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
