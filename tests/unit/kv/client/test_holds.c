/*
 * Tests locks that clients hold through the bridge (kv/client/engine/locks/holds.c): the replies, their order, and the removal of abandoned
 * keys. The writes go to a real store. The test replaces the bridge's session and watches with fakes.
 */
#define session_submit take_write
#define session_fail fail_write
#define watch_open open_fake_watch
#define watch_close close_fake_watch
#include "kv/client/engine/locks/held_key.c"
#include "kv/client/engine/locks/own_write.c"

#include "tests/unit/kv/store/kv_steps.h"

#define WRITES_MAX 64u
#define CLIENTS 8u
#define TIMEOUT_MS 1000u

struct client {
	struct stream *stream;
	enum answer_kind answer; /* the reply to the last request */
	uint64_t number;
	char value[32];
	bool lost;
};

/* A bridge and a store. The test decides when the bridge is notified of changes in the store. */
struct world {
	struct bench bench;
	struct pool pool;
	struct engine *engine;
	struct client clients[CLIENTS];
	struct request *writes[WRITES_MAX]; /* the writes that the bridge has submitted, but that the store has not executed yet */
	unsigned n_writes;
	unsigned watched;
	uint64_t remembered;
	uint64_t now_ms;
};
static struct world *current;

void take_write(struct engine *engine, struct request *request)
{
	(void)engine;
	assert_true(current->n_writes < WRITES_MAX);
	current->writes[current->n_writes++] = request;
}

void fail_write(struct engine *engine, struct request *request, uint8_t cause)
{
	unsigned k = 0;

	while (current->writes[k] != request)
		k++;
	memmove(current->writes + k, current->writes + k + 1, (--current->n_writes - k) * sizeof(void *));
	request_fail(engine, request, failure_of(engine, request, cause));
}

struct watch *open_fake_watch(struct watches *watches, const struct watch_options *wish, uint64_t now_ms)
{
	(void)watches, (void)now_ms;
	current->watched++;
	return wish->arg;
}

uint64_t close_fake_watch(struct watches *watches, struct watch *watch)
{
	(void)watches, (void)watch;
	assert_true(current->watched > 0);
	return --current->watched;
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct client *client = owner;

	client->answer = answer->kind;
	client->number = answer->number;
	(void)snprintf(client->value, sizeof(client->value), "%.*s", (int)answer->size, answer->size > 0 ? (const char *)answer->data : "");
}

static void on_lost(void *owner, const struct line_problem *why)
{
	(void)why;
	((struct client *)owner)->lost = true;
}

static size_t capacity_of(const void *owner)
{
	(void)owner;
	return KV_VALUE_SIZE_MAX;
}

static void on_leased(void *arg, uint64_t lease)
{
	((struct world *)arg)->remembered = lease;
}

static void start(struct world *world)
{
	const struct engine_options options = {.events = {.leased = on_leased, .arg = world},
					       .streams = {.answered = on_answered, .lost = on_lost, .capacity = capacity_of},
					       .pool = &world->pool,
					       .configured = &(struct kv_membership){.count = 0},
					       .former_lease = world->remembered,
					       .timeout_ms = TIMEOUT_MS};

	assert_int_equal(engine_new(&options, &world->engine), 0);
}

static void setup(struct world *world)
{
	*world = (struct world){.bench = bench_new(), .now_ms = 5000};
	current = world;
	start(world);
}

static struct held_key *key_k(const struct world *world)
{
	return held_key_find(world->engine->holds, (const uint8_t *)"k", 1);
}

static void tell_change(struct world *world, enum kv_event_kind kind, uint64_t index)
{
	on_change(key_k(world), &(struct kv_event){.kind = (uint8_t)kind, .key_size = 1, .index = index});
}

static void begin_watch(struct world *world, uint64_t index)
{
	key_k(world)->watched_from = 0;
	on_position(key_k(world), index);
}

/* Executes the oldest pending write. If `change` is not NULL, the store also applies that change and the bridge's watch begins, both before
 * the bridge gets the write's reply. */
static void execute_and(struct world *world, const struct kv_step *change)
{
	struct request *request = world->writes[0];
	uint8_t results[256] = {0};

	world->engine->now_ms = world->now_ms;
	memmove(world->writes, world->writes + 1, --world->n_writes * sizeof(void *));
	const struct kv_reply reply = bench_apply(&world->bench, &(struct kv_command){.operation = request->operation,
										      .expected = request->expected,
										      .value = request->bytes,
										      .value_size = request->value_size});
	assert_true(reply.results_size <= sizeof results);
	put_bytes(results, reply.results, reply.results_size);
	request->answer = request->operation == KV_TRANSACTION ? ANSWER_RESULTS : ANSWER_OK;
	request->number = reply.revision;
	if (change != NULL) {
		(void)run(&world->bench, *change);
		begin_watch(world, world->bench.index);
	}
	holds_written(world->engine->holds, request, results, reply.results_size);
	request_release(&world->pool, request);
}

