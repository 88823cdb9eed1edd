/*
 * Tests which endpoints use keys: the setting keyed_ports of raft.conf, and its default.
 */
#include "common/config/config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define MEMBER "[member 1]\npeer = tcp://127.0.0.1:7401\nclient = tcp://127.0.0.1:7501\n"

struct fixture {
	char folder[64], path[128], keys[128];
	struct config config;
	char line[1024];
};

static int set_up(void **state)
{
	struct fixture *fixture = calloc(1, sizeof(*fixture));

	assert_non_null(fixture);
	(void)snprintf(fixture->folder, sizeof(fixture->folder), "/tmp/raft-test-ports-XXXXXX");
	assert_non_null(mkdtemp(fixture->folder));
	(void)snprintf(fixture->path, sizeof(fixture->path), "%s/raft.conf", fixture->folder);
	(void)snprintf(fixture->keys, sizeof(fixture->keys), "%s/authorized_keys", fixture->folder);
	*state = fixture;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *fixture = *state;

	(void)unlink(fixture->path);
	(void)unlink(fixture->keys);
	assert_int_equal(rmdir(fixture->folder), 0);
	free(fixture);
	return 0;
}

static void keep_line(void *arg, const char *line)
{
	struct fixture *fixture = arg;

	(void)snprintf(fixture->line, sizeof(fixture->line), "%s", line);
}

/* Parses a file with `line` added to [cluster] and `more` added to [member 1]. Returns the number of errors. */
static int read_lines(struct fixture *fixture, const char *line, const char *more)
{
	FILE *file = fopen(fixture->path, "w");

	assert_non_null(file);
	assert_true(fprintf(file, "[cluster]\nname = c\n%s\n" MEMBER "%s\n", line, more) > 0);
	assert_int_equal(fclose(file), 0);
	fixture->line[0] = '\0';
	return config_read(fixture->path, &fixture->config, keep_line, fixture);
}

static void expect_valid(struct fixture *fixture, const char *line)
{
	if (read_lines(fixture, line, "") != 0)
		fail_msg("refused: %s", fixture->line);
}

static bool is_keyed(const struct fixture *fixture, const char *endpoint)
{
	return config_is_keyed(&fixture->config, endpoint);
}

static void test_only_the_listed_ports_use_keys(void **state)
{
	struct fixture *fixture = *state;

	expect_valid(fixture, "keyed_ports = 7411 \t7511-7513 65535");
	assert_true(fixture->config.keyed_ports.is_given);
	assert_true(is_keyed(fixture, "tcp://127.0.0.1:7411"));
	assert_true(is_keyed(fixture, "tcp://[fe80::7412]:7511"));
	assert_true(is_keyed(fixture, "tcp://host:7513"));
	assert_true(is_keyed(fixture, "tcp://host:65535"));
	assert_false(is_keyed(fixture, "tcp://host:7410"));
	assert_false(is_keyed(fixture, "tcp://host:7412"));
	assert_false(is_keyed(fixture, "tcp://host:7510"));
	assert_false(is_keyed(fixture, "tcp://host:7514"));
	assert_false(is_keyed(fixture, "tcp://[::7411]:1"));
}

static void test_all_and_none_are_words(void **state)
{
	struct fixture *fixture = *state;

	expect_valid(fixture, "keyed_ports = all");
	assert_true(is_keyed(fixture, "tcp://host:1"));
	assert_true(is_keyed(fixture, "tcp://host:65535"));
	expect_valid(fixture, "keyed_ports = None");
	assert_true(fixture->config.keyed_ports.is_given);
	assert_false(is_keyed(fixture, "tcp://host:7401"));
}

static void test_a_socket_file_never_uses_keys(void **state)
{
	struct fixture *fixture = *state;

	expect_valid(fixture, "keyed_ports = all");
	assert_false(is_keyed(fixture, "ipc:///run/raft/1:7401"));
	assert_false(is_keyed(fixture, "ipc:///run/raft/1"));
}

