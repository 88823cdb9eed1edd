/* Tests the client's search for the leader: which members are asked, how often, and which answer is believed. */
#include "bridge/engine/members.c"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define PACE_MAX_MS 50u

static struct leader_search begin(void)
{
	struct leader_search search;
	leader_search_init(&search);
	return search;
}

static bool claim(struct leader_search *search, unsigned member, uint64_t term, uint64_t now_ms)
{
	struct kv_answer_body answer = {.answer = KV_ANSWER_OK, .term = term};
	return leader_search_take(search, member, &answer, now_ms);
}

static bool refuse(struct leader_search *search, unsigned member, uint64_t term, uint64_t now_ms)
{
	struct kv_answer_body answer = {.answer = KV_ANSWER_NOT_LEADER, .term = term};
	return leader_search_take(search, member, &answer, now_ms);
}

static void the_claim_of_the_highest_term_counts(void **state)
{
	(void)state;
	struct leader_search search = begin();
	assert_int_equal(search.leader, MEMBERS_NONE);
	assert_true(claim(&search, 0, 5, 100));
	assert_false(claim(&search, 1, 4, 100));
	assert_int_equal(search.leader, 0);
	assert_true(claim(&search, 2, 6, 100));
	assert_int_equal(search.leader, 2);
	assert_false(claim(&search, 2, 7, 100)); /* a re-election is not a change of leader */
	assert_int_equal(search.term, 7);
}

static void a_paused_leader_is_not_believed_until_nobody_else_led_for_a_second(void **state)
{
	(void)state;
	struct leader_search search = begin();
	assert_true(claim(&search, 0, 5, 10000));
	assert_false(refuse(&search, 1, 9, 10000)); /* the answer "not the leader" from a member other than the known leader is ignored */
	assert_int_equal(search.leader, 0);
	assert_false(refuse(&search, 0, 5, 10000));
	assert_int_equal(search.leader, MEMBERS_NONE);
	assert_false(claim(&search, 1, 4, 10999));
	assert_true(claim(&search, 1, 4, 11000)); /* after a second without a leader, a claim with a lower term is accepted */
	leader_search_deny(&search, 1, 12000);
	assert_true(claim(&search, 2, 4, 12000));
}

static void rounds_become_rarer_until_something_changes(void **state)
{
	(void)state;
	struct leader_search search = begin();
	unsigned rounds = 0;
	for (uint64_t now_ms = 1000; now_ms < 2000; now_ms++)
		rounds += leader_search_begin_round(&search, PACE_MAX_MS, now_ms) ? 1 : 0;
	assert_in_range(rounds, 1000 / PACE_MAX_MS, 1000 / PACE_MAX_MS + 4);
	assert_true(leader_search_due_ms(&search) > 2000);
	assert_true(claim(&search, 0, 1, 2000));
	leader_search_deny(&search, 0, 2000);
	assert_true(leader_search_due_ms(&search) <= 2000);
}

static void a_stopped_member_is_asked_rarely(void **state)
{
	(void)state;
	struct leader_search search = begin();
	unsigned asked = 0;
	for (uint64_t now_ms = 10000; now_ms < 13000; now_ms += 10) {
		if (!leader_search_may_ask(&search, 3, now_ms))
			continue;
		leader_search_note_question(&search, 3, true, now_ms);
		asked++;
	}
	assert_int_equal(asked, 3 + 2);
	assert_false(leader_search_may_ask(&search, 3, 13000));
	assert_true(leader_search_may_ask(&search, 2, 13000));
	leader_search_forget(&search, 3, 13000); /* simulates the end of the connection to member 3, as before a reconnect */
	assert_true(leader_search_may_ask(&search, 3, 13000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_claim_of_the_highest_term_counts),
		cmocka_unit_test(a_paused_leader_is_not_believed_until_nobody_else_led_for_a_second),
		cmocka_unit_test(rounds_become_rarer_until_something_changes),
		cmocka_unit_test(a_stopped_member_is_asked_rarely),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