static void execute(struct world *world)
{
	execute_and(world, NULL);
}

static void turn(struct world *world)
{
	world->engine->now_ms = world->now_ms;
	holds_tick(world->engine->holds);
}

/* Runs the bridge and executes its writes until nothing is pending. The clock does not advance. */
static void settle(struct world *world)
{
	for (turn(world); world->n_writes > 0; turn(world))
		execute(world);
}

static void pass(struct world *world, uint64_t ms)
{
	world->now_ms += ms;
	world->bench.time_ms += ms;
	expire(&world->bench);
	settle(world);
}

static void wait_seconds(struct world *world, unsigned seconds)
{
	while (seconds-- > 0)
		pass(world, 1000);
}

/* Requests a lock for client `number`, or releases the lock if `value` is NULL. */
static void ask(struct world *world, unsigned number, const char *key, const char *value, uint64_t wait_ms)
{
	struct client *client = &world->clients[number];
	const struct request_call call = {.kind = REQUEST_HOLD,
					  .operation = value != NULL ? KV_PUT : KV_DELETE,
					  .key = {(const uint8_t *)key, strlen(key)},
					  .value = {(const uint8_t *)value, value != NULL ? strlen(value) : 0},
					  .expected = wait_ms};

	*client = (struct client){.stream = client->stream != NULL ? client->stream : stream_new(world->engine, client)};
	assert_true(stream_submit(client->stream, &call, &key_space_all, world->now_ms, world->now_ms));
}

static void leave(struct world *world, unsigned client)
{
	world->clients[client].stream = stream_free(world->clients[client].stream);
}

static void teardown(struct world *world)
{
	for (unsigned k = 0; k < CLIENTS; k++)
		leave(world, k);
	settle(world);
	pass(world, 3001);
	assert_int_equal(world->watched, 0);
	assert_int_equal(world->remembered, 0);
	assert_true(holds_due_ms(world->engine->holds) == UINT64_MAX);
	engine_free(world->engine);
	pool_fini(&world->pool);
	expire(&world->bench);
	bench_free(&world->bench);
}

static void a_client_gets_the_key_and_others_learn_who_holds_it(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "first", 0);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	assert_string_equal(get(&world.bench, "k"), "first");
	ask(&world, 1, "k", "second", 0);
	settle(&world);
	assert_int_equal(world.clients[1].answer, ANSWER_VALUE);
	assert_string_equal(world.clients[1].value, "first");
	assert_int_equal(world.clients[1].number, world.clients[0].number);
	ask(&world, 0, "k", NULL, 0);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void waiters_get_the_key_in_order(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	for (unsigned k = 0; k < 4; k++)
		ask(&world, k, "k", "v", 60000);
	settle(&world);
	for (unsigned k = 0; k < 4; k++) {
		assert_int_equal(world.clients[k].answer, ANSWER_OK);
		for (unsigned later = k + 1; later < 4; later++)
			assert_int_equal(world.clients[later].answer, ANSWER_NONE);
		leave(&world, k);
		settle(&world);
	}
	teardown(&world);
}

