/*
 * Tests the text form of the tokens that `raftctl invite` prints.
 */
#include "daemon/raftctl/verbs/setup/join/token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static void make_token(size_t name_len, unsigned n_endpoints, int host_len, struct token *ret)
{
	memset(ret, 0, sizeof *ret);
	memset(&ret->secret, 0xfb, sizeof ret->secret);
	ret->member = INT64_MAX;
	ret->expires_s = 1800000000;
	ret->peer_port = 7401;
	ret->n_cluster_keys = n_endpoints > 1 ? 2 : 1;
	memset(ret->cluster_keys, 7, ret->n_cluster_keys * sizeof ret->cluster_keys[0]);
	memset(ret->cluster_name, 'n', name_len);
	for (; ret->n_endpoints < n_endpoints; ret->n_endpoints++) {
		char *endpoint = ret->endpoints[ret->n_endpoints];
		(void)snprintf(endpoint, sizeof ret->endpoints[0], "tcp://h%0*u:7501", host_len - 1, ret->n_endpoints);
		for (int k = 50; k < host_len; k += 50) {
			endpoint[k] = '.';
			endpoint[k + 1] = 'h';
		}
	}
}

static void expect_round_trip(const struct token *token)
{
	char text[TOKEN_TEXT_SIZE];
	char again[TOKEN_TEXT_SIZE];
	struct token parsed;
	token_format(token, text);
	assert_int_equal(token_parse(text, strlen(text), &parsed), TOKEN_OK);
	assert_true(parsed.member == token->member && parsed.expires_s == token->expires_s && key_equal(&parsed.secret, &token->secret));
	assert_string_equal(parsed.endpoints[token->n_endpoints - 1], token->endpoints[token->n_endpoints - 1]);
	token_format(&parsed, again);
	assert_string_equal(again, text);
}

static void test_tokens_of_all_sizes_survive(void **state)
{
	struct token token;
	(void)state;
	for (size_t name_len = 1; name_len <= CONFIG_NAME_MAX; name_len++) {
		make_token(name_len, 1, 8, &token);
		expect_round_trip(&token);
		make_token(name_len, TOKEN_ENDPOINTS_MAX, CONFIG_ENDPOINT_MAX - 11, &token);
		assert_int_equal(strlen(token.endpoints[0]), CONFIG_ENDPOINT_MAX);
		expect_round_trip(&token);
	}
}

static void test_every_typo_and_truncation_is_found(void **state)
{
	char text[TOKEN_TEXT_SIZE];
	struct token token;
	(void)state;
	make_token(4, 2, 8, &token);
	token_format(&token, text);
	size_t len = strlen(text);
	for (size_t k = 0; k < len; k++) {
		assert_int_equal(token_parse(text, k, &token), k < strlen(TOKEN_PREFIX) ? TOKEN_E_MISSING : TOKEN_E_TRUNCATED);
		char right = text[k];
		for (int byte = 0; byte < 256; byte++) {
			text[k] = (char)byte;
			assert_int_equal(token_parse(text, len, &token) == TOKEN_OK, text[k] == right);
		}
		text[k] = right;
	}
}

static void test_a_token_is_found_in_other_text(void **state)
{
	char text[TOKEN_TEXT_SIZE];
	char mail[2 * TOKEN_TEXT_SIZE];
	struct token token;
	(void)state;
	make_token(4, 1, 8, &token);
	token_format(&token, text);
	int len = snprintf(mail, sizeof mail, "\xef\xbb\xbfraftctl join '%.40s\r\n\t %s'. Thanks", text, text + 40);
	assert_int_equal(token_parse(mail, (size_t)len, &token), TOKEN_OK);
	assert_string_equal(token.cluster_name, "nnnn");
}

static void test_fields_that_would_reach_raft_conf_are_checked(void **state)
{
	char text[TOKEN_TEXT_SIZE];
	struct token token;
	(void)state;
	for (unsigned k = 0; k < 3; k++) {
		make_token(4, 1, 8, &token);
		if (k == 0)
			token.cluster_name[1] = '\n';
		else if (k == 1)
			(void)snprintf(token.endpoints[0], sizeof token.endpoints[0], "ipc:///run/x");
		else
			token.member++;
		token_format(&token, text);
		assert_int_equal(token_parse(text, strlen(text), &token), TOKEN_E_CORRUPT);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_tokens_of_all_sizes_survive),
		cmocka_unit_test(test_every_typo_and_truncation_is_found),
		cmocka_unit_test(test_a_token_is_found_in_other_text),
		cmocka_unit_test(test_fields_that_would_reach_raft_conf_are_checked),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
