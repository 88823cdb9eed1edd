/* Tests which requests the engine holds back, for how long, and when it sends them again. The test is the only member, and owns the clock.
 */
#include "kv/client/base/key_space.h"
#include "kv/client/engine/engine.h"
#include "kv/client/engine/request.h"
#include "kv/format/operation_numbers.h"
#include "kv/store/store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define STREAMS 100U
#define SENT_MAX 4096U
#define TIMEOUT_MS 1000U
#define CLUSTER 1U
#define LARGE 1000000U
#define PATIENT_MS 60000U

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
		uint32_t size;
		bool control;
	} sent[SENT_MAX]; /* the requests from `first` to `end` are unanswered */
	unsigned first, end;
	uint64_t probe;	      /* the id of the last probe, which is not in `sent` */
	uint64_t reply_limit; /* the last KV_REQUEST_REPLY_LIMIT */
	uint64_t now_ms;
	bool cannot_send;
} world;

static const uint8_t large[LARGE];

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	(void)arg, (void)member, (void)id, (void)endpoint;
	return 0;
}

static void on_disconnect(void *arg, unsigned member)
{
	(void)arg, (void)member;
}

static int send_frame(const uint8_t *frame, size_t size, bool control)
{
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	assert_int_equal(kv_frame_read(frame, size, KV_FRAME_REQUESTS, CLUSTER, &reader), KV_FRAME_OK);
	while (!world.cannot_send && kv_frame_next(&reader, &item)) {
		size_t key_at = item.type == KV_REQUEST_GET ? KV_GET_BODY_SIZE(0) : KV_COMMAND_HEADER_SIZE;
		assert_true(world.end < SENT_MAX);
		if (item.type == KV_REQUEST_REPLY_LIMIT)
			world.reply_limit = get_le64(item.body);
		else if (request_id_type(item.id) == ID_PROBE)
			world.probe = item.id;
		else
			world.sent[world.end++] = (struct sent){item.id, item.size > key_at ? item.body[key_at] : 0, item.size, control};
	}
	return world.cannot_send ? -1 : 0;
}

static int on_send(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	(void)arg, (void)member;
	return send_frame(frame, size, false);
}

static int on_send_control(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	(void)arg, (void)member;
	return send_frame(frame, size, true);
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
	return 2 * (size_t)LARGE;
}

static void pass(uint64_t ms)
{
	world.now_ms += ms;
	engine_tick(world.engine, world.now_ms);
}

static unsigned in_flight(void)
{
	return world.end - world.first;
}

static void receive(uint64_t id, struct kv_answer_body answer)
{
	struct kv_frame frame = {0};
	answer.term = 1;
	kv_reply_encode(kv_frame_add(&frame, id, answer.pace ? KV_REPLY_PACE : 0, KV_REPLY_BODY_SIZE(answer.size)), &answer);
	kv_frame_finish(&frame, KV_FRAME_REPLIES, CLUSTER);
	engine_receive(world.engine, 0, frame.buf, frame.len, world.now_ms);
	kv_frame_free(&frame);
}

/* Answers the oldest request. The engine's next tick is left to the caller. */
static void reply_with(struct kv_answer_body answer)
{
	assert_true(in_flight() > 0);
	receive(world.sent[world.first++].id, answer);
}

static void reply(uint8_t answer, bool marks)
{
	reply_with((struct kv_answer_body){.answer = answer, .status = KV_OK, .number = 1, .pace = marks});
}

static void reply_large(void)
{
	reply_with((struct kv_answer_body){.number = 1, .data = large, .size = LARGE});
}

static const struct sent *oldest(void)
{
	assert_true(in_flight() > 0);
	return &world.sent[world.first];
}

/* Submits `n` calls, or as many as the stream takes. */
static void submit(unsigned client, const struct request_call *call, unsigned n)
{
	for (struct stream *stream = world.clients[client].stream; n > 0 && stream_accepts(stream); n--)
		assert_true(stream_submit(stream, call, &key_space_all, world.now_ms, world.now_ms));
	pass(0);
}

