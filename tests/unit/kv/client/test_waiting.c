/* Tests which writes the engine holds back, and for how long. The test is the only member, and owns the clock. */
#include "kv/client/base/key_space.h"
#include "kv/client/engine/engine.h"
#include "kv/store/store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define STREAMS 100U
#define SENT_MAX 4096U
#define TIMEOUT_MS 1000U
#define CLUSTER 1U

static struct world {
	struct pool pool;
	struct engine *engine;
	struct client {
		struct stream *stream;
		unsigned n_done, n_failed;
		enum line_error error;
	} clients[STREAMS];
	struct sent {
		uint64_t id;
		unsigned client; /* the first byte of the key */
	} sent[SENT_MAX];	 /* the requests from `first` to `end` are unanswered */
	unsigned first, end;
	uint64_t now_ms;
	bool cannot_send;
} world;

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
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	(void)arg, (void)member;
	assert_int_equal(kv_frame_read(frame, size, KV_FRAME_REQUESTS, CLUSTER, &reader), KV_FRAME_OK);
	while (!world.cannot_send && kv_frame_next(&reader, &item)) {
		bool has_key = item.size > KV_COMMAND_HEADER_SIZE;
		assert_true(world.end < SENT_MAX);
		world.sent[world.end++] = (struct sent){item.id, has_key ? item.body[KV_COMMAND_HEADER_SIZE] : 0};
	}
	return world.cannot_send ? -1 : 0;
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct client *client = owner;
	*(answer->kind == ANSWER_PROBLEM ? &client->n_failed : &client->n_done) += 1;
	client->error = answer->problem->error;
}

static size_t get_room(const void *owner)
{
	(void)owner;
	return 1000000;
}

static void pass(uint64_t ms)
{
	world.now_ms += ms;
	engine_turn(world.engine, world.now_ms);
}

static unsigned in_flight(void)
{
	return world.end - world.first;
}

/* Answers the oldest request. The engine's next turn is left to the caller. */
static void reply(uint8_t answer, bool marks)
{
	struct kv_frame frame = {0};
	assert_true(in_flight() > 0);
	uint8_t *body = kv_frame_add(&frame, world.sent[world.first++].id, marks ? KV_REPLY_PACE : 0, KV_REPLY_BODY_SIZE(0));
	kv_reply_encode(body, &(struct kv_answer_body){.answer = answer, .status = KV_OK, .number = 1, .term = 1});
	kv_frame_finish(&frame, KV_FRAME_REPLIES, CLUSTER);
	engine_receive(world.engine, 0, frame.buf, frame.len, world.now_ms);
	kv_frame_free(&frame);
}

/* Submits `n` calls, or as many as the stream takes. */
static void submit(unsigned client, const struct request_call *call, unsigned n)
{
	for (struct stream *stream = world.clients[client].stream; n > 0 && stream_takes(stream); n--)
		assert_true(stream_submit(stream, call, &key_space_all, world.now_ms, world.now_ms));
	pass(0);
}

static void put(unsigned client, unsigned n)
{
	const uint8_t key = (uint8_t)client;
	submit(client, &(struct request_call){.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {&key, 1}}, n);
}

static int setup(void **state)
{
	const struct engine_options options = {.links = {.connect = on_connect, .disconnect = on_disconnect, .send = on_send},
					       .streams = {.answered = on_answered, .room = get_room},
					       .pool = &world.pool,
					       .cluster = CLUSTER,
					       .configured = &(struct kv_membership){.count = 1, .members = {{.id = 1}}},
					       .only_configured = true,
					       .timeout_ms = TIMEOUT_MS,
					       .silence_ms = 100 * TIMEOUT_MS};
	(void)state;
	world = (struct world){.now_ms = 10000};
	assert_int_equal(engine_new(&options, &world.engine), 0);
	for (unsigned k = 0; k < STREAMS; k++)
		world.clients[k].stream = stream_new(world.engine, &world.clients[k]);
	engine_link(world.engine, 0, ENGINE_LINK_UP, world.now_ms);
	for (put(STREAMS - 1, 1); in_flight() > 0; pass(0)) /* "who leads?", the registration, and the put */
		reply(KV_ANSWER_OK, false);
	assert_int_equal(world.clients[STREAMS - 1].n_done, 1);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	for (unsigned k = 0; k < STREAMS; k++)
		stream_free(world.clients[k].stream);
	engine_free(world.engine);
	assert_int_equal(world.pool.used_bytes, 0);
	pool_fini(&world.pool);
	return 0;
}

