/*
 * Keys that clients hold (bridge/engine/holds.h): what clients are told, in which order, and what becomes of keys that nobody holds any more. The
 * writes go to a real store.
 */
#include "bridge/engine/holds.h"
#include "tests/unit/kv_steps.h"

#include "daemon/base/bytes.h"

#define WRITES_MAX 64u
#define CLIENTS 8u
#define TIMEOUT_MS 1000u

struct client {
	struct hold *hold;
	int verdict; /* of the last answer; -1: none yet */
	uint64_t number;
	char value[32];
	bool lost;
};

/* One bridge, and a store whose changes it hears of when the test says so. */
struct world {
	struct bench bench;
	struct holds *holds;
	struct client clients[CLIENTS];
	struct holds_write *writes[WRITES_MAX]; /* handed over, and not executed */
	unsigned n_writes;
	uint8_t arguments[WRITES_MAX][32];
	unsigned n_arguments;
	unsigned watched;
	uint64_t remembered;
	uint64_t now_ms;
};

static bool on_write(void *arg, struct holds_write *write)
{
	struct world *world = arg;

	assert_true(world->n_writes < WRITES_MAX);
	if (write->step.argument_size > 0) { /* valid only now */
		assert_true(write->step.argument_size <= sizeof(world->arguments[0]));
		memcpy(world->arguments[world->n_arguments % WRITES_MAX], write->step.argument,
		       write->step.argument_size);
		write->step.argument = world->arguments[world->n_arguments++ % WRITES_MAX];
	}
	world->writes[world->n_writes++] = write;
	return true;
}

static void on_answered(void *arg, struct hold *hold, const struct hold_answer *answer)
{
	struct client *client = hold->owner;

	(void)arg;
	client->verdict = (int)answer->verdict;
	client->number = answer->number;
	(void)snprintf(client->value, sizeof(client->value), "%.*s", (int)answer->value_size,
		       (const char *)answer->value);
	if (answer->verdict != HOLD_TAKEN)
		client->hold = NULL;
}

static void on_ended(void *arg, struct hold *hold, const struct line_problem *why)
{
	struct client *client = hold->owner;

	(void)arg;
	client->lost |= why != NULL;
	if (why != NULL)
		client->hold = NULL;
}

static void *on_watch(void *arg, const uint8_t *key, size_t key_size)
{
	struct world *world = arg;

	assert_non_null(key);
	assert_true(key_size > 0);
	world->watched++;
	return world;
}

static void on_unwatch(void *arg, void *watch)
{
	struct world *world = arg;

	assert_ptr_equal(watch, world);
	assert_true(world->watched > 0);
	world->watched--;
}

static void on_remember(void *arg, uint64_t lease)
{
	((struct world *)arg)->remembered = lease;
}

static void start(struct world *world)
{
	const struct holds_options options = {.events = {.write = on_write,
							 .answered = on_answered,
							 .ended = on_ended,
							 .watch = on_watch,
							 .unwatch = on_unwatch,
							 .remember = on_remember,
							 .arg = world},
					      .former = world->remembered,
					      .timeout_ms = TIMEOUT_MS};

	world->holds = holds_new(&options);
	assert_non_null(world->holds);
}

static void setup(struct world *world)
{
	*world = (struct world){.bench = bench_new(), .now_ms = 5000};
	start(world);
}

/* Executes the oldest write. */
static void execute(struct world *world)
{
	struct holds_write *write = world->writes[0];
	struct holds_outcome outcome = {.fate = HOLDS_DONE};
	uint8_t lasts[KV_LEASE_VALUE_SIZE];
	struct kv_reply reply;

	world->n_writes--;
	for (unsigned k = 0; k < world->n_writes; k++)
		world->writes[k] = world->writes[k + 1];
	if (write->operation == KV_LEASE) {
		put_le32(lasts, write->lasts_ms);
		reply = bench_apply(&world->bench, &(struct kv_command){.operation = KV_LEASE,
									.expected = write->lease,
									.value = lasts,
									.value_size = sizeof(lasts)});
		outcome.number = reply.revision;
	} else {
		outcome.result = run(&world->bench, write->step);
		outcome.number = world->bench.index;
	}
	holds_written(world->holds, write, &outcome, world->now_ms);
}

