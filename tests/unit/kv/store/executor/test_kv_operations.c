/*
 * Checks each row of kv/format/operations.def against what its handler does, because other code trusts the row. The steps are drawn from
 * the table, so a new row is checked without a change here. test_admission checks the rows' growth in the same way.
 */
#include "tests/unit/kv/store/random_steps.h"

#include "kv/format/number.h"
#include "kv/store/changes.h"
#include "kv/store/executor/growth.h"

#define N_STEPS 40000u
#define STEPS_PER_STORE 50u
#define LEVEL_OF_1_0 9u

static const char *const keys[] = {"a", "ab", "b", "c"};

/* What the steps of one operation have done so far. */
struct observed {
	bool has_succeeded, has_returned_bytes;
};

struct trial {
	struct bench bench;
	const struct kv_step_type *type; /* the row of the step that runs */
	struct observed observed[UINT8_MAX + 1];
};

static void expect(const struct kv_step_type *type, bool holds, const char *error)
{
	if (!holds)
		fail_msg("the row of %s in kv/format/operations.def is wrong: %s", type->name, error);
}

static bool check_event(void *arg, const struct kv_event *event)
{
	const struct trial *trial = arg;

	expect(trial->type, trial->type->writes, "its effect is READ, but it has changed a key");
	if (event->kind == KV_EVENT_PUT && event->cause != 0)
		expect(trial->type, trial->type->put_event != NULL, "it stores a key, but has no event name");
	return true;
}

static void check_returned(const struct kv_step *step, const struct kv_result *result, uint64_t bound)
{
	const struct kv_step_type *type = kv_step_type(step->operation);

	if (type->returns == KV_RETURNS_DECIMAL)
		bound = KV_DECIMAL_TEXT_MAX;
	expect(type, result->value_size <= bound, "it has returned more bytes than its column kv_returns allows");
	expect(type, result->value_size == 0 || kv_step_returns_stored(step) || type->returns == KV_RETURNS_DECIMAL,
	       "its returned bytes escape backpressure");
}

static void run_and_check(struct trial *trial, const struct kv_step *step)
{
	struct bench *bench = &trial->bench;
	struct observed *observed = &trial->observed[step->operation];
	uint8_t steps[8192], entry[sizeof steps + KV_COMMAND_HEADER_SIZE];
	const struct kv_command command = {.operation = KV_TRANSACTION, .value = steps, .value_size = (uint32_t)kv_step_size(step)};
	struct kv_changes_reader reader;

	trial->type = kv_step_type(step->operation);
	kv_step_encode(step, steps);
	uint64_t bound = kv_command_traffic(bench->store, &command).returned;
	assert_int_equal(bench_apply(bench, &command).status, KV_DONE);
	const struct kv_result result = bench_next(bench);
	check_returned(step, &result, bound);
	observed->has_succeeded |= result.status == KV_STEP_OK;
	observed->has_returned_bytes |= result.value_size > 0;

	kv_command_encode(&command, entry);
	kv_changes_read(bench->store, bench->index - 1, &reader);
	assert_true(kv_changes_visit(&reader, bench->index, entry, kv_command_size(&command), check_event, trial));
}

static void each_row_describes_its_handler(void **state)
{
	static struct trial trial;
	struct step_source source = {.state = 1, .keys = keys, .n_keys = sizeof keys / sizeof keys[0], .size_max = 100};

	(void)state;
	for (unsigned n = 0; n < N_STEPS; n += STEPS_PER_STORE) {
		trial.bench = bench_new();
		for (unsigned k = 0; k < STEPS_PER_STORE; k++) {
			const struct kv_step step = draw_step(&source);

			run_and_check(&trial, &step);
		}
		bench_free(&trial.bench);
	}
	for (unsigned operation = KV_STEP_CHECK + 1; operation <= kv_operation_count; operation++) {
		const struct kv_step_type *type = kv_step_type((uint8_t)operation);
		const struct observed *observed = &trial.observed[operation];

		expect(type, observed->has_succeeded, "no step that was drawn from it has succeeded");
		expect(type, observed->has_returned_bytes || type->returns == KV_RETURNS_NOTHING, "it never returns bytes");
	}
}

static bool is_valid(const struct kv_step *step)
{
	uint8_t bytes[8192];

	kv_step_encode(step, bytes);
	return kv_steps_valid(bytes, kv_step_size(step));
}

static void numbers_outside_the_range_of_their_row_are_rejected(void **state)
{
	struct step_source source = {.state = 2, .keys = keys, .n_keys = sizeof keys / sizeof keys[0], .size_max = 100};

	(void)state;
	for (unsigned n = 0; n < 100 * kv_operation_count; n++) {
		struct kv_step step = draw_step(&source);
		const struct kv_step_type *type = kv_step_type(step.operation);

		if (type->numbers == 0)
			continue;
		expect(type, type->number_min < type->number_max, "its numbers need a range, from NUMBERS()");
		if (type->number_min > INT64_MIN) {
			step.first = type->number_min - 1;
			assert_false(is_valid(&step));
		}
		if (type->number_max < INT64_MAX) {
			step.first = type->number_max + 1;
			assert_false(is_valid(&step));
		}
	}
}

/* Logs hold these numbers, and a member of a release rejects an operation that is not among its own. */
static void released_operations_keep_their_numbers_and_levels(void **state)
{
	static const struct {
		const char *name;
		uint8_t level;
	} released[] = {{"check", 3},	    {"get", 3},	   {"size", 3},	     {"part", 3},   {"put", 3},	   {"delete", 3}, {"add", 3},
			{"add_decimal", 3}, {"append", 3}, {"overwrite", 3}, {"expire", 3}, {"copy", 3},   {"move", 3},	  {"clear", 3},
			{"publish", 5},	    {"keys", 5},   {"grant", 7},     {"renew", 7},  {"revoke", 7}, {"set", 7},	  {"inspect", 7}};
	const unsigned n_released = sizeof released / sizeof released[0];

	(void)state;
	assert_true(kv_operation_count >= n_released);
	for (unsigned k = 0; k < kv_operation_count; k++) {
		const struct kv_step_type *type = kv_step_type((uint8_t)(k + 1));

		assert_non_null(type->name); /* The numbers have no gap. */
		if (k < n_released) {
			assert_string_equal(type->name, released[k].name);
			assert_int_equal(type->level, released[k].level);
		} else {
			expect(type, type->level > LEVEL_OF_1_0, "its feature level is released already");
			expect(type, type->level <= RAFT_LEVEL_MAX, "its feature level is above RAFT_LEVEL_MAX (formats.md)");
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_row_describes_its_handler),
		cmocka_unit_test(numbers_outside_the_range_of_their_row_are_rejected),
		cmocka_unit_test(released_operations_keep_their_numbers_and_levels),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
