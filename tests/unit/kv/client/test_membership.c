/* Tests reading the membership from a member's reply and from the configuration file. */
#include "kv/client/links/membership.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static struct kv_membership example(void)
{
	return (struct kv_membership){.index = 7,
				      .committed = true,
				      .count = 2,
				      .members = {{.id = 1, .role = KV_MEMBER_VOTER, .peer = "tcp://a:1", .client = "tcp://a:2"},
						  {.id = 5, .role = KV_MEMBER_VOTER, .peer = "tcp://e:1", .client = ""}}};
}

static void a_reply_without_members_changes_nothing(void **state)
{
	struct kv_membership membership = example(), none = {0}, told = {.index = 3};
	uint8_t data[4096];
	struct kv_answer_body answer = {.answer = KV_ANSWER_OK, .data = data, .size = (uint32_t)kv_membership_size(&none)};
	(void)state;
	kv_membership_encode(data, &none);
	assert_false(membership_from_answer(&answer, &told));
	answer.size = (uint32_t)kv_membership_size(&membership);
	kv_membership_encode(data, &membership);
	answer.answer = KV_ANSWER_BAD_REQUEST;
	assert_false(membership_from_answer(&answer, &told));
	answer.answer = KV_ANSWER_OK;
	answer.size--;
	assert_false(membership_from_answer(&answer, &told));
	assert_int_equal(told.index, 3);
	answer.size++;
	assert_true(membership_from_answer(&answer, &told));
	assert_int_equal(told.index, 7);
	assert_int_equal(told.count, 2);
	assert_string_equal(told.members[0].client, "tcp://a:2");
}

static void the_file_keeps_what_only_it_knows(void **state)
{
	static struct config config = {.n_members = 2,
				       .members = {{.id = 4, .client = "tcp://d:2", .data = "/d"},
						   {.id = 5, .client = "tcp://e:2", .peer = "tcp://e:9", .data = "/e"}}};
	struct kv_membership membership = example(), file;
	(void)state;
	membership_from_config(&config, &file);
	assert_int_equal(file.index, 0);
	assert_int_equal(file.count, 2);
	assert_int_equal(file.members[1].id, 5);
	assert_string_equal(file.members[1].client, "tcp://e:2");
	membership_to_config(&membership, &config);
	assert_int_equal(config.n_members, 2);
	assert_int_equal(config.members[0].id, 1);
	assert_string_equal(config.members[0].peer, "tcp://a:1");
	assert_string_equal(config.members[0].data, "");
	assert_string_equal(config.members[1].peer, "tcp://e:1");
	assert_string_equal(config.members[1].client, "tcp://e:2");
	assert_string_equal(config.members[1].data, "/e");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_reply_without_members_changes_nothing),
		cmocka_unit_test(the_file_keeps_what_only_it_knows),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
