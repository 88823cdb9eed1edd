/* Tests the client's search for the leader: which members are asked, how often, and which answer is believed. */
#include "kv/client/engine/members.c"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MEMBERS 4u

static unsigned n_sent[MEMBERS];

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	(void)arg, (void)member, (void)id, (void)endpoint;
	return 0;
}

static void on_disconnect(void *arg, unsigned member)
{
	(void)arg, (void)member;
}

static int on_send(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	(void)arg, (void)frame, (void)size;
	n_sent[member]++;
	return 0;
}

static int setup(void **state)
{
	struct kv_membership configured = {.count = MEMBERS};
	const struct engine_options options = {.links = {.connect = on_connect, .disconnect = on_disconnect, .send = on_send},
					       .configured = &configured,
					       .only_configured = true,
					       .silence_ms = 1000000};
	struct engine *engine;
	for (unsigned k = 0; k < MEMBERS; k++)
		configured.members[k].id = k + 1;
	assert_int_equal(engine_new(&options, &engine), 0);
	for (unsigned k = 0; k < MEMBERS; k++)
		engine_link(engine, k, ENGINE_LINK_UP, 1);
	engine_want_leader(engine, 0);
	memset(n_sent, 0, sizeof n_sent);
	*state = engine;
	return 0;
}

static int teardown(void **state)
{
	engine_free(*state);
	return 0;
}

/* The member answers "who leads?". Returns true if the engine has found a leader by that, and so sends its requests again. */
static bool tell(struct engine *engine, unsigned member, uint8_t answer, uint64_t term, uint64_t now_ms)
{
	engine->members.changes.leader_found = false;
	engine->now_ms = now_ms;
	members_reply(engine, member, ID_LEADER, &(struct kv_answer_body){.answer = answer, .term = term});
	return engine->members.changes.leader_found;
}

static bool claim(struct engine *engine, unsigned member, uint64_t term, uint64_t now_ms)
{
	return tell(engine, member, KV_ANSWER_OK, term, now_ms);
}

static bool refuse(struct engine *engine, unsigned member, uint64_t term, uint64_t now_ms)
{
	return tell(engine, member, KV_ANSWER_NOT_LEADER, term, now_ms);
}

static void the_claim_of_the_highest_term_counts(void **state)
{
	struct engine *engine = *state;
	assert_int_equal(engine->members.leader, MEMBERS_NONE);
	assert_true(claim(engine, 0, 5, 100));
	assert_false(claim(engine, 1, 4, 100));
	assert_int_equal(engine->members.leader, 0);
	assert_true(claim(engine, 2, 6, 100));
	assert_int_equal(engine->members.leader, 2);
	assert_false(claim(engine, 2, 7, 100)); /* a re-election is not a change of leader */
	assert_int_equal(engine->members.term, 7);
}

static void a_paused_leader_is_not_believed_until_no_other_member_led_for_a_second(void **state)
{
	struct engine *engine = *state;
	assert_true(claim(engine, 0, 5, 10000));
	assert_false(refuse(engine, 1, 9, 10000)); /* the reply "not the leader" from a member other than the known leader is ignored */
	assert_int_equal(engine->members.leader, 0);
	assert_false(refuse(engine, 0, 5, 10000));
	assert_int_equal(engine->members.leader, MEMBERS_NONE);
	assert_false(claim(engine, 1, 4, 10999));
	assert_true(claim(engine, 1, 4, 11000)); /* after a second without a leader, a claim with a lower term is accepted */
	assert_false(refuse(engine, 1, 4, 12000));
	assert_true(claim(engine, 2, 4, 12000));
}

/* Returns how often member 0 is asked for the leader during this time. It knows none. */
static unsigned count_polls(struct engine *engine, uint64_t from_ms, uint64_t to_ms)
{
	unsigned before = n_sent[0];
	for (uint64_t now_ms = from_ms; now_ms < to_ms; now_ms++) {
		engine_tick(engine, now_ms);
		assert_false(refuse(engine, 0, 1, now_ms));
	}
	return n_sent[0] - before;
}

static void polls_become_rarer_until_something_changes(void **state)
{
	struct engine *engine = *state;
	assert_in_range(count_polls(engine, 1600, 2000), 400 / POLL_MS_MAX, 400 / POLL_MS_MAX + 4);
	assert_true(engine_due_ms(engine, 2000) > 2000);
	assert_true(claim(engine, 0, 1, 2000));
	assert_false(refuse(engine, 0, 1, 2000));
	assert_true(engine_due_ms(engine, 2000) <= 2000);
}

static void polls_slow_down_in_a_long_outage_but_not_in_the_next_one(void **state)
{
	struct engine *engine = *state;
	assert_in_range(count_polls(engine, 1000, 4000), 25, 35);
	assert_int_equal(count_polls(engine, 4000, 9000), 5000 / POLL_OUTAGE_MS_MAX);
	assert_true(claim(engine, 0, 1, 9000));
	engine_tick(engine, 9000);
	assert_false(refuse(engine, 0, 1, 10000));
	assert_in_range(count_polls(engine, 10000, 10400), 400 / POLL_MS_MAX, 400 / POLL_MS_MAX + 4);
}

/* The bridge has missed a change of the leader, and the new one hangs. Its followers name it until their election timeout. */
static void polls_stay_frequent_while_followers_wait_for_a_hung_leader(void **state)
{
	struct engine *engine = *state;
	const struct kv_answer_body names_leader = {.answer = KV_ANSWER_NOT_LEADER, .number = 4, .term = 6};
	engine->options.silence_ms = 1250;
	(void)count_polls(engine, 1000, 2100);
	members_reply(engine, 1, ID_LEADER, &names_leader);
	assert_in_range(count_polls(engine, 2100, 2500), 400 / POLL_MS_MAX, 400 / POLL_MS_MAX + 4);
	(void)count_polls(engine, 2500, 9000);
	members_reply(engine, 1, ID_LEADER, &names_leader); /* This leader works, but the bridge cannot reach it. */
	assert_int_equal(count_polls(engine, 9000, 10000), 1000 / POLL_OUTAGE_MS_MAX);
}

