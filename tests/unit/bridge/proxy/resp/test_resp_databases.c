/* Tests the Redis codec's databases against an in-memory store, for a connection with the key prefix "shop/". */
#include "tests/unit/bridge/proxy/resp/resp_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define OK "+OK\r\n"
#define QUEUED "+QUEUED\r\n"
#define NONE "$-1\r\n"

static struct key_space shop;

static int set_up(void **state)
{
	struct resp_world *world = malloc(sizeof *world);
	assert_non_null(world);
	key_space_init(&shop, "shop", (const uint8_t *)"shop/", strlen("shop/"), true);
	resp_world_init(world, &shop);
	world->databases = RESP_LOOKUP_YES;
	*state = world;
	return 0;
}

static int tear_down(void **state)
{
	resp_world_fini(*state);
	free(*state);
	return 0;
}

/* Sends the requests, and returns the replies, which stay valid until the next call. */
static const char *ask(struct resp_world *world, const char *requests)
{
	static char text[4096];
	resp_world_feed(world, requests, strlen(requests));
	assert_true(world->out.len < sizeof text);
	if (world->out.len > 0)
		memcpy(text, world->out.bytes + world->out.at, world->out.len);
	text[world->out.len] = '\0';
	buffer_release(&world->pool, &world->out);
	return text;
}

#define expect(world, requests, replies) assert_string_equal(ask(world, requests), replies)
#define expect_part(world, requests, part) assert_non_null(strstr(ask(world, requests), part))

static bool is_stored(const struct resp_world *world, const char *key)
{
	struct kv_value value;
	return kv_store_get(world->store, (const uint8_t *)key, strlen(key), &value);
}

static void each_database_has_its_own_keys(void **state)
{
	expect(*state, "SET a 0\r\nSELECT 1\r\nGET a\r\nSET a 1\r\nSET b 1\r\nSELECT 15\r\nSET a 15\r\n", OK OK NONE OK OK OK OK);
	expect(*state, "KEYS *\r\nSELECT 1\r\nDBSIZE\r\nSELECT 0\r\nGET a\r\n", "*1\r\n$1\r\na\r\n" OK ":2\r\n" OK "$1\r\n0\r\n");
	assert_true(is_stored(*state, "shop/a") && is_stored(*state, ".raft-http/db/shop/@1/b") &&
		    is_stored(*state, ".raft-http/db/shop/@15/a"));
	expect_part(*state, "SELECT 2\r\nINFO keyspace\r\n", "db0:keys=1,expires=0\r\ndb1:keys=2,expires=0\r\ndb15:keys=1,expires=0\r\n");
	expect_part(*state, "CLIENT INFO\r\n", " db=2 ");
	expect(*state, "CONFIG GET databases\r\nRESET\r\nGET a\r\n", "*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n+RESET\r\n$1\r\n0\r\n");
}

static void a_change_waits_for_the_earlier_replies(void **state)
{
	struct resp_world *world = *state;
	const char *const requests[] = {"SELECT 0\r\n", "SELECT 1\r\n", "SELECT 1\r\n", "RESET\r\n"};
	for (unsigned k = 0; k < sizeof requests / sizeof requests[0]; k++) {
		world->codec_state.busy = true;
		(void)ask(world, requests[k]);
		assert_int_equal(world->n_waits, (k + 1) / 2);
	}
}

static void flushdb_empties_one_database_and_flushall_all(void **state)
{
	struct resp_world *world = *state;
	world->codec_state.may_flush = false;
	expect(world, "SET a 0\r\nSELECT 10\r\nSET a 10\r\nSELECT 1\r\nSET a 1\r\nFLUSHDB\r\nDBSIZE\r\n", OK OK OK OK OK OK ":0\r\n");
	expect_part(world, "FLUSHALL\r\n",
		    "-NOPERM 'flushall' is disabled, because it would delete all keys of this socket, including locks");
	assert_true(is_stored(world, "shop/a") && is_stored(world, ".raft-http/db/shop/@10/a"));
	world->codec_state.may_flush = true;
	expect(world, "FLUSHALL\r\n", OK);
	assert_false(is_stored(world, "shop/a") || is_stored(world, ".raft-http/db/shop/@10/a"));
}

static void fail_second_part(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	world->fails = world->n_calls == 2;
}

