/*
 * Tests the encoding of transaction steps and results (kv/format/transaction.h) against the bytes in kv/README.md. The decoder must
 * reject malformed input and never read out of bounds.
 */
#include "kv/format/operations.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define TEXT(text) (const uint8_t *)(text)

static const uint8_t golden_steps[] = {
	1,    0x84, 0,	  0,	3,    0,    0,	  0,
	0,    0,    0,	  0,	0,    0,    0,	  0, /* CHECK step, condition "unchanged or absent"; sizes of key, wanted, argument */
	8,    7,    6,	  5,	4,    3,    2,	  1, /* revision */
	9,    0,    0,	  0,	0,    0,    0,	  0, /* deadline */
	'k',  'e',  'y',			     /* */
	5,    5,    3,	  1,	1,    0,    0,	  0,
	2,    0,    0,	  0,	3,    0,    0,	  0, /* PUT step, condition "equal", deadline "after", flag "value" */
	0x10, 0x27, 0,	  0,	0,    0,    0,	  0, /* time */
	'a',  'o',  'l',  'n',	'e',  'w',	     /* key, wanted, argument */
	4,    0,    0,	  0,	1,    0,    0,	  0,
	0,    0,    0,	  0,	0,    0,    0,	  0,	/* PART step */
	2,    0,    0,	  0,	0,    0,    0,	  0,	/* first */
	0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, /* last */
	'b',
};

static const struct kv_step steps[] = {
	{.operation = KV_STEP_CHECK,
	 .condition = KV_IF_UNCHANGED | KV_OR_ABSENT,
	 .key = TEXT("key"),
	 .key_size = 3,
	 .revision = 0x0102030405060708,
	 .wanted_deadline = 9},
	{.operation = KV_STEP_PUT,
	 .condition = KV_IF_EQUAL,
	 .deadline = KV_DEADLINE_AFTER,
	 .flags = KV_STEP_VALUE,
	 .time = 10000,
	 .key = TEXT("a"),
	 .key_size = 1,
	 .wanted = TEXT("ol"),
	 .wanted_size = 2,
	 .argument = TEXT("new"),
	 .argument_size = 3},
	{.operation = KV_STEP_PART, .key = TEXT("b"), .key_size = 1, .first = 2, .last = -2},
};
#define N_STEPS (sizeof(steps) / sizeof(steps[0]))

static void steps_have_the_documented_bytes(void **state)
{
	uint8_t buf[sizeof(golden_steps)];
	size_t size = 0;

	(void)state;
	memset(buf, 0xaa, sizeof(buf));
	for (unsigned i = 0; i < N_STEPS; i++) {
		assert_true(size + kv_step_size(&steps[i]) <= sizeof(buf));
		kv_step_encode(&steps[i], buf + size);
		size += kv_step_size(&steps[i]);
	}
	assert_int_equal(size, sizeof(buf));
	assert_memory_equal(buf, golden_steps, sizeof(buf));
}

static void decoded_steps_equal_the_encoded(void **state)
{
	struct kv_steps reader = {.cursor = golden_steps, .size = sizeof(golden_steps)};
	struct kv_step step;

	(void)state;
	assert_true(kv_steps_valid(golden_steps, sizeof(golden_steps)));
	assert_true(kv_steps_write(golden_steps, sizeof(golden_steps)));
	assert_true(kv_steps_next(&reader, &step));
	assert_int_equal(step.operation, KV_STEP_CHECK);
	assert_int_equal(step.condition, KV_IF_UNCHANGED | KV_OR_ABSENT);
	assert_true(step.revision == steps[0].revision && step.wanted_deadline == 9);
	assert_true(kv_steps_next(&reader, &step));
	assert_int_equal(step.time, 10000);
	assert_memory_equal(step.key, "aolnew", 6);
	assert_int_equal(step.wanted_size, 2);
	assert_int_equal(step.argument_size, 3);
	assert_int_equal(step.deadline, KV_DEADLINE_AFTER);
	assert_int_equal(step.flags, KV_STEP_VALUE);
	assert_true(kv_steps_next(&reader, &step));
	assert_true(step.first == 2 && step.last == -2);
	assert_false(kv_steps_next(&reader, &step));
}

