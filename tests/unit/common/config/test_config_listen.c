/*
 * Where metrics are served: what metrics_listen takes, what it refuses and in which words, and which member gets which
 * value. And the sockets of members for bridges of their host.
 */
#include "tests/unit/common/config/config_text.h"
#include "common/config/parse.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static void expect_refused(const char *text, uint64_t id, const char *words)
{
	struct config_listen listen = {.port = 99};
	const char *why = config_parse_listen(text, id, &listen);

	assert_non_null(why);
	assert_int_equal(listen.port, 99);
	if (strstr(why, words) == NULL)
		fail_msg("'%s' is refused with '%s', not '%s'", text, why, words);
}

static struct config_listen expect_taken(const char *text, uint64_t id)
{
	struct config_listen listen = {.port = 99};
	const char *why = config_parse_listen(text, id, &listen);

	if (why != NULL)
		fail_msg("'%s' is refused: %s", text, why);
	return listen;
}

static void test_a_place_is_off_a_path_or_a_loopback_address(void **state)
{
	(void)state;
	struct config_listen listen = expect_taken("off", 1);
	assert_string_equal(listen.path, "");
	assert_string_equal(listen.host, "");
	listen = expect_taken("/run/raft/%i/metrics.sock", 12);
	assert_string_equal(listen.path, "/run/raft/12/metrics.sock");
	assert_string_equal(listen.host, "");
	listen = expect_taken("tcp://127.0.0.1:760%i", 3);
	assert_string_equal(listen.host, "127.0.0.1");
	assert_int_equal(listen.port, 7603);
	assert_string_equal(listen.path, "");
	assert_string_equal(expect_taken("tcp://127.%i.0.9:80", 8).host, "127.8.0.9");
	listen = expect_taken("tcp://[::1]:65535", 1);
	assert_string_equal(listen.host, "::1");
	assert_int_equal(listen.port, 65535);
}

static void test_the_network_has_to_be_asked_for_in_words(void **state)
{
	(void)state;
	static const char *const open[] = {"10.0.0.1", "0.0.0.0", "[::]", "[2001:db8::1]", "128.0.0.1"};
	for (size_t k = 0; k < sizeof open / sizeof open[0]; k++) {
		char text[128];
		(void)snprintf(text, sizeof text, "tcp://%s:7601", open[k]);
		expect_refused(text, 1, "write: open-to-network");
		(void)snprintf(text, sizeof text, "open-to-network tcp://%s:7601", open[k]);
		assert_int_equal(expect_taken(text, 1).port, 7601);
	}
	expect_refused("open-to-network tcp://127.0.0.1:7601", 1, "leave out");
	expect_refused("open-to-network /run/x.sock", 1, "expected");
	expect_refused("open-to-network off", 1, "expected");
	expect_refused("open-to-networktcp://1.2.3.4:1", 1, "expected");
}

static void test_anything_else_is_refused(void **state)
{
	(void)state;
	static const char *const forms[] = {"tcp://localhost:7601",
					    "tcp://127.0.0.1",
					    "tcp://",
					    "tcp://:7601",
					    "tcp://[::1]",
					    "tcp://::1:7601",
					    "tcp://[127.0.0.1]:7601",
					    "tcp://[]:1",
					    "tcp://127.1:7601",
					    "tcp://[:7601",
					    "tcp://[00000000000000000000000000000000000000000000000000001]:1"};
	for (size_t k = 0; k < sizeof forms / sizeof forms[0]; k++)
		expect_refused(forms[k], 1, "numeric host");
	static const char *const ports[] = {"tcp://127.0.0.1:0", "tcp://127.0.0.1:65536",
					    "tcp://127.0.0.1:", "tcp://[::1]:1x"};
	for (size_t k = 0; k < sizeof ports / sizeof ports[0]; k++)
		expect_refused(ports[k], 1, "the port");
	expect_refused("tcp://127.0.0.1:760%i", 10, "the port");
	expect_refused("", 1, "expected");
	expect_refused("OFF", 1, "expected");
	expect_refused("http://127.0.0.1:1", 1, "expected");
	expect_refused("run/x.sock", 1, "expected");
	expect_refused("/", 1, "directory");
	expect_refused("/run/", 1, "");
	expect_refused("/run/%n/x", 1, "only 'i'");
	expect_refused("/run/%", 1, "only 'i'");
	expect_refused("/run/%i/x", 0, "cannot be used here");
	char text[1000];
	memset(text, 'a', sizeof text);
	text[0] = '/';
	text[CONFIG_SOCKET_PATH_MAX] = '\0';
	assert_string_equal(expect_taken(text, 1).path, text);
	text[CONFIG_SOCKET_PATH_MAX] = 'a';
	text[CONFIG_SOCKET_PATH_MAX + 1] = '\0';
	expect_refused(text, 1, "107");
	text[CONFIG_SOCKET_PATH_MAX + 1] = 'a';
	text[sizeof text - 1] = '\0';
	expect_refused(text, 1, "too long");
}