static void a_flushall_that_has_deleted_keys_does_not_say_that_nothing_was_written(void **state)
{
	struct resp_world *world = *state;
	world->codec_state.may_flush = true;
	world->problem = LINE_E_NO_QUORUM;
	expect(world, "SET a 0\r\nSELECT 1\r\nSET a 1\r\n", OK OK OK);
	world->before_call = fail_second_part;
	world->n_calls = 0;
	expect_part(world, "FLUSHALL\r\n", "-UNKNOWN some databases were emptied");
	assert_true(!is_stored(world, "shop/a") && is_stored(world, ".raft-http/db/shop/@1/a"));
	world->n_calls = 0;
	expect_part(world, "FLUSHALL\r\n", "-NOMAJORITY no leader with a quorum replied in time; nothing was written");
}

static void an_explicit_prohibition_exempts_only_a_cache(void **state)
{
	struct resp_world *world = *state;
	world->codec_state.forbids_flush = true;
	expect_part(world, "SELECT 1\r\nFLUSHDB\r\n", "-NOPERM");
	world->has_cache = true;
	expect(world, "FLUSHDB\r\n", OK);
	expect_part(world, "SELECT 2\r\nFLUSHDB\r\n", "-NOPERM");
}

static void a_database_follows_the_rights_of_its_connection(void **state)
{
	expect(*state, "SELECT 1\r\nSET a 1\r\n", OK OK);
	shop.may_write = false;
	expect(*state, "FLUSHDB\r\n", "-NOPERM this socket is read-only; nothing was written\r\n");
	expect(*state, "FLUSHALL\r\n", "-NOPERM this socket is read-only; nothing was written\r\n");
	expect(*state, "GET a\r\n", "$1\r\n1\r\n");
}

static void expect_no_keys(struct resp_world *world, const char *error)
{
	static const char *const requests[] = {"GET a\r\n",
					       "SET a 1\r\n",
					       "FLUSHDB\r\n",
					       "FLUSHALL\r\n",
					       "WATCH a\r\n",
					       "KEYS *\r\n",
					       "SCAN 0\r\n",
					       "DBSIZE\r\n",
					       "RAFT.HOLD a 1\r\n",
					       "RAFT.WATCH a\r\n",
					       "EVAL \"return 1\" 0\r\n",
					       "MULTI\r\nDEL a\r\nEXEC\r\n",
					       "MULTI\r\nRAFT.HELD a 1\r\nEXEC\r\n"};
	world->codec_state.may_flush = true;
	world->n_calls = 0;
	for (unsigned k = 0; k < sizeof requests / sizeof requests[0]; k++)
		expect_part(world, requests[k], error);
	assert_int_equal(world->n_calls, 0);
	expect(world, "PUBLISH a x\r\nSELECT 0\r\nMULTI\r\nGET a\r\nEXEC\r\n", ":0\r\n" OK OK QUEUED "*1\r\n$1\r\n0\r\n");
}

static void no_key_is_used_after_a_rejected_select(void **state)
{
	expect(*state, "SET a 0\r\nSELECT 16\r\nPING\r\n", OK "-ERR DB index is out of range\r\n+PONG\r\n");
	expect_no_keys(*state, "-UNSUPPORTED this would use database 0, because SELECT 16 was rejected");
}

static void every_kind_of_rejection_counts(void **state)
{
	static const char *const invalid[] = {"SELECT -1\r\n", "SELECT one\r\n", "SELECT\r\n", "SELECT 1 2\r\n",
					      "MULTI\r\nSELECT -1\r\nDEL a\r\nEXEC\r\n"};
	struct resp_world *world = *state;
	expect(world, "SET a 0\r\n", OK);
	for (unsigned k = 0; k < sizeof invalid / sizeof invalid[0]; k++) {
		expect_part(world, invalid[k], "-ERR ");
		expect_no_keys(world, "because SELECT was rejected");
	}
	expect_part(world, "MULTI\r\nSELECT 1\r\nEXEC\r\n", "-EXECABORT");
	expect_no_keys(world, "because SELECT 1 was rejected");
	expect_part(world, "SUBSCRIBE news\r\nSELECT 2\r\nUNSUBSCRIBE\r\n", "-ERR Can't execute");
	expect_no_keys(world, "because SELECT 2 was rejected");
}

static void no_key_is_used_after_a_select_without_databases(void **state)
{
	struct resp_world *world = *state;
	world->databases = RESP_LOOKUP_NO;
	expect_part(world, "SET a 0\r\nSELECT 1\r\n", "upgrade-redis");
	expect_no_keys(world,
		       "SELECT 1 was rejected; nothing was done. Configure the client for database 0, or run 'raftctl upgrade-redis'");
	key_space_init(&shop, "shop", (const uint8_t *)"me@shop/", strlen("me@shop/"), true);
	expect_part(world, "SET a 0\r\nSELECT 1\r\n", "contains '@'");
	expect_no_keys(world, "SELECT 1 was rejected; nothing was done. Configure the client for database 0\r\n");
}