/* Validates an exactly sized heap copy, so that ASan detects overreads. */
static bool valid_copy(const uint8_t *bytes, size_t size)
{
	uint8_t *copy = malloc(size > 0 ? size : 1);
	bool valid;

	assert_non_null(copy);
	memcpy(copy, bytes, size);
	valid = kv_steps_valid(copy, size);
	free(copy);
	return valid;
}

static void truncated_steps_are_rejected(void **state)
{
	size_t second = kv_step_size(&steps[0]), third = second + kv_step_size(&steps[1]);

	(void)state;
	for (size_t size = 0; size < sizeof(golden_steps); size++)
		assert_true(valid_copy(golden_steps, size) == (size == second || size == third));
}

/* No corrupt byte may cause an overread. Input that is still valid must re-encode to the same bytes. */
static void every_changed_byte_is_rejected_or_decoded_faithfully(void **state)
{
	(void)state;
	for (size_t at = 0; at < sizeof(golden_steps); at++) {
		for (unsigned byte = 0; byte < 256; byte++) {
			uint8_t bytes[sizeof(golden_steps)], again[sizeof(golden_steps)];
			struct kv_steps reader = {.cursor = bytes, .size = sizeof(bytes)};
			struct kv_step step;
			size_t size = 0;

			memcpy(bytes, golden_steps, sizeof(bytes));
			bytes[at] = (uint8_t)byte;
			if (!valid_copy(bytes, sizeof(bytes)))
				continue;
			while (kv_steps_next(&reader, &step)) {
				kv_step_encode(&step, again + size);
				size += kv_step_size(&step);
			}
			assert_int_equal(size, sizeof(bytes));
			assert_memory_equal(again, bytes, sizeof(bytes));
		}
	}
}

static bool is_valid(const struct kv_step *step)
{
	size_t size = kv_step_size(step);
	uint8_t *bytes = malloc(size);
	bool valid;

	assert_non_null(bytes);
	kv_step_encode(step, bytes);
	valid = kv_steps_valid(bytes, size);
	free(bytes);
	return valid;
}

/* Returns a minimal valid step for the operation. */
static struct kv_step plain(unsigned operation)
{
	struct kv_step step = {.operation = (uint8_t)operation, .key = TEXT("k"), .key_size = 1};

	if (operation == KV_STEP_CHECK)
		step.condition = KV_IF_PRESENT;
	if (operation == KV_STEP_COPY || operation == KV_STEP_MOVE || operation == KV_STEP_ADD_DECIMAL) {
		step.argument = TEXT("1");
		step.argument_size = 1;
	}
	if (kv_step_type(step.operation)->number_min > 0)
		step.first = kv_step_type(step.operation)->number_min;
	if (operation == KV_STEP_GRANT)
		step.attributes.attachment = KV_ATTACH_ANCHOR;
	return step;
}

static void an_operation_has_no_parts_that_it_does_not_use(void **state)
{
	static uint8_t big[KV_VALUE_SIZE_MAX + 1];

	(void)state;
	for (unsigned operation = KV_STEP_CHECK; operation <= kv_operation_count; operation++) {
		struct kv_step step = plain(operation);
		bool has_prefix = operation == KV_STEP_CLEAR || operation == KV_STEP_KEYS;

		assert_true(is_valid(&step));
		assert_non_null(kv_step_name((uint8_t)operation));
		step.key_size = 0;
		assert_true(is_valid(&step) == has_prefix);
		step.key = big;
		step.key_size = KV_KEY_SIZE_MAX;
		assert_true(is_valid(&step));
		step.key_size++;
		assert_false(is_valid(&step));
		step = plain(operation);
		step.condition = KV_IF_PRESENT;
		assert_true(is_valid(&step) == (!has_prefix && operation != KV_STEP_PUBLISH));
		step.condition = (uint8_t)kv_condition_count;
		assert_false(is_valid(&step));
		step = plain(operation);
		step.argument = big;
		step.argument_size = sizeof(big);
		assert_false(is_valid(&step));
		step = plain(operation);
		step.wanted = TEXT("x");
		step.wanted_size = 1;
		assert_false(is_valid(&step));
	}
	assert_null(kv_step_name(0));
	assert_null(kv_step_name((uint8_t)(kv_operation_count + 1)));
}