/* The file ------------------------------------------------------------------------------------------------ */

#define BASE                                                                                                           \
	"[cluster]\nname = c\n[member 1]\npeer = tcp://h:1\nclient = tcp://h:2\n"                                      \
	"[member 12]\npeer = tcp://h:3\nclient = tcp://h:4\n"

static void test_each_member_gets_the_value_of_all_or_its_own(void **state)
{
	struct config_text *file = *state;
	const struct config *config = &file->config;

	assert_int_equal(config_text_read(file, BASE), 0);
	assert_string_equal(config->members[0].metrics.path, "");
	assert_string_equal(config->members[0].metrics.host, "");
	assert_int_equal(
		config_text_read(file, BASE "[raft]\nmetrics_listen = /run/raft/%i/m\n[bridge]\nmetrics_listen = /b\n"),
		0);
	assert_string_equal(config->members[0].metrics.path, "/run/raft/1/m");
	assert_string_equal(config->members[1].metrics.path, "/run/raft/12/m");
	assert_string_equal(config->bridge_metrics.path, "/b");
	assert_int_equal(
		config_text_read(file, BASE "metrics_listen = off\n[raft]\nmetrics_listen = tcp://127.0.0.1:76%i\n"),
		0);
	assert_int_equal(config->members[0].metrics.port, 761);
	assert_string_equal(config->members[1].metrics.host, "");
}

static void test_mistakes_name_the_line_and_the_member(void **state)
{
	struct config_text *file = *state;

	assert_int_equal(config_text_read(file, BASE "[raft]\nmetrics_listen = tcp://127.0.0.1:765%i\n"), 1);
	assert_non_null(strstr(file->lines[0], ":10: [raft] metrics_listen: "));
	assert_non_null(strstr(file->lines[0], "for member 12: the port"));
	assert_int_equal(config_text_read(file, BASE "metrics_listen = tcp://192.0.2.1:7601\n"), 1);
	assert_non_null(strstr(file->lines[0], ":9: [member 12] metrics_listen: "));
	assert_non_null(strstr(file->lines[0], "open-to-network tcp://address:port"));
	assert_int_equal(config_text_read(file, BASE "[bridge]\nmetrics_listen = /run/%i\n"), 1);
	assert_non_null(strstr(file->lines[0], "cannot be used here"));
}

static void test_the_redis_port_follows_the_same_rules(void **state)
{
	struct config_text *file = *state;

	assert_int_equal(config_text_read(file, BASE), 0);
	assert_int_equal(file->config.redis_listen.port, 0);
	assert_int_equal(config_text_read(file, BASE "[bridge]\nredis_listen = tcp://192.0.2.1:6380\n"), 1);
	assert_non_null(strstr(file->lines[0], "open-to-network"));
	assert_int_equal(config_text_read(file, BASE "[bridge]\nredis_listen = open-to-network tcp://192.0.2.1:6380\n"), 0);
	assert_int_equal(file->config.redis_listen.port, 6380);
}

