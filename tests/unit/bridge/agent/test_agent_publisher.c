/* The publisher against a model of the store. The test is its port, so it needs neither a socket nor a timer. */
#include "bridge/agent/copy/instance.h"
#include "bridge/agent/store/publisher.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define TOKEN "0123456789abcdef"
#define ANCHOR CATALOG_NODES "host"
#define KEYS 3u
#define VALUE_SIZE 512u
#define PADDED_SIZE 200u
#define REQUESTS_MAX (3 + 2 * KEYS)
#define WORDS_MAX 10u
#define RENEW_MS 5000u
#define NEVER UINT64_MAX
#define SEEDS 300u
#define STEPS 60u

static const struct agent_host host = {.node = "Host", .address = "::1"};
static const char *const keys[KEYS] = {"web/host/0", "web/host/1", "web/host/2"};

struct world {
	struct publisher *publisher;
	uint64_t delay_ms; /* what the publisher has last asked its timer for, or NEVER */
	uint64_t now_ms;   /* The clock advances by each delay. */
	struct evbuffer *output;
	struct {
		link_reply_handler handler;
		void *context;
	} requests[REQUESTS_MAX];
	unsigned n_requests;

	char owner[sizeof TOKEN];      /* the value of the anchor, or "" if there is no lease */
	char values[KEYS][VALUE_SIZE]; /* An empty value stands for a missing key. */
	bool is_changed[KEYS];	       /* The watch has not reported the key's last change yet. */
	bool is_lease_lost;	       /* The watch has not reported the deletion of the anchor yet. */
	bool is_full;
	unsigned n_writes, n_silent_deletions; /* The second number counts records that were deleted without being `gone` first. */
};

/* The port --------------------------------------------------------------------------------------------- */

static struct evbuffer *request(void *arg, link_reply_handler handler, void *context)
{
	struct world *world = arg;
	assert_true(world->n_requests < REQUESTS_MAX);
	world->requests[world->n_requests].handler = handler;
	world->requests[world->n_requests++].context = context;
	return world->output;
}

static void schedule(void *arg, uint64_t delay_ms)
{
	struct world *world = arg;
	world->delay_ms = delay_ms;
}

static int create_world(void **state)
{
	struct world *world = must_have(calloc(1, sizeof *world));
	world->delay_ms = NEVER;
	world->output = evbuffer_new();
	world->publisher = publisher_new(&host, TOKEN, (struct publisher_port){request, schedule, world});
	*state = world;
	return 0;
}

static int free_world(void **state)
{
	struct world *world = *state;
	publisher_free(world->publisher);
	evbuffer_free(world->output);
	free(world);
	return 0;
}

/* The store -------------------------------------------------------------------------------------------- */

static void store_value(struct world *world, unsigned key, const char *value)
{
	world->is_changed[key] |= strcmp(world->values[key], value) != 0;
	(void)snprintf(world->values[key], VALUE_SIZE, "%s", value);
}

static void end_lease(struct world *world)
{
	world->is_lease_lost |= world->owner[0] != '\0';
	world->owner[0] = '\0';
	for (unsigned key = 0; key < KEYS; key++)
		store_value(world, key, "");
}

static unsigned index_of(const char *path)
{
	assert_memory_equal(path, CATALOG_SERVICES, strlen(CATALOG_SERVICES));
	for (unsigned key = 0; key < KEYS; key++)
		if (strcmp(path + strlen(CATALOG_SERVICES), keys[key]) == 0)
			return key;
	abort();
}

