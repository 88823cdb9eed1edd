/*
 * Sends every command of commands.def with all short combinations of some arguments, alone and inside MULTI. A new command is tested
 * without a change here. Its test aborts if the handler has chosen no reply, if that reply lacks a status, or if an argument gives a step
 * that its row in operations.def does not allow.
 */
#include "tests/unit/bridge/proxy/resp/resp_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#define ARGUMENTS_MAX 3u

static const struct table_row {
	const char *name;
	int arity;
} rows[] = {
#define COMMAND(name, handler, arity, ...) {name, arity},
#include "bridge/proxy/resp/commands/commands.def"
#undef COMMAND
};
#define N_ROWS (sizeof rows / sizeof rows[0])

/* The first two are keys that exist. */
static const char *const words[] = {"number", "text", "0", "7", "-1", "9223372036854775807"};
#define N_WORDS (sizeof words / sizeof words[0])

/* Returns the size of the reply. */
static uint32_t send_line(struct resp_world *world, const char *line)
{
	world->out.len = 0;
	resp_world_feed(world, line, strlen(line));
	resp_world_feed(world, "\r\n", 2);
	return world->out.len;
}

static void send_request(const struct table_row *row, const char *request, bool in_multi)
{
	bool may_be_silent = strcmp(row->name, "raft.watch") == 0; /* A watch reports only changes. */
	struct resp_world world;

	resp_world_init(&world, &key_space_all);
	assert_true(send_line(&world, "MSET number 5 text five") > 0);
	if (in_multi)
		assert_true(send_line(&world, "MULTI") > 0);
	if (send_line(&world, request) == 0 && !may_be_silent)
		fail_msg("%s has no reply", request);
	if (in_multi && !world.ended && send_line(&world, "EXEC") == strlen("*1\r\n") && world.out.bytes[world.out.at + 1] == '1')
		fail_msg("%s has no reply inside the array of EXEC", request);
	resp_world_fini(&world);
}

static void send_combinations(const struct table_row *row, const char *request, unsigned n_words, unsigned n_arguments)
{
	char longer[256];

	if (row->arity < 0 ? n_words >= (unsigned)-row->arity : n_words == (unsigned)row->arity) {
		send_request(row, request, false);
		send_request(row, request, true);
	}
	for (size_t k = 0; k < N_WORDS && n_arguments < ARGUMENTS_MAX; k++) {
		(void)snprintf(longer, sizeof longer, "%s %s", request, words[k]);
		send_combinations(row, longer, n_words + 1, n_arguments + 1);
	}
}

static void the_command_always_replies(void **state)
{
	const struct table_row *row = *state;
	char name[64];

	(void)snprintf(name, sizeof name, "%s", row->name);
	char *bar = strchr(name, '|');
	if (bar != NULL)
		*bar = ' ';
	send_combinations(row, name, bar != NULL ? 2 : 1, 0);
}

int main(void)
{
	struct CMUnitTest tests[N_ROWS];

	for (size_t k = 0; k < N_ROWS; k++)
		tests[k] = (struct CMUnitTest){
			.name = rows[k].name, .test_func = the_command_always_replies, .initial_state = (void *)&rows[k]};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