static void test_without_the_key_the_file_of_keys_decides(void **state)
{
	struct fixture *fixture = *state;

	expect_valid(fixture, "");
	assert_false(fixture->config.keyed_ports.is_given);
	assert_false(is_keyed(fixture, "tcp://host:7401"));
	/* Even a dangling symlink turns keys on, because a lost file must not disable authentication. */
	assert_int_equal(symlink("/nonexistent/authorized_keys", fixture->keys), 0);
	expect_valid(fixture, "");
	assert_false(fixture->config.keyed_ports.is_given);
	assert_true(is_keyed(fixture, "tcp://host:7401"));
	expect_valid(fixture, "keyed_ports = none");
	assert_false(is_keyed(fixture, "tcp://host:7401"));
}

static void test_an_invalid_list_of_ports_is_rejected(void **state)
{
	struct fixture *fixture = *state;
	static const char *const wrong[] = {"0",	   "65536", "7411,7511",      "7411 all", "7415-7411", "7411-", "-7411",
					    "7411 - 7415", "07411", "7411-7412-7413", "\" \"",	  "all none",  "yes",	"tcp://host:7411"};
	char line[512] = "keyed_ports =";

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		(void)snprintf(line, sizeof(line), "keyed_ports = %s", wrong[i]);
		assert_int_equal(read_lines(fixture, line, ""), 1);
		assert_non_null(strstr(fixture->line, ":3: [cluster] keyed_ports: "));
		assert_non_null(strstr(fixture->line, "like 7411 7511-7515"));
	}
	(void)snprintf(line, sizeof(line), "keyed_ports =");
	for (int i = 0; i < 33; i++)
		(void)snprintf(line + strlen(line), sizeof(line) - strlen(line), " %d", 7401 + i);
	assert_int_equal(read_lines(fixture, line, ""), 1);
	assert_non_null(strstr(fixture->line, "more than 32"));
	line[strlen(line) - 5] = '\0';
	expect_valid(fixture, line);
	assert_true(is_keyed(fixture, "tcp://host:7432"));
}

static void test_a_member_may_have_second_endpoints(void **state)
{
	struct fixture *fixture = *state;
	const struct config_member *member = &fixture->config.members[0];

	expect_valid(fixture, "");
	assert_string_equal(member->also_peer, "");
	assert_string_equal(member->also_client, "");
	assert_int_equal(read_lines(fixture, "", "also_peer = tcp://127.0.0.1:7411\nalso_client = ipc:///c"), 0);
	assert_string_equal(member->also_peer, "tcp://127.0.0.1:7411");
	assert_string_equal(member->also_client, "ipc:///c");
	assert_int_equal(read_lines(fixture, "", "also_client = tcp://127.0.0.1:7401"), 1);
	assert_non_null(strstr(fixture->line, ":7: [member 1] also_client: "));
	assert_non_null(strstr(fixture->line, "already peer of [member 1] in line 5"));
	assert_int_equal(read_lines(fixture, "", "also_peer = 7411"), 1);
}

static void count(void *arg, const char *name)
{
	*(int *)arg += strcmp(name, "[cluster] keyed_ports") == 0 ? 1 : 100;
}

static void test_a_reload_notices_a_new_file_of_keys(void **state)
{
	struct fixture *fixture = *state;
	int n = 0;

	expect_valid(fixture, "");
	struct config before = fixture->config;
	assert_int_equal(symlink("raft.conf", fixture->keys), 0);
	expect_valid(fixture, "");
	config_compare(&before, &fixture->config, count, &n);
	assert_int_equal(n, 1);
	before = fixture->config;
	expect_valid(fixture, "keyed_ports = all"); /* "all" is the default, so config_compare() must count no further change. */
	config_compare(&before, &fixture->config, count, &n);
	assert_int_equal(n, 1);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(test_only_the_listed_ports_use_keys),	 CASE(test_all_and_none_are_words),
		CASE(test_a_socket_file_never_uses_keys),	 CASE(test_without_the_key_the_file_of_keys_decides),
		CASE(test_an_invalid_list_of_ports_is_rejected), CASE(test_a_member_may_have_second_endpoints),
		CASE(test_a_reload_notices_a_new_file_of_keys),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
