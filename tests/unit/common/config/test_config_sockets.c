/*
 * Tests the [socket NAME] sections of raft.conf: valid settings, defaults, and the comparison of two files.
 */
#include "tests/unit/common/config/config_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define BASE "[cluster]\nname = c\n[member 1]\npeer = tcp://127.0.0.1:7401\nclient = tcp://127.0.0.1:7501\n" /* 5 lines */

/* Parses BASE followed by `text`. Returns the number of errors. */
static int read_text(struct config_text *file, const char *text)
{
	char whole[4096];

	assert_true((size_t)snprintf(whole, sizeof(whole), BASE "%s", text) < sizeof(whole));
	return config_text_read(file, whole);
}

static const struct config_socket *expect_socket(struct config_text *file, const char *text)
{
	if (read_text(file, text) != 0)
		fail_msg("refused: %s", file->lines[0]);
	assert_int_equal(file->config.n_sockets, 1);
	return &file->config.sockets[0];
}

static void expect_mistake(struct config_text *file, const char *text, const char *part)
{
	if (read_text(file, text) != 1)
		fail_msg("not one mistake in: %s", text);
	if (strstr(file->lines[0], part) == NULL)
		fail_msg("expected '%s' in '%s'", part, file->lines[0]);
}

static void test_a_socket_has_defaults_that_follow_from_its_name(void **state)
{
	const struct config_socket *socket = expect_socket(*state, "[socket billing]\nprefix = billing/\n");

	assert_string_equal(socket->name, "billing");
	assert_string_equal(socket->prefix, "billing/");
	assert_int_equal(socket->access, CONFIG_ACCESS_WRITE);
	assert_int_equal(socket->connections_max, 1000000);
	assert_string_equal(socket->path, "/run/raft/billing.sock");
	assert_int_equal(socket->mode, 0660);
	assert_int_equal(socket->redis_flush, CONFIG_AS_IN_BRIDGE);
}

static void test_every_setting_is_read(void **state)
{
	const struct config_socket *socket = expect_socket(*state, "[ Socket  A-b_c.9 ]\nPrefix = \"Ab #\"\naccess = READ\n"
								   "connections_max = 7\npath = /s\nmode = 0600\nredis_flush = yes\n");

	assert_string_equal(socket->name, "a-b_c.9");
	assert_string_equal(socket->prefix, "Ab #");
	assert_int_equal(socket->access, CONFIG_ACCESS_READ);
	assert_int_equal(socket->connections_max, 7);
	assert_string_equal(socket->path, "/s");
	assert_int_equal(socket->mode, 0600);
	assert_int_equal(socket->redis_flush, 1);
}

static void test_all_keys_have_to_be_asked_for(void **state)
{
	assert_string_equal(expect_socket(*state, "[socket all]\nprefix = *\n")->prefix, "");
	expect_mistake(*state, "[socket all]\naccess = read\n", ":6: [socket all] prefix: the setting is missing");
	expect_mistake(*state, "[socket all]\nprefix = all/*\n", ":7: [socket all] prefix: 'all/*': a prefix must not end in '*'");
}

static void test_errors_are_reported(void **state)
{
	char text[600];

	expect_mistake(*state, "[socket]\n", ":6: [socket]: a socket's section is [socket NAME]");
	expect_mistake(*state, "[socket a b]\nprefix = *\n", ":6: [socket a b]: a socket's section is [socket NAME]");
	expect_mistake(*state, "[socket a]\nprefix = *\naccess = no\n",
		       ":8: [socket a] access: 'no' is not allowed; expected read or write");
	expect_mistake(*state, "[socket a]\nprefix = *\nkeys = b\n",
		       "this section accepts prefix, access, max, connections_max, path, mode, redis_flush");
	(void)snprintf(text, sizeof(text), "[socket a]\nprefix = %0256d\n", 0);
	expect_mistake(*state, text, "at most 255 bytes");
	(void)snprintf(text, sizeof(text), "[socket a]\nprefix = %0255d\n", 0);
	assert_int_equal(strlen(expect_socket(*state, text)->prefix), 255);
	expect_mistake(*state, "[socket a]\nprefix = \xe4/\n", "save the file as UTF-8");
	assert_string_equal(expect_socket(*state, "[socket a]\nprefix = \xc3\xa4/\xf0\x9f\x94\xac\n")->prefix, "\xc3\xa4/\xf0\x9f\x94\xac");
}

static void test_no_two_sockets_have_one_path(void **state)
{
	expect_mistake(*state, "[socket kv]\nprefix = a\n", ":6: [socket kv] path: '/run/raft/kv.sock' is already the socket of [bridge]");
	expect_mistake(*state, "[socket a]\nprefix = a\n[socket b]\nprefix = b\npath = /run/raft/a.sock\n",
		       ":10: [socket b] path: '/run/raft/a.sock' is already the path of [socket a]");
}

static void test_at_most_64_sockets(void **state)
{
	struct config_text *file = *state;
	char text[4096];
	size_t size = 0;

	for (int k = 0; k < 64; k++)
		size += (size_t)snprintf(text + size, sizeof(text) - size, "[socket s%d]\nprefix = %d/\n", k, k);
	assert_int_equal(read_text(file, text), 0);
	assert_int_equal(file->config.n_sockets, 64);
	assert_string_equal(file->config.sockets[63].prefix, "63/");
	(void)snprintf(text + size, sizeof(text) - size, "[socket more]\nprefix = more/\n");
	expect_mistake(file, text, "[socket more]: too many sockets; at most 64 are allowed");
}

#define NAMES_SIZE 256u

static void record_name(void *arg, const char *name)
{
	char *names = arg;
	size_t size = strlen(names);
	(void)snprintf(names + size, NAMES_SIZE - size, "%s;", name);
}

static void test_differences_are_named(void **state)
{
	struct config_text *file = *state;
	struct config *before = calloc(1, sizeof(*before));
	char names[NAMES_SIZE] = "";

	assert_non_null(before);
	assert_int_equal(read_text(file, "[socket a]\nprefix = a\n[socket b]\nprefix = b\n"), 0);
	*before = file->config;
	assert_int_equal(read_text(file, "[socket c]\nprefix = c\n[socket b]\nprefix = *\naccess = read\n"), 0);
	config_compare(before, &file->config, record_name, names);
	assert_string_equal(names, "[socket a];[socket b] prefix;[socket b] access;[socket c];");
	free(before);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, config_text_set_up, config_text_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(test_a_socket_has_defaults_that_follow_from_its_name),
		CASE(test_every_setting_is_read),
		CASE(test_all_keys_have_to_be_asked_for),
		CASE(test_errors_are_reported),
		CASE(test_no_two_sockets_have_one_path),
		CASE(test_at_most_64_sockets),
		CASE(test_differences_are_named),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