/* Until there is nothing left to do at this time. */
static void settle(struct world *world)
{
	for (holds_turn(world->holds, world->now_ms); world->n_writes > 0; holds_turn(world->holds, world->now_ms))
		execute(world);
}

static void pass(struct world *world, uint64_t ms)
{
	world->now_ms += ms;
	world->bench.time_ms += ms;
	expire(&world->bench);
	settle(world);
}

static void ask(struct world *world, unsigned client, const char *key, const char *value, uint64_t wait_ms)
{
	const struct hold_wish wish = {.key = (const uint8_t *)key,
				       .key_size = strlen(key),
				       .value = (const uint8_t *)value,
				       .value_size = (uint32_t)strlen(value),
				       .wait_ms = wait_ms,
				       .owner = &world->clients[client]};

	world->clients[client] = (struct client){.verdict = -1};
	world->clients[client].hold = hold_new(world->holds, &wish, world->now_ms);
	assert_non_null(world->clients[client].hold);
}

static void leave(struct world *world, unsigned client)
{
	hold_leave(world->holds, world->clients[client].hold);
	world->clients[client].hold = NULL;
}

static void teardown(struct world *world)
{
	for (unsigned k = 0; k < CLIENTS; k++)
		if (world->clients[k].hold != NULL)
			leave(world, k);
	settle(world);
	pass(world, 3000);
	assert_int_equal(world->watched, 0);
	assert_int_equal(world->remembered, 0);
	assert_true(holds_due_ms(world->holds) == UINT64_MAX);
	(void)holds_free(world->holds);
	expire(&world->bench);
	bench_free(&world->bench);
}

static void a_client_gets_the_key_and_others_are_told_whose_it_is(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "first", 0);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	assert_string_equal(get(&world.bench, "k"), "first");
	ask(&world, 1, "k", "second", 0);
	settle(&world);
	assert_int_equal(world.clients[1].verdict, HOLD_HELD);
	assert_string_equal(world.clients[1].value, "first");
	assert_int_equal(world.clients[1].number, world.clients[0].number);
	hold_release(world.holds, world.clients[0].hold, NULL, world.now_ms);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_RELEASED);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void those_who_wait_get_the_key_in_order(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	for (unsigned k = 0; k < 4; k++)
		ask(&world, k, "k", "v", 60000);
	settle(&world);
	for (unsigned k = 0; k < 4; k++) {
		assert_int_equal(world.clients[k].verdict, HOLD_TAKEN);
		for (unsigned later = k + 1; later < 4; later++)
			assert_int_equal(world.clients[later].verdict, -1);
		leave(&world, k);
		settle(&world);
	}
	teardown(&world);
}

static void a_hold_that_comes_true_too_late_is_released(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	holds_turn(world.holds, world.now_ms);
	execute(&world); /* opens the lease */
	holds_turn(world.holds, world.now_ms);
	leave(&world, 0);
	execute(&world);
	assert_string_equal(get(&world.bench, "k"), "v");
	settle(&world);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void who_waits_hears_that_the_key_is_free(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "somebody else's");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, -1);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	teardown(&world);
}

/* `txn put k … delete k`: two changes of one entry. */
static void who_waits_hears_of_the_last_change_of_an_entry(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "somebody else's");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_PUT, world.bench.index);
	settle(&world);
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	teardown(&world);
}

static void who_stops_waiting_is_told_whose_the_key_is(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 500);
	pass(&world, 499);
	assert_int_equal(world.clients[0].verdict, -1);
	pass(&world, 20);
	assert_int_equal(world.clients[0].verdict, HOLD_HELD);
	assert_string_equal(world.clients[0].value, "theirs");
	teardown(&world);
}

