/* Tests that the simulator's clients send every operation of kv/format/operations.def, with all that its row allows. */
#include "tests/sim/clients/transactions.h"

#include "kv/format/operations.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define N_TRANSACTIONS 5000u
#define RECENT_REVISION 100u
#define LEASE 7u

/* The union of the fields of all steps of one operation, in the form of struct kv_step_type. */
struct drawn {
	unsigned n_steps, flags, deadlines, attachments;
};

static void draw_transactions(unsigned level, struct drawn *drawn)
{
	uint8_t bytes[SIM_STEPS_SIZE_MAX], needed_level;
	struct kv_step step;

	for (uint64_t number = 1; number <= N_TRANSACTIONS; number++) {
		struct kv_steps steps = {.cursor = bytes, .size = sim_transaction_draw(number, RECENT_REVISION, LEASE, level, true, bytes)};

		assert_true(kv_steps_check(bytes, steps.size, &needed_level) > 0);
		assert_true(needed_level <= level);
		while (kv_steps_next(&steps, &step)) {
			drawn[step.operation].n_steps++;
			drawn[step.operation].flags |= step.flags;
			drawn[step.operation].deadlines |= 1u << step.deadline;
			drawn[step.operation].attachments |= 1u << step.attributes.attachment;
		}
	}
}

static void each_level_draws_exactly_its_operations(void **state)
{
	(void)state;
	for (unsigned level = KV_COMMAND_LEVEL_ATTRIBUTES; level <= RAFT_LEVEL_MAX; level++) {
		struct drawn drawn[UINT8_MAX + 1] = {{0}};

		draw_transactions(level, drawn);
		for (unsigned operation = KV_STEP_CHECK; operation <= kv_operation_count; operation++)
			assert_int_equal(drawn[operation].n_steps > 0, kv_step_type((uint8_t)operation)->level <= level);
	}
}

static void all_that_a_row_allows_is_drawn(void **state)
{
	struct drawn drawn[UINT8_MAX + 1] = {{0}};

	(void)state;
	draw_transactions(RAFT_LEVEL_MAX, drawn);
	for (unsigned operation = KV_STEP_CHECK; operation <= kv_operation_count; operation++) {
		const struct kv_step_type *type = kv_step_type((uint8_t)operation);

		assert_int_equal(drawn[operation].flags & type->flags, type->flags);
		assert_int_equal(drawn[operation].deadlines & type->deadlines, type->deadlines);
		assert_int_equal(drawn[operation].attachments & type->attachments, type->attachments);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_level_draws_exactly_its_operations),
		cmocka_unit_test(all_that_a_row_allows_is_drawn),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
