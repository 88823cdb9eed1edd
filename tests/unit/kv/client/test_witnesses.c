/* Tests how long reads take that the bridge confirms itself. The test plays the members and owns the clock. The simulator tests safety. */
#include "kv/client/base/key_space.h"
#include "kv/client/engine/engine.h"
#include "kv/client/engine/request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define MEMBERS_MAX 5U
#define LEADER 0U
#define CLUSTER 1U
#define IDENTITY 7U
#define TRIP_MS UINT64_C(10)
/* This is the latency of a read whose witness does not respond. The leader's reply takes one round trip, and the bridge then waits two
 * round trips plus 5 ms for the witness. Repeating the read with ReadIndex takes two more. */
#define FALLBACK_MS ((5 * TRIP_MS) + 5)
#define STREAMS 40U
#define LARGE 1000000U

struct reply {
	TAILQ_ENTRY(reply) entry;
	uint64_t at_ms;
	unsigned member;
	struct kv_frame frame;
};

static struct world {
	struct pool pool;
	struct engine *engine;
	struct stream *streams[STREAMS];
	struct kv_membership membership;
	struct member {
		uint64_t trip_ms, incarnation;
		bool hangs, is_old;
		unsigned n_requests, n_queries;
	} members[MEMBERS_MAX];
	TAILQ_HEAD(, reply) replies;
	uint64_t now_ms, term;
	uint32_t value_size;
	unsigned n_values, n_to_reject;
	uint64_t n_executed, last_revision; /* The revision of a value is the number of reads that were executed until then. */
} world;

static const uint8_t value[LARGE];

/* The members ------------------------------------------------------------------------------------------ */

static void reply_after(uint64_t delay_ms, unsigned member, uint64_t id, struct kv_answer_body answer)
{
	struct reply *reply = calloc(1, sizeof *reply);
	assert_non_null(reply);
	*reply = (struct reply){.at_ms = world.now_ms + delay_ms, .member = member};
	answer.term = world.term;
	kv_reply_encode(kv_frame_add(&reply->frame, id, 0, KV_REPLY_BODY_SIZE(answer.size)), &answer);
	kv_frame_finish(&reply->frame, KV_FRAME_REPLIES, CLUSTER);
	TAILQ_INSERT_TAIL(&world.replies, reply, entry);
}

static bool has_current_premise(struct kv_frame_reader reader)
{
	struct kv_frame_item item;
	while (kv_frame_next(&reader, &item))
		if (item.type == KV_REQUEST_WITNESSED)
			return get_le64(item.body + sizeof(uint64_t)) == world.term;
	return false;
}

static void serve(unsigned k, const struct kv_frame_item *item, bool is_witnessed)
{
	const struct member *member = &world.members[k];
	uint8_t data[4096] = {IDENTITY};
	struct kv_answer_body answer = {.data = data};
	uint64_t delay_ms = member->trip_ms;
	if (item->type == KV_REQUEST_LEADER) {
		data[KV_LEADER_AT_KNOWN_LEVEL] = RAFT_LEVEL_MAX;
		data[KV_LEADER_AT_WITNESS] = 1;
		answer.answer = k == LEADER ? KV_ANSWER_OK : KV_ANSWER_NOT_LEADER;
		answer.size = member->is_old ? KV_LEADER_AT_WITNESS : KV_LEADER_DATA_SIZE;
	} else if (item->type == KV_REQUEST_MEMBERS) {
		kv_membership_encode(data, &world.membership);
		answer.size = (uint32_t)kv_membership_size(&world.membership);
	} else if (item->type == KV_REQUEST_TERM) {
		put_le64(data + KV_TERM_AT_ID, k + 1);
		put_le64(data + KV_TERM_AT_INCARNATION, member->incarnation);
		answer.number = world.term;
		answer.size = KV_TERM_DATA_SIZE;
	} else if (item->type == KV_REQUEST_GET && world.n_to_reject > 0) {
		world.n_to_reject--;
		answer.answer = KV_ANSWER_BUSY;
	} else if (item->type == KV_REQUEST_GET) {
		answer = (struct kv_answer_body){.number = ++world.n_executed, .data = value, .size = world.value_size};
		delay_ms += is_witnessed || (item->body[0] & KV_GET_STALE) != 0 ? 0 : member->trip_ms;
	} else {
		return;
	}
	reply_after(delay_ms, k, item->id, answer);
}

