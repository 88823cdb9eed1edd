/*
 * Tests the linearizability checker on transactions, ranges and deadlines. It runs on known good and bad histories, against a
 * brute-force checker, and on large histories.
 */
#include "tests/unit/tests/linearizability/every_order.h"
#include "tests/unit/tests/linearizability/history_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct lin_options ways[] = {{.window = 0}, {.window = 1, .has_steps = true}};
static const char *const explained[] = {"no order explains", "client "};

static void good_histories_are_linearizable(void **state)
{
	(void)state;
	check_histories(HISTORIES "steps-good/", LIN_LINEARIZABLE, ways, 2, explained);
}

static void bad_histories_are_not(void **state)
{
	(void)state;
	check_histories(HISTORIES "steps-bad/", LIN_VIOLATION, ways, 2, explained);
}

static void print_ops(const struct history_op *ops, size_t n)
{
	static const char *const kinds[] = {"if", "equal", "get", "put", "delete", "expire", "ttl", "scan", "count"};
	for (size_t k = 0; k < n; k++) {
		const struct history_op *op = &ops[k];
		printf("%" PRIu64 "..%" PRId64 "%s", op->called, (int64_t)op->returned, op->plain ? " plain" : "");
		for (size_t j = 0; j < op->n_steps; j++)
			printf(" %s %u(%u) value %" PRIu64 " rev %" PRIu64 " ttl %" PRId64 ";", kinds[op->steps[j].kind], op->steps[j].key,
			       op->steps[j].end, op->steps[j].value, op->steps[j].revision, (int64_t)op->steps[j].ttl);
		printf(" outcome %d revision %" PRId64 " key %u number %" PRId64 " more %d:", (int)op->outcome, (int64_t)op->revision,
		       op->key, (int64_t)op->number, op->more);
		for (size_t j = 0; j < op->n_seen; j++)
			printf(" %u=%" PRIu64 "@%" PRId64, op->seen[j].key, op->seen[j].value, (int64_t)op->seen[j].revision);
		puts("");
	}
}

static enum lin_verdict compare_with_every_order(const struct history_op *ops, size_t n, uint64_t seed)
{
	enum lin_verdict wanted = every_order_explains(ops, n) ? LIN_LINEARIZABLE : LIN_VIOLATION;
	if (histories_judge(ops, n, &(struct lin_options){.has_steps = true}) != wanted) {
		print_ops(ops, n);
		fail_msg("seed %" PRIu64 ": every order says %d", seed, (int)wanted);
	}
	return wanted;
}

static void small_histories_are_judged_as_by_trying_every_order(void **state)
{
	(void)state;
	unsigned violations = 0;
	for (uint64_t seed = 1; seed <= 10000; seed++) {
		struct history_op ops[EVERY_ORDER_OPS_MAX];
		histories_seed(seed);
		size_t n = 2 + histories_random(EVERY_ORDER_OPS_MAX - 1);
		struct history_shape shape = {.clients = 1 + (unsigned)histories_random(4),
					      .keys = 1 + (unsigned)histories_random(4),
					      .values = (unsigned)histories_random(4),
					      .revisions = histories_random(2) == 0,
					      .unknown = (unsigned)histories_random(60),
					      .ttl = histories_random(2) == 0 ? 0 : 50,
					      .unknown_max = EVERY_ORDER_OPS_MAX};
		histories_draw(ops, n, &shape);
		for (size_t k = 0; k < n && seed % 3 == 0; k++) /* hide the revisions of some answers */
			if (histories_random(2) == 0)
				histories_conceal(&ops[k]);
		assert_int_equal(compare_with_every_order(ops, n, seed), LIN_LINEARIZABLE);
		for (unsigned k = 0; k < 9; k++) {
			histories_spoil(ops, n);
			if (k % 3 != 2)
				continue;
			violations += compare_with_every_order(ops, n, seed) == LIN_VIOLATION;
		}
	}
	assert_in_range(violations, 3000, 29000); /* the random histories must include many that are linearizable and many that are not */
}

#define LARGE 50000u

/* Generates a history in which a tenth of the puts have a deadline, and up to 100 writes get no answer. */
static struct history_op *large_history(size_t n, bool revisions)
{
	struct history_op *ops = calloc(n, sizeof *ops);
	struct history_shape shape = {
		.clients = revisions ? 20 : 5, .keys = 60, .revisions = revisions, .unknown = 1, .unknown_max = 100, .ttl = 10};
	assert_non_null(ops);
	histories_seed(7);
	histories_draw(ops, n, &shape);
	return ops;
}

static void large_histories_are_linearizable(void **state)
{
	(void)state;
	for (int revisions = 0; revisions < 2; revisions++) {
		size_t n = revisions ? LARGE : LARGE / 5;
		struct history_op *ops = large_history(n, revisions != 0);
		/* Check the history twice: as a whole (window 0), and incrementally. */
		for (size_t window = 0; window <= n / 2; window += n / 2) {
			struct lin_options options = {.window = window, .has_steps = true};
			struct lin_checker *checker = histories_feed(ops, n, &options);
			assert_int_equal(lin_finish(checker), LIN_LINEARIZABLE);
			assert_int_equal(lin_statistics(checker).operations, n);
			assert_in_range(lin_statistics(checker).states, n / 10, 20 * n);
			lin_free(checker);
		}
		free(ops);
	}
}

/* Replaces one key in the result of a late scan with that key's state from an early scan. The checker must find this violation. */
static void one_mixed_read_in_a_large_history_is_found(void **state)
{
	(void)state;
	struct history_op *ops = large_history(LARGE, true);
	struct history_op *late = &ops[LARGE - LARGE / 20];
	struct history_op *early = &ops[LARGE / 20];
	while (late->steps[0].kind != LIN_STEP_SCAN || late->n_seen < 3)
		late++;
	while (early->steps[0].kind != LIN_STEP_SCAN || early->n_seen < 1 || early->seen[0].key != late->seen[0].key)
		early++;
	late->seen[0] = early->seen[0];
	assert_int_equal(histories_judge(ops, LARGE, &(struct lin_options){0}), LIN_VIOLATION);
	free(ops);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(good_histories_are_linearizable),
		cmocka_unit_test(bad_histories_are_not),
		cmocka_unit_test(small_histories_are_judged_as_by_trying_every_order),
		cmocka_unit_test(large_histories_are_linearizable),
		cmocka_unit_test(one_mixed_read_in_a_large_history_is_found),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