static struct reply_line execute_as_owner(struct world *world, char words[][VALUE_SIZE])
{
	if (strcmp(words[0], "update") == 0) {
		assert_string_equal(words[2], ANCHOR);
		unsigned key = index_of(words[4]);
		if (world->is_full && strlen(words[5]) > strlen(world->values[key]))
			return (struct reply_line){
				.kind = REPLY_ERROR, .key = bytes_of("store_full"), .value = bytes_of("the store is full")};
		store_value(world, key, words[5]);
		world->n_writes++;
	} else if (strcmp(words[0], "delete") == 0) {
		unsigned key = index_of(words[1]);
		world->n_silent_deletions += world->values[key][0] == '{';
		store_value(world, key, "");
	} else if (strcmp(words[1], "revoke") == 0) {
		end_lease(world);
	} else {
		assert_string_equal(words[1], "renew");
	}
	return (struct reply_line){.kind = REPLY_OK};
}

static struct reply_line execute(struct world *world, char *line)
{
	char words[WORDS_MAX][VALUE_SIZE] = {""};
	struct bytes word;
	size_t size = strlen(line), at = 0;
	for (unsigned k = 0; k < WORDS_MAX && at < size && line_next_word((uint8_t *)line, size, &at, &word) == LINE_OK; k++)
		(void)snprintf(words[k], VALUE_SIZE, "%.*s", (int)word.size, (const char *)word.data);
	if (strcmp(words[1], "unleased") == 0)
		return (struct reply_line){.kind = REPLY_OK};
	if (strcmp(words[1], "grant") == 0) {
		if (world->owner[0] != '\0')
			return (struct reply_line){.kind = REPLY_MISMATCH};
		memcpy(world->owner, words[3], sizeof world->owner);
		return (struct reply_line){.kind = REPLY_OK};
	}
	assert_string_equal(words[1], "equal");
	assert_string_equal(words[2], ANCHOR);
	return strcmp(words[3], world->owner) == 0 ? execute_as_owner(world, words + 4) : (struct reply_line){.kind = REPLY_MISMATCH};
}

static void report_changes(struct world *world)
{
	if (world->is_lease_lost)
		publisher_repeat(world->publisher);
	world->is_lease_lost = false;
	for (unsigned key = 0; key < KEYS; key++) {
		if (world->is_changed[key]) {
			size_t size = strlen(world->values[key]);
			publisher_notice_rival(world->publisher, world->values[key], size, world->now_ms);
			publisher_observe(world->publisher, keys[key], world->values[key], size, world->now_ms);
		}
		world->is_changed[key] = false;
	}
}

/* Batches ---------------------------------------------------------------------------------------------- */

static void fire_timer(struct world *world)
{
	assert_true(world->delay_ms != NEVER);
	world->now_ms += world->delay_ms;
	world->delay_ms = NEVER;
	publisher_send_batch(world->publisher);
}

/* The store executes the first `n_executed` requests, and the connection breaks after `n_replies` replies. Returns the batch's size. */
static unsigned finish_batch(struct world *world, unsigned n_executed, unsigned n_replies)
{
	const struct reply_line closed = {.kind = REPLY_CLOSED, .key = bytes_of("unknown"), .value = bytes_of("the connection was lost")};
	unsigned n_requests = world->n_requests;
	world->n_requests = 0;
	for (unsigned k = 0; k < n_requests; k++) {
		char *line = must_have(evbuffer_readln(world->output, NULL, EVBUFFER_EOL_LF));
		const struct reply_line reply = k < n_executed ? execute(world, line) : closed;
		world->requests[k].handler(world->requests[k].context, k < n_replies ? &reply : &closed);
		free(line);
	}
	assert_int_equal(evbuffer_get_length(world->output), 0);
	return n_requests;
}

static unsigned run_batch(struct world *world)
{
	fire_timer(world);
	unsigned n_requests = finish_batch(world, REQUESTS_MAX, REQUESTS_MAX);
	report_changes(world);
	return n_requests;
}

/* Runs batches until the publisher only waits for the next renewal, or has nothing to do. */
static void settle(struct world *world)
{
	report_changes(world);
	for (unsigned k = 0; world->delay_ms != NEVER && (k == 0 || world->delay_ms != RENEW_MS); k++) {
		assert_true(k < 10);
		run_batch(world);
	}
}