static void test_the_applications_port_is_a_tcp_address(void **state)
{
	struct config_text *file = *state;

	assert_int_equal(config_text_read(file, BASE), 0);
	assert_int_equal(file->config.app_listen.port, 0);
	assert_int_equal(config_text_read(file, BASE "[bridge]\napp_listen = tcp://192.0.2.1:6381\n"), 1);
	assert_non_null(strstr(file->lines[0], "passwords and data would cross the network unencrypted"));
	assert_int_equal(config_text_read(file, BASE "[bridge]\napp_listen = /run/app.sock\n"), 1);
	assert_non_null(strstr(file->lines[0], "like tcp://127.0.0.1:6381"));
	assert_int_equal(config_text_read(file, BASE "[bridge]\napp_listen = open-to-network tcp://192.0.2.1:6381\n"), 0);
	assert_int_equal(file->config.app_listen.port, 6381);
}

static void test_the_applications_port_must_be_free(void **state)
{
	static const struct {
		const char *address, *others, *owner;
	} cases[] = {
		{"tcp://127.0.0.1:6381", "redis_listen = tcp://127.0.0.1:6381", "redis_listen of [bridge]"},
		{"tcp://127.0.0.1:6381", "redis_listen = open-to-network tcp://0.0.0.0:6381", "redis_listen of [bridge]"},
		{"tcp://[::1]:6381", "metrics_listen = tcp://[0::1]:6381", "metrics_listen of [bridge]"},
		{"open-to-network tcp://[::]:6381", "[raft]\nmetrics_listen = tcp://127.0.0.1:6381", "metrics_listen of [raft]"},
		{"tcp://[::1]:6381", "[member 2]\npeer = tcp://b:1\nclient = tcp://[::1]:6381", "client of [member 2]"},
		{"open-to-network tcp://0.0.0.0:6381", "[member 2]\npeer = tcp://b:6381\nclient = tcp://b:1", "peer of [member 2]"},
		{"tcp://127.0.0.1:6381", "[member 2]\npeer = tcp://b:6381\nclient = tcp://b:1", NULL},
		{"tcp://127.0.0.1:6381", "redis_listen = tcp://127.0.0.2:6381", NULL},
		{"open-to-network tcp://0.0.0.0:6381", "redis_listen = tcp://[::1]:6381", NULL},
		{"off", "redis_listen = off", NULL},
	};
	struct config_text *file = *state;
	char text[512];

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		(void)snprintf(text, sizeof text,
			       "[cluster]\nname = c\n[member 1]\npeer = tcp://a:1\nclient = tcp://a:2\n[bridge]\napp_listen = %s\n%s\n",
			       cases[k].address, cases[k].others);
		assert_int_equal(config_text_read(file, text), cases[k].owner != NULL);
		if (cases[k].owner != NULL)
			assert_non_null(strstr(file->lines[0], cases[k].owner));
	}
}

static void test_local_sockets_must_be_deleted(void **state)
{
	struct config_text *file = *state;

	assert_int_equal(config_text_read(file, BASE "[raft]\nLocal_Sockets = off\n"), 1);
	assert_non_null(strstr(file->lines[0], ":10: [raft] local_sockets: "));
	assert_non_null(strstr(file->lines[0], "Delete the line"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_place_is_off_a_path_or_a_loopback_address),
		cmocka_unit_test(test_the_network_has_to_be_asked_for_in_words),
		cmocka_unit_test(test_anything_else_is_refused),
		cmocka_unit_test_setup_teardown(test_each_member_gets_the_value_of_all_or_its_own, config_text_set_up,
						config_text_tear_down),
		cmocka_unit_test_setup_teardown(test_mistakes_name_the_line_and_the_member, config_text_set_up,
						config_text_tear_down),
		cmocka_unit_test_setup_teardown(test_the_redis_port_follows_the_same_rules, config_text_set_up, config_text_tear_down),
		cmocka_unit_test_setup_teardown(test_the_applications_port_is_a_tcp_address, config_text_set_up, config_text_tear_down),
		cmocka_unit_test_setup_teardown(test_the_applications_port_must_be_free, config_text_set_up, config_text_tear_down),
		cmocka_unit_test_setup_teardown(test_local_sockets_must_be_deleted, config_text_set_up, config_text_tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