static void put(unsigned client, unsigned n)
{
	const uint8_t key = (uint8_t)client;
	submit(client, &(struct request_call){.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {&key, 1}}, n);
}

static void put_large(unsigned client)
{
	const uint8_t key = (uint8_t)client;
	submit(client, &(struct request_call){.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {&key, 1}, .value = {large, LARGE}}, 1);
}

static void get(unsigned client)
{
	const uint8_t key = (uint8_t)client;
	submit(client, &(struct request_call){.kind = REQUEST_READ, .type = KV_REQUEST_GET, .key = {&key, 1}}, 1);
}

static int start(uint32_t timeout_ms)
{
	const struct engine_options options = {
		.links = {.connect = on_connect, .disconnect = on_disconnect, .send = on_send, .send_control = on_send_control},
		.streams = {.answered = on_answered, .capacity = get_room},
		.pool = &world.pool,
		.cluster = CLUSTER,
		.configured = &(struct kv_membership){.count = 1, .members = {{.id = 1}}},
		.only_configured = true,
		.timeout_ms = timeout_ms,
		.silence_ms = 100 * PATIENT_MS};
	world = (struct world){.now_ms = 10000};
	assert_int_equal(engine_new(&options, &world.engine), 0);
	for (unsigned k = 0; k < STREAMS; k++)
		world.clients[k].stream = stream_new(world.engine, &world.clients[k]);
	engine_link(world.engine, 0, ENGINE_LINK_UP, world.now_ms);
	put(STREAMS - 1, 1);
	assert_true(oldest()->control); /* "who leads?" */
	reply_with((struct kv_answer_body){.status = KV_LEADER_ORDERS_READS | KV_LEADER_LIMITS_REPLIES});
	for (pass(0); in_flight() > 0; pass(0)) /* answers the session's registration, and then the put */
		reply(KV_ANSWER_OK, false);
	assert_int_equal(world.clients[STREAMS - 1].n_done, 1);
	return 0;
}

static int setup(void **state)
{
	(void)state;
	return start(TIMEOUT_MS);
}

static int setup_patient(void **state)
{
	(void)state;
	return start(PATIENT_MS);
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

static void throttled_connections_wait_only_for_their_own_writes(void **state)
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

static void one_backpressure_flag_in_sixteen_writes_keeps_a_pipeline(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 30; k++)
		run_pipeline(0, 16, 16);
	put(0, 100);
	assert_in_range(in_flight(), 14, 32);
}

static void a_flagged_rejection_lets_other_connections_pass(void **state)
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
static void a_write_waits_for_capacity_for_one_timeout(void **state)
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

static void throttled_writes_time_out_from_their_arrival(void **state)
{
	const struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {(const uint8_t *)"k", 1}};
	struct client *client = &world.clients[0];
	(void)state;
	run_pipeline(0, 12, 1);
	uint64_t arrived_ms = world.now_ms;
	for (unsigned left = 20; client->n_done + client->n_failed < 12 + 20; pass(TIMEOUT_MS / 2)) {
		if (in_flight() > 0)
			reply(KV_ANSWER_OK, true);
		for (pass(0); left > 0 && stream_accepts(client->stream); left--)
			assert_true(stream_submit(client->stream, &call, &key_space_all, arrived_ms, world.now_ms));
		assert_true(world.now_ms <= arrived_ms + (UINT64_C(2) * TIMEOUT_MS));
	}
	assert_in_range(client->n_done, 12 + 2, 12 + 3);
	assert_int_equal(client->error, LINE_E_BUSY);
}