static void deadlines_and_flags_belong_to_their_operations(void **state)
{
	(void)state;
	for (unsigned operation = KV_STEP_CHECK; operation <= KV_STEP_CLEAR; operation++) {
		for (unsigned deadline = 1; deadline <= KV_DEADLINE_LATER + 1; deadline++) {
			struct kv_step step = plain(operation);
			bool fits = operation == KV_STEP_PUT ? deadline <= KV_DEADLINE_AFTER
							     : operation == KV_STEP_EXPIRE && deadline >= KV_DEADLINE_AT;

			step.deadline = (uint8_t)deadline;
			assert_true(is_valid(&step) == (fits && deadline <= KV_DEADLINE_LATER));
		}
		for (unsigned flags = 1; flags < KV_STEP_ATOMIC; flags++) {
			struct kv_step step = plain(operation);
			bool returns = operation == KV_STEP_GET || operation == KV_STEP_PUT || operation == KV_STEP_DELETE ||
				       operation == KV_STEP_EXPIRE;
			unsigned rules = flags & ~(KV_STEP_VALUE | KV_STEP_THEN);
			bool leases = operation == KV_STEP_PUT && rules == KV_STEP_LEASE;
			bool consistent = rules == 0 || rules == 2 || rules == 4 || rules == 8 || rules == 16 || rules == 12 || rules == 20;

			step.flags = (uint8_t)(flags | KV_STEP_ATOMIC);
			bool is_valid_if_atomic = is_valid(&step);
			step.flags = (uint8_t)flags;
			assert_true(is_valid(&step) == is_valid_if_atomic);
			if (flags == KV_STEP_THEN) {
				assert_true(is_valid(&step) == (operation != KV_STEP_CHECK));
				continue;
			}
			assert_true(is_valid(&step) == (returns && (rules == 0 || leases || (operation == KV_STEP_EXPIRE && consistent))));
		}
	}
}

static void newer_steps_need_their_level(void **state)
{
	const struct kv_step newer[] = {
		{.operation = KV_STEP_KEYS},
		{.operation = KV_STEP_GET, .key = TEXT("k"), .key_size = 1, .flags = KV_STEP_THEN},
		{.operation = KV_STEP_GET, .key = TEXT("k"), .key_size = 1, .condition = KV_IF_ABOVE},
		{.operation = KV_STEP_PUBLISH, .key = TEXT("k"), .key_size = 1, .argument = TEXT("hi"), .argument_size = 2},
	};
	uint8_t bytes[64], level;
	size_t size = 0;

	(void)state;
	for (size_t k = 0; k < sizeof(newer) / sizeof(newer[0]); k++) {
		size = kv_step_size(&newer[k]);
		kv_step_encode(&newer[k], bytes);
		assert_true(kv_steps_check(bytes, size, &level) && level == KV_COMMAND_LEVEL_MESSAGE);
	}
}

static void numbers_out_of_range_are_rejected(void **state)
{
	struct kv_step step = plain(KV_STEP_CLEAR);

	(void)state;
	step.first = KV_REMOVED_KEYS_MAX;
	assert_true(is_valid(&step));
	step.first++;
	assert_false(is_valid(&step));
	step.first = 0;
	assert_false(is_valid(&step));
	step = plain(KV_STEP_OVERWRITE);
	step.first = INT64_MAX;
	assert_true(is_valid(&step));
	step.first = -1;
	assert_false(is_valid(&step));
	step = plain(KV_STEP_EXPIRE);
	step.deadline = KV_DEADLINE_AT;
	step.time = KV_TIME_MAX;
	assert_true(is_valid(&step));
	step.time++;
	assert_false(is_valid(&step));
}