static const char *record_of(unsigned key, unsigned port, const char *more)
{
	static char record[VALUE_SIZE];
	(void)snprintf(record, sizeof record, "{\"name\":\"web\",\"node\":\"Host\",\"id\":\"%u\",\"node_address\":\"::1\",\"port\":%u%s}",
		       key, port, more);
	return record;
}

static void set(struct world *world, unsigned key, unsigned port)
{
	publisher_set(world->publisher, keys[key], record_of(key, port, ""), PADDED_SIZE);
}

/* Returns the port of the key's record in the store, or 0 if the store lacks the key. */
static unsigned stored_port(const struct world *world, unsigned key)
{
	if (world->values[key][0] == '\0')
		return 0;
	struct instance *instance = must_have(instance_decode(world->values[key], strlen(world->values[key])));
	unsigned port = instance->port;
	free(instance);
	return port;
}

/* Tests ------------------------------------------------------------------------------------------------ */

static void a_record_is_written_once_and_then_only_the_lease_is_renewed(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	assert_int_equal(world->delay_ms, 0);
	run_batch(world);
	assert_string_equal(world->owner, TOKEN);
	assert_int_equal(stored_port(world, 0), 80);
	assert_int_equal(strlen(world->values[0]), PADDED_SIZE);
	set(world, 0, 80);
	assert_int_equal(world->delay_ms, RENEW_MS);
	assert_int_equal(run_batch(world), 1);
	assert_int_equal(world->n_writes, 1);
	assert_null(publisher_problem(world->publisher, world->now_ms));
}

static void a_withdrawal_is_announced_and_the_last_one_ends_the_lease(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	set(world, 1, 81);
	settle(world);
	publisher_withdraw(world->publisher, keys[0]);
	settle(world);
	assert_int_equal(stored_port(world, 0), 0);
	assert_int_equal(stored_port(world, 1), 81);
	publisher_withdraw(world->publisher, keys[1]);
	settle(world);
	assert_string_equal(world->owner, "");
	assert_int_equal(world->n_silent_deletions, 0);
	assert_int_equal(world->delay_ms, NEVER);
}

static void a_record_that_was_never_sent_needs_no_withdrawal(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	publisher_withdraw(world->publisher, keys[0]);
	assert_int_equal(run_batch(world), 0);
}

static void failures_are_reported_and_retried_with_backoff(void **state)
{
	static const uint64_t pauses_ms[] = {100, 200, 400, 800, 1000, 1000};
	struct world *world = *state;
	set(world, 0, 80);
	for (size_t k = 0; k < sizeof pauses_ms / sizeof *pauses_ms; k++) {
		fire_timer(world);
		finish_batch(world, 0, 0);
		assert_int_equal(world->delay_ms, pauses_ms[k]);
		assert_string_equal(publisher_problem(world->publisher, world->now_ms),
				    "this host's services are not published: the connection was lost");
	}
	settle(world);
	assert_int_equal(stored_port(world, 0), 80);
	assert_null(publisher_problem(world->publisher, world->now_ms));
}

static void another_host_with_the_same_name_keeps_its_records(void **state)
{
	struct world *world = *state;
	(void)snprintf(world->owner, sizeof world->owner, "another");
	store_value(world, 0, record_of(0, 8080, ""));
	set(world, 0, 80);
	unsigned n_with_record = run_batch(world);
	assert_int_equal(run_batch(world), n_with_record - 1);
	assert_int_equal(stored_port(world, 0), 8080);
	assert_non_null(strstr(publisher_problem(world->publisher, world->now_ms), "another host has the name 'Host'"));
	end_lease(world);
	settle(world);
	assert_int_equal(stored_port(world, 0), 80);
}

