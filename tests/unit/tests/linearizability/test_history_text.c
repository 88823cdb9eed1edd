/*
 * Tests the text format of histories with transactions, ranges and deadlines: errors for malformed lines, and the round trip.
 */
#include "tests/unit/tests/linearizability/history_files.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static void malformed_lines_are_named(void **state)
{
	(void)state;
	/* Each line is parsed while four calls are pending: scan (client 1), count (2), ttl (3) and a transaction (4). */
	static const char *const lines[] = {
		"1 9 call txn",
		"1 9 call txn get",
		"1 9 call txn fetch k",
		"1 9 call txn if k x get k",
		"1 9 call txn if k",
		"1 9 call txn get k if k 1",
		"1 9 call txn put k",
		"1 9 call txn put -t x k v",
		"1 9 call txn get \"\"",
		"1 9 call put -t 5 k",
		"1 9 call put -t 5 k v v",
		"1 9 call expire k",
		"1 9 call expire k soon",
		"1 9 call ttl k k",
		"1 9 call scan",
		"1 9 call scan a b",
		"1 9 call range a",
		"1 9 call range -a a b c d",
		"1 9 call count",
		"1 1 return ok 5",
		"1 1 return page",
		"1 1 return page 5 5 k",
		"1 1 return page 5 0 k v",
		"1 1 return page 5 5 \"\" v",
		"1 1 return more 5",
		"1 1 return not_found",
		"1 1 return failed 5",
		"1 2 return count 5",
		"1 2 return count 5 x",
		"1 2 return page 5",
		"1 3 return ttl 5 x",
		"1 3 return ttl 0 5",
		"1 4 return ok 5",
		"1 4 return ok 5 none none",
		"1 4 return ok 5 value 5",
		"1 4 return ok 0 none",
		"1 4 return mismatch 5",
		"1 4 return mismatch 5 other",
		"1 4 return count 5 5",
	};
	char message[LIN_MESSAGE_SIZE];
	for (size_t k = 0; k < sizeof lines / sizeof lines[0]; k++) {
		char text[300];
		(void)snprintf(text, sizeof text,
			       "1 1 call scan a\n1 2 call count a\n1 3 call ttl k\n1 4 call txn if k 0 get k put k v\n%s\n", lines[k]);
		if (read_history(text, message, &(struct lin_options){0}) != -1)
			fail_msg("accepted: %s", lines[k]);
		if (strncmp(message, "line 5: ", 8) != 0)
			fail_msg("%s: %s", lines[k], message);
	}
	assert_int_equal(read_history("1 1 call scan a", message, &(struct lin_options){.window = 5}), -1);
	assert_non_null(strstr(message, "--window"));
}

static void what_is_written_can_be_read(void **state)
{
	(void)state;
	struct lin_step steps[] = {{.kind = LIN_IF_REVISION, .key = {"a", 1}, .revision = 3},
				   {.kind = LIN_IF_VALUE, .key = {"b", 1}, .value = {"", 0}},
				   {.kind = LIN_STEP_PUT, .key = {"c", 1}, .value = {"\"", 1}, .ttl = 7},
				   {.kind = LIN_STEP_PUT, .key = {"d", 1}, .value = {"v", 1}, .ttl = LIN_TTL_NONE},
				   {.kind = LIN_STEP_DELETE, .key = {"e", 1}},
				   {.kind = LIN_STEP_GET, .key = {"f", 1}},
				   {.kind = LIN_STEP_GET, .key = {"g", 1}}};
	struct lin_item items[] = {{.revision = 0}, {.key = {"a", 1}, .value = {"x y", 3}, .revision = 4}};
	struct lin_step scan = {.kind = LIN_STEP_SCAN, .key = {"a", 1}, .end = {"b", 1}};
	struct lin_step count = {.kind = LIN_STEP_COUNT, .key = {"a", 1}, .end = {"b", 1}};
	struct lin_step expire = {.kind = LIN_STEP_EXPIRE, .key = {"a", 1}, .ttl = LIN_TTL_NONE};
	char *text = NULL;
	size_t size;
	FILE *file = open_memstream(&text, &size);
	lin_write_steps(&(struct lin_steps){.time = 1, .client = 2, .steps = steps, .n_steps = 7}, file);
	struct lin_answer answer = {.time = 2, .revision = 9, .items = items, .n_items = 2};
	lin_write_answer(2, &answer, LIN_IF_REVISION, file);
	lin_write_steps(&(struct lin_steps){.time = 3, .client = 2, .steps = &scan, .n_steps = 1}, file);
	answer = (struct lin_answer){.time = 3, .revision = LIN_REVISION_NONE, .items = &items[1], .n_items = 1, .more = true};
	lin_write_answer(2, &answer, LIN_STEP_SCAN, file);
	lin_write_steps(&(struct lin_steps){.time = 4, .client = 2, .steps = &count, .n_steps = 1}, file);
	lin_write_answer(2, &(struct lin_answer){.time = 4, .revision = 9, .number = 1}, LIN_STEP_COUNT, file);
	lin_write_steps(&(struct lin_steps){.time = 5, .client = 2, .steps = &expire, .n_steps = 1}, file);
	lin_write_answer(2, &(struct lin_answer){.time = 5, .outcome = LIN_NOT_FOUND}, LIN_STEP_EXPIRE, file);
	assert_int_equal(fclose(file), 0);
	assert_string_equal(text, "1 2 call txn if \"a\" 3 equal \"b\" \"\" put -t 7 \"c\" \"\\\"\" put \"d\" \"v\" "
				  "delete \"e\" get \"f\" get \"g\"\n2 2 return ok 9 none value 4 \"x y\"\n"
				  "3 2 call range \"a\" \"b\"\n3 2 return more - 4 \"a\" \"x y\"\n"
				  "4 2 call count \"a\" \"b\"\n4 2 return count 9 1\n"
				  "5 2 call expire \"a\" never\n5 2 return not_found\n");
	char message[LIN_MESSAGE_SIZE];
	assert_int_equal(read_history(text, message, &(struct lin_options){0}), 0);
	free(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(malformed_lines_are_named),
		cmocka_unit_test(what_is_written_can_be_read),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