static void checks_come_first_and_steps_are_counted(void **state)
{
	const struct kv_step check = plain(KV_STEP_CHECK), get = plain(KV_STEP_GET);
	size_t size = kv_step_size(&get);
	uint8_t *bytes = malloc((KV_STEPS_MAX + 1) * size);

	(void)state;
	assert_non_null(bytes);
	assert_int_equal(kv_step_size(&check), size);
	kv_step_encode(&check, bytes);
	kv_step_encode(&get, bytes + size);
	assert_true(kv_steps_valid(bytes, 2 * size));
	assert_false(kv_steps_write(bytes, 2 * size));
	kv_step_encode(&check, bytes + 2 * size);
	assert_false(kv_steps_valid(bytes, 3 * size));
	for (size_t i = 0; i <= KV_STEPS_MAX; i++)
		kv_step_encode(&get, bytes + i * size);
	assert_true(kv_steps_valid(bytes, KV_STEPS_MAX * size));
	assert_false(kv_steps_valid(bytes, (KV_STEPS_MAX + 1) * size));
	free(bytes);
}

static const uint8_t golden_results[] = {
	0x40, 0xe2, 1,	  0,	0,    0,    0,	  0, /* time */
	2,    3,    0,	  0,	3,    0,    0,	  0, /* status, flags, reserved, size */
	7,    0,    0,	  0,	0,    0,    0,	  0, /* revision */
	0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 'o', 'l', 'd',
};

static void results_have_the_documented_bytes(void **state)
{
	const struct kv_result old = {
		.status = KV_STEP_MISMATCH, .has_value = true, .more = true, .revision = 7, .number = -1, .value_size = 3};
	uint8_t buf[KV_RESULT_HEADER_SIZE];
	struct kv_results results;
	struct kv_result result;

	(void)state;
	kv_result_encode(&old, buf);
	assert_memory_equal(buf, golden_results + KV_RESULTS_HEADER_SIZE, sizeof(buf));
	assert_true(kv_results_decode(golden_results, sizeof(golden_results), &results));
	assert_int_equal(results.time_ms, 123456);
	assert_true(kv_results_next(&results, &result));
	assert_int_equal(result.status, KV_STEP_MISMATCH);
	assert_true(result.has_value && result.more && result.revision == 7 && result.number == -1);
	assert_int_equal(result.value_size, 3);
	assert_memory_equal(result.value, "old", 3);
	assert_false(kv_results_next(&results, &result));
}

static void invalid_results_are_rejected(void **state)
{
	uint8_t bytes[sizeof(golden_results)];
	struct kv_results results;

	(void)state;
	for (size_t size = 0; size < sizeof(bytes); size++) {
		uint8_t *copy = malloc(size > 0 ? size : 1);

		assert_non_null(copy);
		memcpy(copy, golden_results, size);
		assert_true(kv_results_decode(copy, size, &results) == (size == KV_RESULTS_HEADER_SIZE));
		free(copy);
	}
	static const struct {
		size_t at;
		uint8_t byte;
	} wrong[] = {{8, KV_STEP_LOCKED + 1}, {9, 4}, {9, 2}, {10, 1}, {11, 1}, {12, 2}, {12, 4}, {15, 0xff}};
	for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		memcpy(bytes, golden_results, sizeof(bytes));
		bytes[wrong[i].at] = wrong[i].byte;
		assert_false(kv_results_decode(bytes, sizeof(bytes), &results));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(steps_have_the_documented_bytes),
		cmocka_unit_test(decoded_steps_equal_the_encoded),
		cmocka_unit_test(truncated_steps_are_rejected),
		cmocka_unit_test(every_changed_byte_is_rejected_or_decoded_faithfully),
		cmocka_unit_test(an_operation_has_no_parts_that_it_does_not_use),
		cmocka_unit_test(deadlines_and_flags_belong_to_their_operations),
		cmocka_unit_test(newer_steps_need_their_level),
		cmocka_unit_test(numbers_out_of_range_are_rejected),
		cmocka_unit_test(checks_come_first_and_steps_are_counted),
		cmocka_unit_test(results_have_the_documented_bytes),
		cmocka_unit_test(invalid_results_are_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