static int on_send(void *arg, unsigned k, const uint8_t *frame, size_t size)
{
	struct member *member = &world.members[k];
	struct kv_frame_reader first;
	struct kv_frame_item item;
	(void)arg;
	assert_int_equal(kv_frame_read(frame, size, KV_FRAME_REQUESTS, CLUSTER, &first), KV_FRAME_OK);
	for (struct kv_frame_reader reader = first; kv_frame_next(&reader, &item);) {
		assert_false(member->is_old && (item.type == KV_REQUEST_TERM || item.type == KV_REQUEST_WITNESSED));
		member->n_requests++;
		member->n_queries += item.type == KV_REQUEST_TERM;
		if (!member->hangs)
			serve(k, &item, has_current_premise(first));
	}
	return 0;
}

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	(void)arg, (void)member, (void)id, (void)endpoint;
	return 0;
}

static void on_disconnect(void *arg, unsigned member)
{
	(void)arg, (void)member;
}

/* The bridge ------------------------------------------------------------------------------------------- */

static void on_answered(void *owner, const struct answer *answer)
{
	(void)owner;
	assert_int_equal(answer->kind, ANSWER_VALUE);
	world.n_values++;
	world.last_revision = answer->number;
}

static size_t get_capacity(const void *owner)
{
	(void)owner;
	return 2 * (size_t)LARGE;
}

/* Delivers the replies that are due until `until_ms`, or only frees them. */
static void take_replies(uint64_t until_ms, bool delivers)
{
	struct reply *next;
	for (struct reply *reply = TAILQ_FIRST(&world.replies); reply != NULL; reply = next) {
		next = TAILQ_NEXT(reply, entry);
		if (reply->at_ms > until_ms)
			continue;
		TAILQ_REMOVE(&world.replies, reply, entry);
		if (delivers)
			engine_receive(world.engine, reply->member, reply->frame.buf, reply->frame.len, world.now_ms);
		kv_frame_free(&reply->frame);
		free(reply);
	}
}

static void pass(uint64_t ms)
{
	for (; ms > 0; ms--) {
		take_replies(++world.now_ms, true);
		engine_tick(world.engine, world.now_ms);
	}
}

static void submit(unsigned stream, enum request_kind kind)
{
	const struct request_call call = {.kind = kind, .type = KV_REQUEST_GET, .key = {(const uint8_t *)"k", 1}};
	assert_true(stream_submit(world.streams[stream], &call, &key_space_all, world.now_ms, world.now_ms));
	engine_tick(world.engine, world.now_ms);
}

static uint64_t await_values(unsigned n)
{
	const uint64_t began_ms = world.now_ms;
	for (n += world.n_values; world.n_values < n;)
		pass(1);
	return world.now_ms - began_ms;
}

static uint64_t time_get(void)
{
	submit(0, REQUEST_READ);
	return await_values(1);
}

/* Sends one read after the other, and returns how many took longer than the leader's round trip. None may take longer than `limit_ms`. */
static unsigned count_slow_gets(unsigned n, uint64_t limit_ms)
{
	unsigned n_slow = 0;
	for (; n > 0; n--) {
		const uint64_t ms = time_get();
		assert_in_range(ms, 1, limit_ms);
		n_slow += ms > world.members[LEADER].trip_ms;
	}
	return n_slow;
}