/* A connection takes no further request while `delete -p` runs, because a put that overtook it would be acknowledged and then deleted. */
static void a_timeout_lets_no_write_overtake_a_long_deletion(void **state)
{
	const struct kv_step step = {.operation = KV_STEP_DELETE, .key = (const uint8_t *)"k", .key_size = 1};
	struct request_call deletion = {.kind = REQUEST_WRITE, .operation = KV_TRANSACTION, .steps = &step, .n_steps = 1, .repeats = true};
	struct request_call hasty = {.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {(const uint8_t *)"k", 1}, .timeout_ms = 100};
	struct client *client = &world.clients[0];
	(void)state;
	put(0, 1);
	submit(0, &deletion, 1);
	submit(0, &hasty, 1);
	put(1, 1);
	/* The flagged rejections throttle the connection, which starts the timeout of its waiting put. */
	for (unsigned k = 0; k < 3; k++)
		reply(KV_ANSWER_BUSY, k < 2);
	for (pass(0); client->n_done == 0; pass(0))
		reply(KV_ANSWER_OK, false);
	assert_int_equal(in_flight(), 1);
	pass(200);
	pass(0);
	assert_false(stream_accepts(client->stream));
	assert_int_equal(in_flight(), 1);
	reply_with((struct kv_answer_body){.answer = KV_ANSWER_OK, .status = KV_OK, .number = 1});
	pass(0);
	assert_int_equal(client->n_done + client->n_failed, 3);
	assert_true(stream_accepts(client->stream));
}

static void a_write_waits_for_a_read_whose_body_has_no_operations(void **state)
{
	(void)state;
	submit(0, &(struct request_call){.kind = REQUEST_READ, .type = KV_REQUEST_WATCH, .value = {large, 20}}, 1);
	put(0, 1);
	assert_int_equal(in_flight(), 1);
}

static void a_request_is_resent_only_if_a_probe_has_overtaken_it(void **state)
{
	(void)state;
	put_large(0);
	get(1);
	pass(1000);
	uint64_t first_probe = world.probe;
	for (unsigned k = 0; k < 30; k++)
		pass(1000);
	get(2);
	assert_int_equal(in_flight(), 3);
	world.first = world.end;
	receive(first_probe, (struct kv_answer_body){.answer = KV_ANSWER_BUSY});
	pass(0);
	assert_int_equal(in_flight(), 0);
	receive(first_probe, (struct kv_answer_body){.answer = KV_ANSWER_NOT_FOUND});
	pass(0);
	assert_int_equal(in_flight(), 2); /* the last read was sent after that probe */
}

static void after_unknown_only_a_no_op_is_sent(void **state)
{
	(void)state;
	put_large(0);
	pass(TIMEOUT_MS + 8);
	assert_int_equal(world.clients[0].error, LINE_E_UNKNOWN);
	reply(KV_ANSWER_UNKNOWN, false);
	pass(10);
	reply(KV_ANSWER_OK, false); /* "who leads?" */
	pass(0);
	assert_int_equal(oldest()->size, KV_COMMAND_HEADER_SIZE);
}

static void a_no_op_that_lets_others_overtake_stays_well_formed(void **state)
{
	(void)state;
	put(0, 2);
	pass(1000);
	receive(world.probe, (struct kv_answer_body){.answer = KV_ANSWER_NOT_FOUND});
	pass(0); /* both writes now have two copies */
	reply(KV_ANSWER_BUSY, false);
	reply_with((struct kv_answer_body){.answer = KV_ANSWER_DISK_FULL, .number = KV_FULL_STORE});
	reply(KV_ANSWER_BUSY, true);
	reply(KV_ANSWER_BUSY, false);
	pass(0);
	pass(100);
	reply(KV_ANSWER_OK, false);
	pass(0);
	assert_int_equal(oldest()->size, KV_COMMAND_HEADER_SIZE);
}

static void large_writes_take_turns_and_small_ones_pass(void **state)
{
	static const unsigned order[] = {0, 0, 9, 1, 2, 0};
	(void)state;
	for (unsigned k = 0; k < 3; k++)
		put_large(0);
	put_large(1);
	put_large(2);
	put(9, 1);
	assert_int_equal(in_flight(), 3);
	for (unsigned k = 0; k < sizeof order / sizeof *order; k++) {
		assert_int_equal(oldest()->client, order[k]);
		reply(KV_ANSWER_OK, false);
		pass(800);
		assert_in_range(in_flight(), 0, 3);
	}
}