static void clients_are_told_before_the_lease_can_end(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	world.now_ms += 7999;
	holds_turn(world.holds, world.now_ms); /* renewals are handed over, and nobody answers */
	assert_false(world.clients[0].lost);
	world.now_ms += 1;
	holds_turn(world.holds, world.now_ms);
	assert_true(world.clients[0].lost);
	settle(&world); /* the members answer again: the client still has two seconds to stop its work */
	world.bench.time_ms += 1000;
	expire(&world.bench);
	assert_string_equal(get(&world.bench, "k"), "v");
	world.bench.time_ms += 1000;
	expire(&world.bench);
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

static void who_waits_tries_again_when_the_watch_begins(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k")); /* nobody tells */
	holds_began(world.holds, (const uint8_t *)"k", 1, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	teardown(&world);
}

static void a_renewal_counts_from_when_it_was_handed_over(void **state)
{
	struct world world;
	uint64_t begun_ms;

	(void)state;
	setup(&world);
	begun_ms = world.now_ms;
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	world.now_ms = begun_ms + 3000;
	holds_turn(world.holds, world.now_ms);
	world.now_ms = begun_ms + 7000;
	execute(&world); /* the answer to the renewal is late */
	world.now_ms = begun_ms + 10999;
	holds_turn(world.holds, world.now_ms);
	assert_false(world.clients[0].lost);
	world.now_ms = begun_ms + 11000;
	holds_turn(world.holds, world.now_ms);
	assert_true(world.clients[0].lost);
	teardown(&world);
}

static void a_key_that_somebody_changed_is_lost_at_once(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_PUT, world.clients[0].number); /* its own */
	(void)run(&world.bench, STEP(KV_STEP_EXPIRE, "k", .deadline = KV_DEADLINE_AFTER, .time = 90000));
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_TIME, world.bench.index);
	assert_false(world.clients[0].lost);
	(void)run(&world.bench, STEP(KV_STEP_APPEND, "k", ARGUMENT("x")));
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_PUT, world.bench.index);
	assert_true(world.clients[0].lost);
	settle(&world); /* the value is still on the lease of this host: it goes */
	assert_string_equal(get(&world.bench, "k"), "");
	teardown(&world);
}

/* The oldest write is executed; then somebody else changes the key, the watch begins, and only then the answer comes. */
static void answer_after_the_watch_began(struct world *world, struct kv_step change)
{
	struct holds_write *write = world->writes[0];
	struct holds_outcome outcome = {.fate = HOLDS_DONE, .result = run(&world->bench, write->step)};

	assert_int_equal(world->n_writes, 1);
	world->n_writes = 0;
	outcome.number = world->bench.index;
	outcome.result.value = NULL; /* the next step reuses its memory */
	outcome.result.value_size = 0;
	(void)run(&world->bench, change);
	holds_began(world->holds, (const uint8_t *)"k", 1, world->bench.index);
	holds_written(world->holds, write, &outcome, world->now_ms);
}

static void an_answer_from_before_the_watch_does_not_make_a_client_wait(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	holds_turn(world.holds, world.now_ms);
	execute(&world); /* opens the lease */
	holds_turn(world.holds, world.now_ms);
	answer_after_the_watch_began(&world, STEP(KV_STEP_DELETE, "k"));
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	teardown(&world);
}

static void an_answer_from_before_the_watch_does_not_hide_a_change(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	settle(&world);
	holds_unsure(world.holds);
	holds_turn(world.holds, world.now_ms);
	answer_after_the_watch_began(&world, STEP(KV_STEP_PUT, "k", ARGUMENT("of somebody else")));
	settle(&world);
	assert_true(world.clients[0].lost);
	teardown(&world);
}

/* The entries of a cluster that was founded anew have small indexes again. */
static void who_waits_hears_of_changes_in_a_new_cluster(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	put(&world.bench, "k", "theirs");
	ask(&world, 0, "k", "v", 60000);
	settle(&world);
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_PUT, world.bench.index + 1000);
	holds_forget(world.holds, world.now_ms);
	settle(&world);
	(void)run(&world.bench, STEP(KV_STEP_DELETE, "k"));
	holds_changed(world.holds, (const uint8_t *)"k", 1, KV_EVENT_DELETE, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	teardown(&world);
}

/* A key is watched from some moment after it was asked for: a change between the two is found by looking. */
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
	holds_began(world.holds, (const uint8_t *)"k", 1, world.bench.index);
	settle(&world);
	assert_true(world.clients[0].lost);
	assert_string_equal(get(&world.bench, "k"), "of somebody else");
	teardown(&world);
}