static void a_lock_that_is_acquired_too_late_is_released(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	turn(&world);
	execute(&world); /* opens the lease */
	turn(&world);
	leave(&world, 0);
	execute(&world);
	assert_string_equal(get(&world.bench, "k"), "v");
	settle(&world);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void a_waiter_learns_that_the_key_is_free(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "somebody else's");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_NONE);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	tell_change(&world, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

/* A transaction that puts and then deletes a key yields two events with the same index. */
static void a_waiter_learns_of_the_last_change_of_an_entry(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "somebody else's");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	tell_change(&world, KV_EVENT_PUT, world.bench.index);
	settle(&world);
	tell_change(&world, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

static void a_waiter_that_times_out_learns_who_holds_the_key(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 500);
	pass(&world, 499);
	assert_int_equal(world.clients[0].answer, ANSWER_NONE);
	pass(&world, 20);
	assert_int_equal(world.clients[0].answer, ANSWER_VALUE);
	assert_string_equal(world.clients[0].value, "theirs");
	teardown(&world);
}

static void clients_are_notified_before_the_lease_can_end(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	world.now_ms += 7999;
	turn(&world); /* submits renewals, which stay unanswered */
	assert_false(world.clients[0].lost);
	world.now_ms += 1;
	turn(&world);
	assert_true(world.clients[0].lost);
	settle(&world); /* the renewals get replies now, and the lease then runs its full time */
	wait_seconds(&world, 9);
	assert_string_equal(get(&world.bench, "k"), "v");
	wait_seconds(&world, 1);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void a_waiter_retries_when_the_watch_begins(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k")); /* the bridge gets no watch event for this deletion */
	begin_watch(&world, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

static void a_renewal_counts_from_when_it_was_submitted(void **state)
{
	struct world world;
	uint64_t begun_ms;

	(void)state;
	setup(&world);
	begun_ms = world.now_ms;
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	world.now_ms = begun_ms + 3000;
	turn(&world);
	world.now_ms = begun_ms + 7000;
	execute(&world); /* the bridge's request to renew its lease is answered four seconds after it was sent */
	world.now_ms = begun_ms + 10999;
	turn(&world);
	assert_false(world.clients[0].lost);
	world.now_ms = begun_ms + 11000;
	turn(&world);
	assert_true(world.clients[0].lost);
	teardown(&world);
}

static void a_key_that_another_client_changed_is_lost_at_once(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	/* the watch event for the holder's own put, which must not end the hold */
	tell_change(&world, KV_EVENT_PUT, world.clients[0].number);
	(void)run(&world.bench, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_AFTER, .time = 90000));
	tell_change(&world, KV_EVENT_TIME, world.bench.index);
	assert_false(world.clients[0].lost);
	(void)run(&world.bench, STEP(KV_STEP_APPEND, "k", ARGUMENT("x")));
	tell_change(&world, KV_EVENT_PUT, world.bench.index);
	assert_true(world.clients[0].lost);
	settle(&world); /* the bridge deletes the key, because the key is still attached to the bridge's lease */
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void a_reply_from_before_the_watch_does_not_make_a_client_wait(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	turn(&world);
	execute(&world); /* opens the lease */
	turn(&world);
	execute_and(&world, &STEP(KV_STEP_DELETE, "k"));
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

static void a_reply_from_before_the_watch_does_not_hide_a_change(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	world.watched--;
	on_watch_ended(key_k(&world), NULL);
	turn(&world);
	execute_and(&world, &STEP(KV_STEP_PUT, "k", ARGUMENT("of somebody else")));
	settle(&world);
	assert_true(world.clients[0].lost);
	teardown(&world);
}

static void ask_with_ttl(struct world *world)
{
	const struct request_call call = {.kind = REQUEST_HOLD,
					  .operation = KV_PUT,
					  .key = {(const uint8_t *)"k", 1},
					  .value = {(const uint8_t *)"v", 1},
					  .ttl_ms = 5000};
	struct client *client = &world->clients[0];

	*client = (struct client){.stream = client->stream != NULL ? client->stream : stream_new(world->engine, client)};
	assert_true(stream_submit(client->stream, &call, &key_space_all, world->now_ms, world->now_ms));
}

/* The renewal succeeds, but its reply is so late that the watch reports the key's expiry first. */
static void a_renewal_is_not_confirmed_after_the_key_has_expired(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask_with_ttl(&world);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	ask_with_ttl(&world);
	turn(&world);
	assert_int_equal(world.writes[0], key_k(&world)->write.request);
	tell_change(&world, KV_EVENT_EXPIRE, world.bench.index + 2);
	settle(&world);
	assert_true(world.clients[0].lost);
	assert_int_equal(world.clients[0].number, 0);
	teardown(&world);
}

/* In a newly bootstrapped cluster, log indexes start low again. */
static void a_waiter_learns_of_changes_in_a_new_cluster(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	tell_change(&world, KV_EVENT_PUT, world.bench.index + 1000);
	holds_forget(world.engine->holds);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	tell_change(&world, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

/* The watch on a key begins some time after the lock request. The bridge rereads the key to find changes in that gap. */
static void a_change_from_before_the_watch_is_found(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_PUT, "k", ARGUMENT("of somebody else")));
	settle(&world);
	assert_false(world.clients[0].lost);
	begin_watch(&world, world.bench.index);
	settle(&world);
	assert_true(world.clients[0].lost);
	assert_string_equal(get(&world.bench, "k"), "of somebody else");
	teardown(&world);
}

static void a_key_that_was_acquired_after_its_watch_began_is_not_checked(void **state)
{
	struct world world;
	uint64_t index;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	index = world.bench.index;
	turn(&world);
	execute(&world); /* opens the lease */
	turn(&world);
	begin_watch(&world, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	assert_true(world.bench.index == index + 2);
	begin_watch(&world, world.clients[0].number);
	settle(&world);
	assert_true(world.bench.index == index + 2);
	teardown(&world);
}

static void the_next_bridge_gives_a_key_back_to_its_former_holder(void **state)
{
	struct world world;
	uint64_t token;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	token = world.clients[0].number;
	engine_stop(world.engine, world.now_ms);
	leave(&world, 0);
	settle(&world);
	engine_free(world.engine);
	assert_string_equal(get(&world.bench, "k"), "mine");
	start(&world);
	ask(&world, 1, "k", "another", 60000);
	settle(&world);
	assert_int_equal(world.clients[1].answer, ANSWER_NONE);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	assert_true(world.clients[0].number > token);
	leave(&world, 0);
	settle(&world);
	assert_int_equal(world.clients[1].answer, ANSWER_OK);
	teardown(&world);
}

static void a_bridge_that_stops_slowly_leaves_its_keys_for_ten_seconds(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	pass(&world, 900);
	engine_stop(world.engine, world.now_ms);
	leave(&world, 0);
	settle(&world);
	wait_seconds(&world, 9);
	pass(&world, 999);
	assert_string_equal(get(&world.bench, "k"), "mine");
	pass(&world, 1);
	assert_string_equal(get(&world.bench, "k"), "");
	assert_int_not_equal(world.remembered, 0);
	world.remembered = 0;
	teardown(&world);
}

static void short_locks_share_a_lease(void **state)
{
	struct world world;
	struct kv_stats stats;

	(void)state;
	setup(&world);
	for (unsigned k = 0; k < 10; k++) {
		ask(&world, 0, "k", "v", 0);
		settle(&world);
		leave(&world, 0);
		settle(&world);
		wait_seconds(&world, 2);
	}
	kv_store_stats(world.bench.store, &stats);
	assert_int_equal(stats.leases, 1);
	teardown(&world);
}

/* The job of the key's former holder may still run when its attempt to take the key back times out. */
static void a_key_whose_reacquisition_timed_out_gets_a_grace_period(void **state)
{
	struct world world;
	uint64_t token;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	token = world.clients[0].number;
	engine_stop(world.engine, world.now_ms);
	leave(&world, 0);
	settle(&world);
	engine_free(world.engine);
	start(&world);
	ask(&world, 0, "k", "mine", 0);
	for (turn(&world); key_k(&world)->write.kind != OWN_REACQUIRE; turn(&world))
		execute(&world);
	pass(&world, TIMEOUT_MS + 20);
	assert_int_equal(world.clients[0].answer, ANSWER_PROBLEM);
	ask(&world, 1, "k", "another", 0);
	settle(&world);
	assert_true(world.clients[1].answer == ANSWER_VALUE && world.clients[1].number > token);
	ask(&world, 1, "k", "another", 60000);
	wait_seconds(&world, 6);
	assert_string_equal(get(&world.bench, "k"), "mine");
	pass(&world, 1020);
	assert_int_equal(world.clients[1].answer, ANSWER_OK);
	teardown(&world);
}

/* The other host has the same key under the same lease id, as happens when both clusters are new. */
static void a_lock_in_a_new_cluster_is_left_alone(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "theirs", 0);
	settle(&world);
	leave(&world, 0);
	turn(&world); /* submits the delete, which waits for the new cluster */
	holds_forget(world.engine->holds);
	settle(&world);
	wait_seconds(&world, 9);
	assert_string_equal(get(&world.bench, "k"), "theirs");
	teardown(&world);
}

static void a_client_changes_the_value_of_what_it_holds(void **state)
{
	struct world world;
	uint64_t token;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "a", 0);
	settle(&world);
	token = world.clients[0].number;
	ask(&world, 0, "k", "b", 0);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	assert_true(world.clients[0].number > token);
	assert_string_equal(get(&world.bench, "k"), "b");
	teardown(&world);
}

static void without_members_a_client_gets_a_reply_in_time(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	turn(&world);
	world.now_ms += TIMEOUT_MS + 20;
	turn(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_PROBLEM);
	teardown(&world);
}

static void a_holders_read_that_waits_for_renewals_ends_within_two_timeouts(void **state)
{
	const struct request_call call = {.kind = REQUEST_READ, .type = KV_REQUEST_GET, .key = {(const uint8_t *)"k", 1}};
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	struct engine *engine = world.engine;
	uint64_t sent_ms = world.now_ms += LEASE_READABLE_MS;
	assert_true(stream_submit(world.clients[0].stream, &call, &key_space_all, sent_ms, sent_ms));
	struct request *read = world.clients[0].stream->head;

	/* The reply comes when the lease is too old to accept it. A renewal then lets the bridge send the read again. */
	engine->now_ms = world.now_ms += TIMEOUT_MS - 1;
	reads_withdraw(engine, read);
	read->answer = ANSWER_VALUE;
	request_finish(engine, read, NULL, 0);
	pass(&world, TIMEOUT_MS - 1);
	retry_record_success(retry_state_of(engine, read), world.now_ms);
	streams_tick(engine);
	assert_int_equal(read->state, REQUEST_SUBMITTED);
	assert_int_equal(read->deadline.ms, sent_ms + (2 * (uint64_t)TIMEOUT_MS));
	teardown(&world);
}

static void a_release_that_overtakes_a_reply_does_not_make_a_client_wait(void **state)
{
	struct kv_step step = {.operation = KV_STEP_SET, .key = (const uint8_t *)"k", .key_size = 1};
	struct world world;

	(void)state;
	setup(&world);
	(void)run(&world.bench, step);
	ask(&world, 0, "k", "v", 60000);
	turn(&world);
	execute(&world); /* opens the lease */
	turn(&world);
	step.attributes.lock_index = 1;
	on_change(key_k(&world),
		  &(struct kv_event){
			  .kind = KV_EVENT_PUT, .key_size = 1, .index = world.bench.index + 2, .details.attributes = step.attributes});
	execute(&world); /* The put fails in the entry before the release. */
	(void)run(&world.bench, step);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_OK);
	teardown(&world);
}

/* A client releases a lock whose key is already gone, before the bridge's watch has reported that. The reply must be "not found". */
static void the_release_of_a_vanished_key_names_no_holder(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	(void)run(&world.bench, (struct kv_step){.operation = KV_STEP_DELETE, .key = (const uint8_t *)"k", .key_size = 1});
	ask(&world, 0, "k", NULL, 0);
	settle(&world);
	assert_int_equal(world.clients[0].answer, ANSWER_NOT_FOUND);
	teardown(&world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_client_gets_the_key_and_others_learn_who_holds_it),
		cmocka_unit_test(waiters_get_the_key_in_order),
		cmocka_unit_test(a_lock_that_is_acquired_too_late_is_released),
		cmocka_unit_test(a_waiter_learns_that_the_key_is_free),
		cmocka_unit_test(a_renewal_is_not_confirmed_after_the_key_has_expired),
		cmocka_unit_test(a_waiter_learns_of_the_last_change_of_an_entry),
		cmocka_unit_test(a_waiter_that_times_out_learns_who_holds_the_key),
		cmocka_unit_test(clients_are_notified_before_the_lease_can_end),
		cmocka_unit_test(a_waiter_retries_when_the_watch_begins),
		cmocka_unit_test(a_renewal_counts_from_when_it_was_submitted),
		cmocka_unit_test(a_key_that_another_client_changed_is_lost_at_once),
		cmocka_unit_test(a_change_from_before_the_watch_is_found),
		cmocka_unit_test(a_key_that_was_acquired_after_its_watch_began_is_not_checked),
		cmocka_unit_test(a_reply_from_before_the_watch_does_not_make_a_client_wait),
		cmocka_unit_test(a_reply_from_before_the_watch_does_not_hide_a_change),
		cmocka_unit_test(a_renewal_is_not_confirmed_after_the_key_has_expired),
		cmocka_unit_test(a_waiter_learns_of_changes_in_a_new_cluster),
		cmocka_unit_test(the_next_bridge_gives_a_key_back_to_its_former_holder),
		cmocka_unit_test(a_bridge_that_stops_slowly_leaves_its_keys_for_ten_seconds),
		cmocka_unit_test(short_locks_share_a_lease),
		cmocka_unit_test(a_key_whose_reacquisition_timed_out_gets_a_grace_period),
		cmocka_unit_test(a_lock_in_a_new_cluster_is_left_alone),
		cmocka_unit_test(a_client_changes_the_value_of_what_it_holds),
		cmocka_unit_test(without_members_a_client_gets_a_reply_in_time),
		cmocka_unit_test(a_holders_read_that_waits_for_renewals_ends_within_two_timeouts),
		cmocka_unit_test(a_release_that_overtakes_a_reply_does_not_make_a_client_wait),
		cmocka_unit_test(the_release_of_a_vanished_key_names_no_holder),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