static void a_new_connection_in_a_long_outage_causes_only_one_more_poll(void **state)
{
	struct engine *engine = *state;
	(void)count_polls(engine, 1000, 4000);
	engine_link(engine, 1, ENGINE_LINK_DOWN, 4000);
	engine_link(engine, 1, ENGINE_LINK_UP, 4000);
	assert_int_equal(count_polls(engine, 4000, 4001), 1);
	assert_int_equal(count_polls(engine, 4001, 4000 + POLL_OUTAGE_MS_MAX), 0);
}

static void a_stopped_member_is_asked_rarely(void **state)
{
	struct engine *engine = *state;
	for (uint64_t now_ms = 10000; now_ms <= 13000; now_ms += 10)
		engine_tick(engine, now_ms);
	assert_int_equal(n_sent[3], 3 + 2);
	engine_link(engine, 3, ENGINE_LINK_DOWN, 13000);
	engine_link(engine, 3, ENGINE_LINK_UP, 13000);
	engine_tick(engine, 13000);
	assert_int_equal(n_sent[3], 3 + 2 + 1);
	assert_int_equal(n_sent[2], 3 + 2);
}

static void on_connect_now(void *arg, unsigned member)
{
	*(unsigned *)arg |= 1U << member;
}

static void only_a_new_leader_is_reconnected_at_once(void **state)
{
	struct engine *engine = *state;
	unsigned hurried = 0;
	engine->options.links.connect_now = on_connect_now;
	engine->options.links.arg = &hurried;
	assert_true(claim(engine, 2, 5, 100));
	engine_link(engine, 2, ENGINE_LINK_DOWN, 100);
	members_reply(engine, 0, ID_LEADER, &(struct kv_answer_body){.answer = KV_ANSWER_NOT_LEADER, .number = 3, .term = 5});
	members_reply(engine, 0, ID_LEADER, &(struct kv_answer_body){.answer = KV_ANSWER_NOT_LEADER, .number = 2, .term = 6});
	assert_int_equal(hurried, 0);
	members_reply(engine, 0, ID_LEADER, &(struct kv_answer_body){.answer = KV_ANSWER_NOT_LEADER, .number = 3, .term = 7});
	assert_int_equal(hurried, 1U << 2);
}

/* A member's control connection can carry queries long before its other connection is up. */
static void a_member_is_asked_as_soon_as_its_link_is_up(void **state)
{
	struct engine *engine = *state;
	engine_link(engine, 3, ENGINE_LINK_DOWN, 10000);
	for (uint64_t now_ms = 10000; now_ms < 10200; now_ms++)
		engine_tick(engine, now_ms);
	assert_int_equal(n_sent[3], UNANSWERED_MAX);
	engine_link(engine, 3, ENGINE_LINK_UP, 10200);
	engine_tick(engine, 10200);
	assert_int_equal(n_sent[3], UNANSWERED_MAX + 1);
}

static void an_ignored_reply_still_counts_as_a_reply(void **state)
{
	struct engine *engine = *state;
	engine_want_leader(engine, 1);
	engine_link(engine, 3, ENGINE_LINK_DOWN, 10000);
	for (uint64_t now_ms = 10000; now_ms < 10500; now_ms++) {
		engine_tick(engine, now_ms);
		for (unsigned k = 0; k < MEMBERS; k++)
			assert_false(refuse(engine, k, 1, now_ms));
	}
	assert_int_equal(n_sent[0], n_sent[1]);
	assert_int_equal(n_sent[3], n_sent[1]);
}

static void a_half_connected_member_can_name_the_new_leader(void **state)
{
	struct engine *engine = *state;
	unsigned hurried = 0;
	engine->options.links.connect_now = on_connect_now;
	engine->options.links.arg = &hurried;
	for (unsigned k = 0; k < MEMBERS; k++)
		engine_link(engine, k, ENGINE_LINK_DOWN, 100);
	assert_false(claim(engine, 1, 5, 100));
	members_reply(engine, 0, ID_LEADER, &(struct kv_answer_body){.answer = KV_ANSWER_NOT_LEADER, .number = 3, .term = 6});
	assert_int_equal(hurried, 1U << 1 | 1U << 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_claim_of_the_highest_term_counts, setup, teardown),
		cmocka_unit_test_setup_teardown(a_paused_leader_is_not_believed_until_no_other_member_led_for_a_second, setup, teardown),
		cmocka_unit_test_setup_teardown(polls_become_rarer_until_something_changes, setup, teardown),
		cmocka_unit_test_setup_teardown(polls_slow_down_in_a_long_outage_but_not_in_the_next_one, setup, teardown),
		cmocka_unit_test_setup_teardown(polls_stay_frequent_while_followers_wait_for_a_hung_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(a_new_connection_in_a_long_outage_causes_only_one_more_poll, setup, teardown),
		cmocka_unit_test_setup_teardown(a_stopped_member_is_asked_rarely, setup, teardown),
		cmocka_unit_test_setup_teardown(only_a_new_leader_is_reconnected_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(a_member_is_asked_as_soon_as_its_link_is_up, setup, teardown),
		cmocka_unit_test_setup_teardown(an_ignored_reply_still_counts_as_a_reply, setup, teardown),
		cmocka_unit_test_setup_teardown(a_half_connected_member_can_name_the_new_leader, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