static void a_select_without_databases_fails_its_transaction_or_script(void **state)
{
	struct resp_world *world = *state;
	world->databases = RESP_LOOKUP_NO;
	expect_part(world, "MULTI\r\nSET a 0\r\nSELECT 1\r\n", "upgrade-redis");
	expect_part(world, "SET a 1\r\nEXEC\r\n", "-EXECABORT");
	assert_false(is_stored(world, "shop/a"));
#define RELEASE_LOCK                                                                                                                       \
	"EVAL 'redis.pcall(\"SELECT\", tonumber(ARGV[1])) local count = 0 for i, key in ipairs(KEYS) do if redis.call(\"get\", key) == "   \
	"ARGV[2] then redis.pcall(\"del\", key) count = count + 1 end end return count' 1 lock "
	expect_part(world, "SELECT 0\r\nSET lock token\r\n" RELEASE_LOCK "2 token\r\n", "upgrade-redis");
	expect(world, RELEASE_LOCK "0 token\r\n", ":1\r\n");
}

static void the_database_cannot_change_under_a_transaction_or_a_lock(void **state)
{
	struct resp_world *world = *state;
	expect(world, "SELECT 1\r\nMULTI\r\nSELECT 1\r\nSET a 1\r\nEXEC\r\n", OK OK QUEUED QUEUED "*2\r\n" OK OK);
	expect_part(world, "MULTI\r\nSELECT 0\r\nDEL a\r\nEXEC\r\n", "-EXECABORT");
	expect_part(world, "SELECT 1\r\nWATCH a\r\nSELECT 0\r\nDEL a\r\n", "because SELECT 0 was rejected");
	world->codec_state.holds = true;
	expect_part(world, "UNWATCH\r\nSELECT 2\r\n", "-UNSUPPORTED the database cannot change");
	expect_part(world, "RESET\r\nDEL a\r\n", "because SELECT 0 was rejected");
	expect(world, "SELECT 1\r\nCOPY a b DB 1\r\n", OK ":1\r\n");
	expect_part(world, "COPY a c DB 0\r\n", "-UNSUPPORTED");
}

static void channels_belong_to_no_database(void **state)
{
	(void)ask(*state, "HELLO 3\r\nSELECT 2\r\nSUBSCRIBE news\r\nSELECT 1\r\n");
	expect(*state, "PUBLISH news x\r\n", ">3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\nx\r\n:1\r\n");
	expect_part(*state, "MULTI\r\nSET a 1\r\nPUBLISH news y\r\nEXEC\r\n", "$4\r\nnews\r\n$1\r\ny\r\n");
	assert_true(is_stored(*state, ".raft-http/db/shop/@1/a"));
}

static void a_pattern_gets_the_notifications_of_every_database_that_it_matches(void **state)
{
	static const struct {
		const char *pattern;
		unsigned databases; /* This has a bit for each database in which the pattern gets the notification of SET a. */
	} cases[] = {
		{"*", 0xffff},
		{"__keyevent@*__:set", 0xffff},
		{"__key*__:a", 0xffff},
		{"__keyspace@?__:*", 0x03ff},
		{"__keyspace@1*", 0xfc02},
		{"__keyevent@[03]__:*", 0x0009},
		{"__key*@1__:set", 0x0002},
		{"__keyspace@12__:a", 0x1000},
		{"__keyevent@*__:del", 0},
	};
	struct resp_world *world = *state;
	char request[64], folder[32];
	(void)ask(world, "HELLO 3\r\n");
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		world->subscribed.n = 0;
		(void)snprintf(request, sizeof request, "PUNSUBSCRIBE\r\nPSUBSCRIBE %s\r\n", cases[k].pattern);
		(void)ask(world, request);
		for (unsigned database = 0; database < 16; database++) {
			const bool is_expected = (cases[k].databases >> database & 1) != 0;
			(void)snprintf(request, sizeof request, "SELECT %u\r\nSET a 1\r\n", database);
			assert_int_equal(strstr(ask(world, request), "pmessage") != NULL, is_expected);
			const int size = snprintf(folder, sizeof folder, ".raft-http/db/shop/@%u/a", database);
			const struct kv_watch_prefix key = {
				.bytes = (const uint8_t *)folder, .size = (uint16_t)size, .kind = KV_PREFIX_NAMES};
			assert_true(!is_expected || database == 0 || cover_has(&world->subscribed, key));
		}
	}
}