static void start(unsigned n_members, uint64_t trip_ms, uint32_t old_members)
{
	world = (struct world){.now_ms = 10000, .term = 1, .membership = {.index = 1, .committed = true, .count = n_members}};
	TAILQ_INIT(&world.replies);
	for (unsigned k = 0; k < n_members; k++) {
		world.members[k] = (struct member){.trip_ms = trip_ms, .incarnation = 100 + k, .is_old = (old_members >> k & 1) != 0};
		world.membership.members[k] =
			(struct kv_member){.id = k + 1, .incarnation = 100 + k, .role = KV_MEMBER_VOTER, .peer = "p", .client = "c"};
	}
	const struct engine_options options = {.links = {.connect = on_connect, .disconnect = on_disconnect, .send = on_send},
					       .streams = {.answered = on_answered, .capacity = get_capacity},
					       .pool = &world.pool,
					       .cluster = CLUSTER,
					       .configured = &world.membership,
					       .timeout_ms = 5000,
					       .silence_ms = 1250};
	assert_int_equal(engine_new(&options, &world.engine), 0);
	for (unsigned k = 0; k < STREAMS; k++)
		world.streams[k] = stream_new(world.engine, NULL);
	for (unsigned k = 0; k < n_members; k++)
		engine_link(world.engine, k, ENGINE_LINK_UP, world.now_ms);
	pass(1000);
	assert_int_equal(time_get(), 2 * trip_ms); /* The first read uses ReadIndex, and its survey finds the witnesses. */
}

static void stop(void)
{
	take_replies(UINT64_MAX, false);
	for (unsigned k = 0; k < STREAMS; k++)
		stream_free(world.streams[k]);
	engine_free(world.engine);
	assert_int_equal(world.pool.used_bytes, 0);
	pool_fini(&world.pool);
}

/* The tests -------------------------------------------------------------------------------------------- */

static void a_read_takes_one_round_trip_and_asks_only_a_quorum(void **state)
{
	(void)state;
	for (unsigned n = 2; n <= MEMBERS_MAX; n++) {
		start(n, TRIP_MS, 0);
		assert_int_equal(count_slow_gets(50, TRIP_MS), 0);
		unsigned n_queries = 0;
		for (unsigned k = 0; k < n; k++)
			n_queries += world.members[k].n_queries;
		assert_int_equal(n_queries, (n - 1) + (50 * (n / 2)));
		assert_int_equal(engine_get_stats(world.engine).counters.witnessed_reads, 50);
		stop();
	}
}

static void distant_witnesses_are_found_too(void **state)
{
	(void)state;
	start(3, 300, 0);
	assert_int_equal(count_slow_gets(20, 300), 0);
	stop();
}

static void hang(struct member *member)
{
	member->hangs = true;
}

static void slow_down(struct member *member)
{
	member->trip_ms = 30 * TRIP_MS;
}

static void wipe(struct member *member)
{
	member->incarnation++;
}

static void a_failed_witness_delays_one_read(void **state)
{
	static void (*const faults[])(struct member *) = {hang, slow_down, wipe};
	(void)state;
	for (unsigned n = 3; n <= MEMBERS_MAX; n += 2) {
		for (unsigned k = 0; k < sizeof faults / sizeof *faults; k++) {
			start(n, TRIP_MS, 0);
			assert_int_equal(count_slow_gets(50, TRIP_MS), 0);
			faults[k](&world.members[1]);
			assert_int_equal(count_slow_gets(1000, FALLBACK_MS), 1);
			assert_int_equal(engine_get_stats(world.engine).counters.unconfirmed_reads, 1);
			stop();
		}
	}
}

static void a_witness_whose_connection_closes_is_replaced(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	hang(&world.members[1]);
	engine_link(world.engine, 1, ENGINE_LINK_DOWN, world.now_ms);
	assert_int_equal(count_slow_gets(100, 2 * TRIP_MS), 1);
	stop();
}

static void without_a_quorum_of_witnesses_the_leader_confirms(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	hang(&world.members[1]);
	hang(&world.members[2]);
	assert_in_range(time_get(), 1, FALLBACK_MS);
	assert_int_equal(count_slow_gets(1000, 2 * TRIP_MS), 1000);
	assert_in_range(world.members[1].n_requests, 1, 40); /* in 20 seconds */
	world.members[2].hangs = false;
	assert_in_range(count_slow_gets(200, 2 * TRIP_MS), 1, 60); /* It is pinged once a second. */
	assert_int_equal(time_get(), TRIP_MS);
	stop();
}