static void a_fast_link_gets_a_larger_window(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 60; k++)
		put_large(k);
	for (unsigned k = 0; k < 30; k++, pass(1))
		reply(KV_ANSWER_OK, false);
	assert_int_equal(in_flight(), 16);
}

static void reads_that_turn_out_large_wait_for_the_window(void **state)
{
	(void)state;
	get(0);
	assert_true(world.reply_limit > LARGE); /* the link is idle */
	for (unsigned k = 1; k < 10; k++) {
		get(k);
		assert_true(world.reply_limit < LARGE / 10);
	}
	reply_large();
	for (unsigned k = 1; k < 10; k++)
		reply_with((struct kv_answer_body){.answer = KV_ANSWER_BUSY, .status = KV_BUSY_TOO_LARGE, .number = LARGE});
	for (unsigned k = 1; k < 10; k++) {
		pass(800);
		assert_in_range(in_flight(), 1, 2);
		assert_true(world.reply_limit > LARGE);
		reply_large();
		assert_int_equal(world.clients[k].n_done, 1);
	}
}

static void a_read_that_timed_out_stays_in_the_window_until_its_reply_arrives(void **state)
{
	(void)state;
	for (unsigned k = 0; k < 2; k++) {
		get(k);
		reply_large();
		pass(800);
	}
	get(0);
	get(1);
	pass(TIMEOUT_MS + 8);
	assert_int_equal(world.clients[1].n_failed, 1);
	get(0);
	get(9);
	assert_int_equal(in_flight(), 3);
	reply_large();
	reply_large();
	pass(0);
	assert_int_equal(in_flight(), 2);
}

static void a_rejected_tenant_does_not_block_its_neighbour(void **state)
{
	const struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_PUT, .key = {(const uint8_t *)"k", 1}};
	struct key_space space;
	(void)state;
	key_space_init(&space, "app", (const uint8_t *)"a", 1, true);
	assert_true(stream_submit(world.clients[0].stream, &call, &space, world.now_ms, world.now_ms));
	pass(0);
	reply(KV_ANSWER_OK, false); /* the registration of its session */
	pass(0);
	put(1, 1);
	reply(KV_ANSWER_BUSY, false);
	put(2, 1);
	assert_int_equal(in_flight(), 2); /* the neighbours' writes are neither paused nor resent */
	assert_int_equal(world.sent[world.end - 1].client, 2);
	pass(100);
	assert_int_equal(in_flight(), 3);
	assert_int_equal(world.sent[world.end - 1].client, 'a');
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define PATIENT_TEST(name) cmocka_unit_test_setup_teardown(name, setup_patient, teardown)
	const struct CMUnitTest tests[] = {
		TEST(throttled_connections_wait_only_for_their_own_writes),
		TEST(one_backpressure_flag_in_sixteen_writes_keeps_a_pipeline),
		TEST(a_flagged_rejection_lets_other_connections_pass),
		TEST(a_write_waits_for_capacity_for_one_timeout),
		TEST(a_frame_that_cannot_be_sent_leaves_no_doubt),
		TEST(throttled_writes_time_out_from_their_arrival),
		TEST(a_write_waits_for_a_read_whose_body_has_no_operations),
		TEST(a_timeout_lets_no_write_overtake_a_long_deletion),
		PATIENT_TEST(a_request_is_resent_only_if_a_probe_has_overtaken_it),
		TEST(after_unknown_only_a_no_op_is_sent),
		PATIENT_TEST(a_no_op_that_lets_others_overtake_stays_well_formed),
		PATIENT_TEST(large_writes_take_turns_and_small_ones_pass),
		TEST(a_fast_link_gets_a_larger_window),
		PATIENT_TEST(reads_that_turn_out_large_wait_for_the_window),
		TEST(a_read_that_timed_out_stays_in_the_window_until_its_reply_arrives),
		TEST(a_rejected_tenant_does_not_block_its_neighbour),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