static void a_restarted_agent_keeps_unchecked_records_and_withdraws_unknown_ones(void **state)
{
	struct world *world = *state;
	memcpy(world->owner, TOKEN, sizeof TOKEN);
	store_value(world, 0, record_of(0, 80, ""));
	store_value(world, 1, record_of(1, 81, ""));
	publisher_set(world->publisher, keys[0], NULL, PADDED_SIZE);
	settle(world);
	assert_int_equal(stored_port(world, 0), 80);
	assert_int_equal(stored_port(world, 1), 0);
	assert_int_equal(world->n_silent_deletions, 0);
}

static void write_as_rival(struct world *world, unsigned key)
{
	char record[VALUE_SIZE];
	(void)snprintf(record, sizeof record, "%s", record_of(key, 8080, ""));
	strstr(record, "::1")[2] = '2';
	memcpy(world->owner, TOKEN, sizeof TOKEN);
	store_value(world, key, record);
	report_changes(world);
}

static void a_rival_delays_repairs_but_not_changes_and_is_named(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	settle(world);
	write_as_rival(world, 0);
	write_as_rival(world, 1);
	assert_int_equal(world->delay_ms, RENEW_MS);
	assert_non_null(strstr(publisher_problem(world->publisher, world->now_ms), "the host at ::2"));
	run_batch(world);
	assert_int_equal(stored_port(world, 0), 80);
	assert_int_equal(stored_port(world, 1), 0);

	/* The rival deletes the records that it does not know. */
	store_value(world, 0, "");
	report_changes(world);
	assert_int_equal(world->delay_ms, RENEW_MS);
	set(world, 0, 81);
	assert_int_equal(world->delay_ms, 0);

	for (unsigned k = 0; k < 3; k++)
		run_batch(world);
	assert_null(publisher_problem(world->publisher, world->now_ms));
	store_value(world, 0, "");
	report_changes(world);
	assert_int_equal(world->delay_ms, 0);
}

static void a_rival_with_the_same_address_is_noticed_after_a_few_repairs(void **state)
{
	struct world *world = *state;
	unsigned n_immediate_repairs = 0;
	set(world, 0, 80);
	settle(world);
	for (unsigned k = 0; k < 20; k++) {
		store_value(world, 0, k % 2 == 0 ? record_of(0, 8080, "") : RECORD_GONE);
		report_changes(world);
		n_immediate_repairs += world->delay_ms == 0;
		run_batch(world);
		assert_int_equal(stored_port(world, 0), 80);
	}
	assert_true(n_immediate_repairs > 0 && n_immediate_repairs < 10);
	assert_non_null(strstr(publisher_problem(world->publisher, world->now_ms), "another host also publishes as 'Host'"));
}

static void repeated_flushes_are_no_rival(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	for (unsigned k = 0; k < 20; k++) {
		run_batch(world);
		end_lease(world);
		report_changes(world);
		assert_null(publisher_problem(world->publisher, world->now_ms));
	}
}

static void a_host_without_services_also_waits_for_a_rival(void **state)
{
	struct world *world = *state;
	write_as_rival(world, 0);
	assert_int_equal(world->delay_ms, RENEW_MS);
}

static void a_full_store_still_gets_the_new_port(void **state)
{
	char meta[PADDED_SIZE];
	struct world *world = *state;
	set(world, 0, 80);
	settle(world);
	world->is_full = true;

	/* The first change fits into the old padding, so nothing is lost. */
	publisher_set(world->publisher, keys[0], record_of(0, 81, ",\"tags\":[\"primary\"]"), PADDED_SIZE + 20);
	settle(world);
	assert_int_equal(stored_port(world, 0), 81);
	assert_non_null(strstr(world->values[0], "primary"));

	/* The second change does not fit, so the store gets a record without the metadata, and the failure is reported. */
	(void)snprintf(meta, sizeof meta, ",\"meta\":{\"a\":\"%0150d\"}", 0);
	publisher_set(world->publisher, keys[0], record_of(0, 82, meta), 2 * PADDED_SIZE);
	run_batch(world);
	run_batch(world);
	assert_int_equal(stored_port(world, 0), 82);
	assert_null(strstr(world->values[0], "meta"));
	assert_non_null(strstr(publisher_problem(world->publisher, world->now_ms), "the store is full"));
	world->is_full = false;
	settle(world);
	assert_non_null(strstr(world->values[0], "meta"));
}