static void only_a_connection_in_database_0_gets_its_values(void **state)
{
	(void)ask(*state, "HELLO 3\r\nSELECT 3\r\n");
	expect_part(*state, "SUBSCRIBE news __changes__:a\r\n", "-UNSUPPORTED the channels __changes__:KEY exist only in database 0");
	expect_part(*state, "PSUBSCRIBE \\__changes__:*\r\n", "-UNSUPPORTED");
	expect_part(*state, "SELECT 0\r\nSELECT 16\r\nPSUBSCRIBE __changes__:*\r\n", "-UNSUPPORTED the channels");
	expect(*state, "SELECT 0\r\nSET a 1\r\n", OK OK);
	expect_part(*state, "PSUBSCRIBE __changes__:*\r\nSELECT 0\r\nSET a zero\r\n", " zero\r\n");
	expect_part(*state, "SELECT 3\r\n", "-UNSUPPORTED the database cannot change during a subscription to __changes__:KEY");
	expect_part(*state, "PUNSUBSCRIBE\r\nSELECT 3\r\n", ":0\r\n" OK);
}

/* Asks for one key after the cursor. Returns the next cursor, or 0 after an error. */
static unsigned long long scan(struct resp_world *world, unsigned long long cursor)
{
	char request[64];
	(void)snprintf(request, sizeof request, "SCAN %llu COUNT 1\r\n", cursor);
	const char *reply = ask(world, request);
	return reply[0] == '*' ? strtoull(strchr(reply + strlen("*2\r\n"), '\n') + 1, NULL, 10) : 0;
}

static void reconnect(struct resp_world *world, const struct key_space *space)
{
	world->codec_state.codec->end(&world->codec_state);
	world->codec_state.space = space;
}

static void a_neighbour_cannot_displace_a_cursor(void **state)
{
	static struct key_space neighbours[2];
	struct resp_world *world = *state;
	key_space_init(&neighbours[0], "reports", shop.prefix, shop.prefix_size, false);
	key_space_init(&neighbours[1], "", NULL, 0, true);
	expect(world, "MSET a 1 b 1 c 1\r\n", OK);
	const unsigned long long paused = scan(world, 0);
	for (unsigned k = 0; k < 2; k++) {
		reconnect(world, &neighbours[k]);
		assert_int_equal(scan(world, paused), 0);
		const unsigned long long abandoned = scan(world, 0);
		for (unsigned n = 0; n < 3000; n++)
			assert_int_not_equal(scan(world, 0), 0);
		assert_int_equal(scan(world, abandoned), 0); /* The number of cursors is bounded. */
	}
	reconnect(world, &shop);
	assert_int_not_equal(scan(world, paused), 0);
}

static void a_long_scan_does_not_displace_one_that_pauses(void **state)
{
	char request[32];
	for (unsigned k = 0; k < 3000; k++) {
		(void)snprintf(request, sizeof request, "SET k%u 1\r\n", k);
		expect(*state, request, OK);
	}
	const unsigned long long paused = scan(*state, 0), first = scan(*state, 0);
	unsigned n_pages = 1;
	for (unsigned long long cursor = first; cursor != 0; n_pages++)
		cursor = scan(*state, cursor);
	assert_int_equal(n_pages, 3000);
	assert_int_equal(scan(*state, first), 0); /* The number of continued cursors is bounded too. */
	assert_int_not_equal(scan(*state, paused), 0);
	assert_int_not_equal(scan(*state, paused), 0); /* A client may repeat a SCAN whose reply was lost. */
	expect(*state, "SELECT 1\r\nMSET l 1 m 1\r\n", OK OK);
	assert_int_equal(scan(*state, paused), 0);
}

/* A member of 1.1 ignores the limit of a count. */
static void ignore_limit(struct resp_world *world, const struct request_call *call)
{
	(void)world;
	if (call->range != NULL)
		((struct kv_range *)call->range)->limit = 0;
}

static void fail_third_part(struct resp_world *world, const struct request_call *call)
{
	(void)call;
	world->fails = world->n_calls == 3;
}