static void a_key_that_was_taken_after_its_watch_began_is_not_looked_at(void **state)
{
	struct world world;
	uint64_t index;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	index = world.bench.index;
	holds_turn(world.holds, world.now_ms);
	execute(&world); /* opens the lease */
	holds_turn(world.holds, world.now_ms);
	holds_began(world.holds, (const uint8_t *)"k", 1, world.bench.index);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	assert_true(world.bench.index == index + 2);
	holds_began(world.holds, (const uint8_t *)"k", 1, world.clients[0].number);
	settle(&world);
	assert_true(world.bench.index == index + 2);
	teardown(&world);
}

static void the_next_bridge_gives_a_key_back_to_who_had_it(void **state)
{
	struct world world;
	uint64_t token;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	token = world.clients[0].number;
	holds_stop(world.holds, world.now_ms);
	leave(&world, 0);
	settle(&world);
	(void)holds_free(world.holds);
	world.watched = 0;
	assert_string_equal(get(&world.bench, "k"), "mine");
	start(&world);
	ask(&world, 1, "k", "another", 60000);
	settle(&world);
	assert_int_equal(world.clients[1].verdict, -1);
	ask(&world, 0, "k", "mine", 0);
	settle(&world);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	assert_true(world.clients[0].number > token);
	leave(&world, 0);
	settle(&world);
	assert_int_equal(world.clients[1].verdict, HOLD_TAKEN);
	teardown(&world);
}

static void a_client_changes_the_value_of_what_it_holds(void **state)
{
	struct world world;
	struct hold *before;
	uint64_t token;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "a", 0);
	settle(&world);
	token = world.clients[0].number;
	before = world.clients[0].hold;
	ask(&world, 0, "k", "b", 0);
	settle(&world);
	assert_ptr_not_equal(before, world.clients[0].hold);
	assert_int_equal(world.clients[0].verdict, HOLD_TAKEN);
	assert_true(world.clients[0].number > token);
	assert_string_equal(get(&world.bench, "k"), "b");
	teardown(&world);
}

static void without_members_a_client_gets_an_answer_in_time(void **state)
{
	struct world world;

	(void)state;
	setup(&world);
	ask(&world, 0, "k", "v", 0);
	holds_turn(world.holds, world.now_ms);
	world.now_ms += TIMEOUT_MS + 20;
	holds_turn(world.holds, world.now_ms);
	assert_int_equal(world.clients[0].verdict, HOLD_PROBLEM);
	teardown(&world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_client_gets_the_key_and_others_are_told_whose_it_is),
		cmocka_unit_test(those_who_wait_get_the_key_in_order),
		cmocka_unit_test(a_hold_that_comes_true_too_late_is_released),
		cmocka_unit_test(who_waits_hears_that_the_key_is_free),
		cmocka_unit_test(who_waits_hears_of_the_last_change_of_an_entry),
		cmocka_unit_test(who_stops_waiting_is_told_whose_the_key_is),
		cmocka_unit_test(clients_are_told_before_the_lease_can_end),
		cmocka_unit_test(who_waits_tries_again_when_the_watch_begins),
		cmocka_unit_test(a_renewal_counts_from_when_it_was_handed_over),
		cmocka_unit_test(a_key_that_somebody_changed_is_lost_at_once),
		cmocka_unit_test(a_change_from_before_the_watch_is_found),
		cmocka_unit_test(a_key_that_was_taken_after_its_watch_began_is_not_looked_at),
		cmocka_unit_test(an_answer_from_before_the_watch_does_not_make_a_client_wait),
		cmocka_unit_test(an_answer_from_before_the_watch_does_not_hide_a_change),
		cmocka_unit_test(who_waits_hears_of_changes_in_a_new_cluster),
		cmocka_unit_test(the_next_bridge_gives_a_key_back_to_who_had_it),
		cmocka_unit_test(a_client_changes_the_value_of_what_it_holds),
		cmocka_unit_test(without_members_a_client_gets_an_answer_in_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