static void the_premise_follows_a_leader_into_its_next_term(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	pass(1000);
	world.term++;
	assert_in_range(count_slow_gets(100, FALLBACK_MS), 1, 2);
	stop();
}

static void a_reload_with_other_members_keeps_the_witnesses(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	struct kv_membership configured = world.membership;
	configured.count--;
	engine_configure(world.engine, &configured);
	assert_int_equal(count_slow_gets(100, TRIP_MS), 0);
	stop();
}

static void a_survey_that_has_waited_for_a_hang_does_not_lengthen_the_next_wait(void **state)
{
	(void)state;
	start(2, TRIP_MS, 0);
	pass(1000);
	world.members[1].trip_ms = 4000;
	assert_in_range(time_get(), 1, FALLBACK_MS);
	pass(5000);
	hang(&world.members[1]);
	assert_in_range(time_get(), 1, 200);
	stop();
}

static void members_of_1_1_are_not_asked(void **state)
{
	(void)state;
	start(3, TRIP_MS, 1U << 1);
	assert_int_equal(count_slow_gets(200, TRIP_MS), 0);
	stop();
	start(3, TRIP_MS, 1U << LEADER);
	assert_int_equal(count_slow_gets(200, 2 * TRIP_MS), 200);
	assert_int_equal(world.members[1].n_queries + world.members[2].n_queries, 0);
	stop();
}

static void a_stale_read_does_not_wait_for_witnesses(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	world.members[LEADER].trip_ms = 1;
	submit(0, REQUEST_READ);
	submit(1, REQUEST_STALE);
	assert_int_equal(await_values(1), 1);
	assert_int_equal(await_values(1), TRIP_MS - 1);
	stop();
}

/* The first read is rejected, and is resent without a premise while the reply to the second one is held. */
static void a_resent_read_does_not_overtake_a_held_reply(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	world.members[LEADER].trip_ms = 1;
	world.n_to_reject = 1;
	submit(0, REQUEST_READ);
	submit(0, REQUEST_READ);
	engine_link(world.engine, 1, ENGINE_LINK_DOWN, world.now_ms);
	(void)await_values(2);
	assert_int_equal(world.last_revision, world.n_executed);
	stop();
}

static void held_replies_are_counted_and_limited(void **state)
{
	(void)state;
	start(3, TRIP_MS, 0);
	const size_t before = memory_used();
	world.members[LEADER].trip_ms = 1;
	world.value_size = LARGE;
	for (unsigned k = 0; k < STREAMS; k++)
		submit(k, REQUEST_READ);
	pass(1);
	const uint64_t held_bytes = engine_get_stats(world.engine).queues.held_bytes;
	assert_in_range(held_bytes, HELD_REPLIES_BYTES_MAX - (2 * LARGE), HELD_REPLIES_BYTES_MAX);
	assert_in_range(memory_used() - before, held_bytes, 3 * held_bytes);
	(void)await_values(STREAMS);
	assert_in_range(memory_used(), 0, before + LARGE);
	stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_read_takes_one_round_trip_and_asks_only_a_quorum),
		cmocka_unit_test(distant_witnesses_are_found_too),
		cmocka_unit_test(a_failed_witness_delays_one_read),
		cmocka_unit_test(a_witness_whose_connection_closes_is_replaced),
		cmocka_unit_test(without_a_quorum_of_witnesses_the_leader_confirms),
		cmocka_unit_test(the_premise_follows_a_leader_into_its_next_term),
		cmocka_unit_test(a_reload_with_other_members_keeps_the_witnesses),
		cmocka_unit_test(a_survey_that_has_waited_for_a_hang_does_not_lengthen_the_next_wait),
		cmocka_unit_test(members_of_1_1_are_not_asked),
		cmocka_unit_test(a_stale_read_does_not_wait_for_witnesses),
		cmocka_unit_test(a_resent_read_does_not_overtake_a_held_reply),
		cmocka_unit_test(held_replies_are_counted_and_limited),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