static void info_has_the_expiring_keys_and_the_memory_of_all_databases(void **state)
{
	struct resp_world *world = *state;
	expect(world, "SET a 0\r\nSET b 0 EX 9\r\nSELECT 1\r\nSET a 1 EX 9\r\nSELECT 10\r\nSET a 1 EX 9\r\nSET b 1 EX 9\r\n",
	       OK OK OK OK OK OK OK);
	expect_part(world, "INFO\r\n", "db0:keys=2,expires=1\r\ndb1:keys=1,expires=1\r\ndb10:keys=2,expires=2\r\n");
	expect_part(world, "INFO memory\r\n", "used_memory:288\r\n");
	expect_part(world, "PERSIST a\r\nDEL b\r\nINFO keyspace\r\n", "db10:keys=1,expires=0\r\n");
	world->before_call = ignore_limit;
	expect_part(world, "INFO memory keyspace\r\n",
		    "# Memory\r\nmaxmemory_policy:noeviction\r\n\r\n# Keyspace\r\ndb0:keys=2,subexpiry=0\r\n");
	world->before_call = fail_third_part;
	world->n_calls = 0;
	expect_part(world, "INFO memory\r\n", "# Memory\r\nmaxmemory_policy:noeviction\r\n");
}

/* The size of a value decides whether the store changes a record in place when its TTL comes or goes. */
static void info_follows_the_ttls_of_values_of_all_sizes(void **state)
{
	char request[64];
	for (int k = 0; k < 500; k++) {
		(void)snprintf(request, sizeof request, "SET k%d %0*d\r\nEXPIRE k%d 9\r\n", k, 1 + (k % 16), 0, k);
		expect(*state, request, OK ":1\r\n");
	}
	expect_part(*state, "INFO keyspace\r\n", "db0:keys=500,expires=500\r\n");
	for (int k = 0; k < 400; k++) {
		(void)snprintf(request, sizeof request, "%s k%d\r\n", k < 200 ? "PERSIST" : "DEL", k);
		expect(*state, request, ":1\r\n");
	}
	expect_part(*state, "INFO keyspace\r\n", "db0:keys=300,expires=100\r\n");
}

static void without_a_leader_select_ends_the_connection(void **state)
{
	struct resp_world *world = *state;
	world->databases = RESP_LOOKUP_NO_LEADER;
	expect(world, "SELECT 0\r\n", OK);
	expect_part(world, "FLUSHALL\r\n", "-NOMAJORITY");
	assert_false(world->ended);
	expect_part(world, "SELECT 1\r\n", "-NOMAJORITY");
	assert_true(world->ended);
}

static void only_a_client_that_the_switch_would_help_awaits_it(void **state)
{
	struct resp_world *world = *state;
	world->databases = RESP_LOOKUP_NO;
	expect_part(world, "SELECT 1\r\n", "upgrade-redis");
	assert_true(resp_awaits_databases(world->resp, &world->codec_state));
	expect(world, "SELECT 0\r\n", OK);
	assert_false(resp_awaits_databases(world->resp, &world->codec_state));
	world->databases = RESP_LOOKUP_YES;
	key_space_init(&shop, "shop", (const uint8_t *)"me@shop/", strlen("me@shop/"), true);
	expect_part(world, "SELECT 1\r\n", "contains '@'");
	assert_false(resp_awaits_databases(world->resp, &world->codec_state));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_database_has_its_own_keys),
		TEST(a_change_waits_for_the_earlier_replies),
		TEST(flushdb_empties_one_database_and_flushall_all),
		TEST(a_flushall_that_has_deleted_keys_does_not_say_that_nothing_was_written),
		TEST(an_explicit_prohibition_exempts_only_a_cache),
		TEST(a_database_follows_the_rights_of_its_connection),
		TEST(no_key_is_used_after_a_rejected_select),
		TEST(every_kind_of_rejection_counts),
		TEST(no_key_is_used_after_a_select_without_databases),
		TEST(a_select_without_databases_fails_its_transaction_or_script),
		TEST(the_database_cannot_change_under_a_transaction_or_a_lock),
		TEST(channels_belong_to_no_database),
		TEST(a_pattern_gets_the_notifications_of_every_database_that_it_matches),
		TEST(only_a_connection_in_database_0_gets_its_values),
		TEST(a_neighbour_cannot_displace_a_cursor),
		TEST(a_long_scan_does_not_displace_one_that_pauses),
		TEST(info_has_the_expiring_keys_and_the_memory_of_all_databases),
		TEST(info_follows_the_ttls_of_values_of_all_sizes),
		TEST(without_a_leader_select_ends_the_connection),
		TEST(only_a_client_that_the_switch_would_help_awaits_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