static void leaving_ends_only_after_the_lease_is_revoked(void **state)
{
	struct world *world = *state;
	set(world, 0, 80);
	settle(world);
	publisher_leave(world->publisher);
	set(world, 1, 81);
	for (unsigned k = 0; k < 10 && !publisher_has_left(world->publisher); k++)
		run_batch(world);
	assert_true(publisher_has_left(world->publisher));
	assert_string_equal(world->owner, "");
	assert_int_equal(world->n_writes, 2); /* These are the first record and its withdrawal. */
}

static void take_random_step(struct world *world, unsigned ports[KEYS], unsigned *seed)
{
	unsigned key = (unsigned)rand_r(seed) % KEYS, n_executed = (unsigned)rand_r(seed) % REQUESTS_MAX;
	switch (rand_r(seed) % 10) {
	case 0:
	case 1:
		ports[key] = 1 + (unsigned)rand_r(seed) % 3;
		set(world, key, ports[key]);
		break;
	case 2:
		ports[key] = 0;
		publisher_withdraw(world->publisher, keys[key]);
		break;
	case 3:
		end_lease(world);
		break;
	case 4: /* Somebody overwrites or deletes a record. */
		if (world->owner[0] != '\0')
			store_value(world, key, rand_r(seed) % 2 == 0 ? record_of(key, 9, "") : "");
		break;
	case 5:
		report_changes(world);
		break;
	case 6:
		finish_batch(world, n_executed, (unsigned)rand_r(seed) % (n_executed + 1));
		break;
	default:
		finish_batch(world, REQUESTS_MAX, REQUESTS_MAX);
		if (world->delay_ms != NEVER)
			fire_timer(world);
	}
}

/* Changes and faults also happen while a batch waits for its replies. */
static void after_random_faults_the_store_has_exactly_the_wanted_records(void **state)
{
	for (unsigned first = 1; first <= SEEDS; first++) {
		unsigned seed = first, ports[KEYS] = {0};
		create_world(state);
		struct world *world = *state;
		for (unsigned step = 0; step < STEPS; step++)
			take_random_step(world, ports, &seed);
		finish_batch(world, REQUESTS_MAX, REQUESTS_MAX);
		settle(world);
		for (unsigned key = 0; key < KEYS; key++)
			if (stored_port(world, key) != ports[key])
				fail_msg("seed %u: %s has the port %u instead of %u", first, keys[key], stored_port(world, key),
					 ports[key]);
		assert_null(publisher_problem(world->publisher, world->now_ms));
		free_world(state);
	}
}

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, create_world, free_world)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORLD_TEST(a_record_is_written_once_and_then_only_the_lease_is_renewed),
		WORLD_TEST(a_withdrawal_is_announced_and_the_last_one_ends_the_lease),
		WORLD_TEST(a_record_that_was_never_sent_needs_no_withdrawal),
		WORLD_TEST(failures_are_reported_and_retried_with_backoff),
		WORLD_TEST(another_host_with_the_same_name_keeps_its_records),
		WORLD_TEST(a_restarted_agent_keeps_unchecked_records_and_withdraws_unknown_ones),
		WORLD_TEST(a_rival_delays_repairs_but_not_changes_and_is_named),
		WORLD_TEST(a_rival_with_the_same_address_is_noticed_after_a_few_repairs),
		WORLD_TEST(repeated_flushes_are_no_rival),
		WORLD_TEST(a_host_without_services_also_waits_for_a_rival),
		WORLD_TEST(a_full_store_still_gets_the_new_port),
		WORLD_TEST(leaving_ends_only_after_the_lease_is_revoked),
		cmocka_unit_test(after_random_faults_the_store_has_exactly_the_wanted_records),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