/* The client sends `n` writes in a pipeline. The member applies them, and marks one in `every`. */
static void run_pipeline(unsigned client, unsigned n, unsigned every)
{
	unsigned n_done = world.clients[client].n_done + n;
	put(client, n);
	for (unsigned k = 1; world.clients[client].n_done < n_done; k++) {
		reply(KV_ANSWER_OK, k % every == 0);
		pass(0);
	}
}

static void paced_connections_wait_only_for_their_own_writes(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 50; k++)
		run_pipeline(k, 12, 1);
	for (unsigned k = 0; k < 50; k++)
		put(k, 2);
	assert_int_equal(in_flight(), 50);
	pass(TIMEOUT_MS + 8);
	pass(8);
	for (unsigned k = 0; k < 50; k++)
		assert_int_equal(world.clients[k].n_failed, 2);
}

static void one_mark_in_sixteen_writes_keeps_a_pipeline(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 30; k++)
		run_pipeline(0, 16, 16);
	put(0, 100);
	assert_in_range(in_flight(), 14, 32);
}

static void a_marked_refusal_lets_other_connections_pass(void **state)
{
	(void)state;
	put(0, 10);
	put(1, 1);
	put(2, 2);
	for (unsigned k = 0; k < 13; k++)
		reply(KV_ANSWER_BUSY, k < 11);
	pass(0);
	assert_int_equal(in_flight(), 4);
	for (unsigned k = 0; k < 4; k++)
		assert_int_equal(world.sent[world.first + k].client, ((const unsigned[]){2, 2, 0, 1})[k]);
	for (; in_flight() > 0; pass(0))
		reply(KV_ANSWER_OK, false);
	assert_int_equal(world.clients[0].n_done, 10);
}

/* The writes in flight have a long timeout, and are not answered. */
static void a_write_waits_for_room_for_one_timeout(void **state)
{
	const struct kv_step step = {.operation = KV_STEP_DELETE, .flags = KV_STEP_VALUE, .key = (const uint8_t *)"k", .key_size = 1};
	struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = &step, .n_steps = 1};
	(void)state;
	submit(0, &call, 16);
	call.timeout_ms = 100;
	submit(1, &call, 1);
	pass(99);
	assert_int_equal(world.clients[1].n_failed, 0);
	pass(9);
	pass(0);
	assert_int_equal(world.clients[1].n_failed, 1);
	assert_int_equal(world.clients[1].error, LINE_E_BUSY);
	assert_int_equal(in_flight(), 16);
}

static void a_frame_that_cannot_be_sent_leaves_no_doubt(void **state)
{
	(void)state;
	world.cannot_send = true;
	put(0, 1);
	pass(TIMEOUT_MS + 8);
	assert_int_equal(world.clients[0].error, LINE_E_NO_QUORUM);
	put(1, 2);
	submit(2, &(struct request_call){.kind = REQUEST_READ, .type = KV_REQUEST_GET, .key = {(const uint8_t *)"k", 1}}, 2);
	pass(2);
	world.cannot_send = false;
	pass(engine_due_ms(world.engine, world.now_ms) - world.now_ms);
	assert_int_equal(in_flight(), 4);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(paced_connections_wait_only_for_their_own_writes), TEST(one_mark_in_sixteen_writes_keeps_a_pipeline),
		TEST(a_marked_refusal_lets_other_connections_pass),	TEST(a_write_waits_for_room_for_one_timeout),
		TEST(a_frame_that_cannot_be_sent_leaves_no_doubt),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
