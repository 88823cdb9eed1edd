/* Tests Redis commands byte for byte against an in-memory store. redis-server 7.0 gives the same replies. */
#include "tests/unit/bridge/proxy/resp/resp_world.h"

#include "bridge/proxy/resp/scripts/scripts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static int set_up(void **state)
{
	struct resp_world *world = malloc(sizeof *world);
	assert_non_null(world);
	resp_world_init(world, &key_space_all);
	*state = world;
	return 0;
}

static int tear_down(void **state)
{
	resp_world_fini(*state);
	free(*state);
	return 0;
}

/* Sends the requests and asserts the replies. With NULL, any reply is accepted. */
static void expect(struct resp_world *world, const char *requests, const char *replies)
{
	resp_world_feed(world, requests, strlen(requests));
	char *text = calloc(1, world->out.len + 1);
	assert_non_null(text);
	if (world->out.len > 0)
		memcpy(text, world->out.bytes + world->out.at, world->out.len);
	if (replies != NULL)
		assert_string_equal(text, replies);
	free(text);
	buffer_release(&world->pool, &world->out);
}

static void values_are_set_on_conditions(void **state)
{
	expect(*state, "SET a 1 XX\r\nSET a 1 NX\r\nSET a 2 NX GET\r\nSET a 2 XX GET\r\nGET a\r\n",
	       "$-1\r\n+OK\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n2\r\n");
	expect(*state, "SET a 3 IFEQ 1\r\nSET a 3 IFEQ 2\r\nSET b 1 IFEQ 1\r\nSET b 1 IFNE 1\r\n", "$-1\r\n+OK\r\n$-1\r\n+OK\r\n");
	expect(*state, "SETNX a 1\r\nSETNX c 1\r\nMSETNX c 1 d 1\r\nEXISTS a a d\r\n", ":0\r\n:1\r\n:0\r\n:2\r\n");
	expect(*state, "SET a 1 NX XX\r\nSET a 1 EX 0\r\nSET a 1 EX x\r\n",
	       "-ERR syntax error\r\n-ERR invalid expire time in 'set' command\r\n-ERR value is not an integer or out "
	       "of "
	       "range\r\n");
}

static void a_value_that_is_set_loses_its_ttl(void **state)
{
	expect(*state,
	       "SET a 1 EX 100\r\nTTL a\r\nINCR a\r\nTTL a\r\nSET a 1 KEEPTTL\r\nPTTL a\r\nSET a 1\r\nTTL a\r\nTTL "
	       "b\r\n",
	       "+OK\r\n:100\r\n:2\r\n:100\r\n+OK\r\n:100000\r\n+OK\r\n:-1\r\n:-2\r\n");
	expect(*state,
	       "EXPIRE a 10 GT\r\nEXPIRE a 10 LT\r\nEXPIRE a 5 NX\r\nEXPIRE a 20 GT\r\nPERSIST a\r\nPERSIST "
	       "a\r\nEXPIRE a -1\r\nGET a\r\n",
	       ":0\r\n:1\r\n:0\r\n:1\r\n:1\r\n:0\r\n:1\r\n$-1\r\n");
}

/* Handlers continue after an error. Nothing of what they do then may show. */
static void the_first_error_is_the_whole_reply(void **state)
{
	expect(*state, "COMMAND LIST x\r\nPING a b\r\nSCAN x TYPE list\r\n",
	       "-ERR syntax error\r\n-ERR wrong number of arguments for 'ping' command\r\n-ERR invalid cursor\r\n");
	expect(*state, "SET \"\" 1 EX x\r\nSETRANGE \"\" -1 x\r\n",
	       "-LIMIT the key is empty; raft-kv does not support empty keys\r\n-ERR offset is out of range\r\n");
	expect(*state, "MULTI\r\nSET a 1 EX x\r\nMSET b 1 c\r\nEXISTS a b\r\nEXEC\r\n",
	       "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n-ERR value is not an integer or out of range\r\n"
	       "-ERR wrong number of arguments for 'mset' command\r\n:0\r\n");
}

static void numbers_stay_numbers(void **state)
{
	expect(*state, "INCR n\r\nDECRBY n 11\r\nINCRBYFLOAT n 0.5\r\nINCR n\r\n",
	       ":1\r\n:-10\r\n$4\r\n-9.5\r\n-ERR value is not an integer or out of range\r\n");
	expect(*state, "SET n 9223372036854775807\r\nINCR n\r\nGET n\r\n",
	       "+OK\r\n-ERR increment or decrement would overflow\r\n$19\r\n9223372036854775807\r\n");
}

static void a_transaction_runs_all_commands_on_one_state(void **state)
{
	expect(*state, "MULTI\r\nSET a x\r\nINCR a\r\nGET a\r\nPING\r\nEXEC\r\n",
	       "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n+OK\r\n-ERR value is not an integer or out of "
	       "range\r\n$1\r\nx\r\n+PONG\r\n");
	expect(*state, "MULTI\r\nGET\r\nEXEC\r\nEXEC\r\n",
	       "+OK\r\n-ERR wrong number of arguments for 'get' command\r\n-EXECABORT Transaction discarded because of "
	       "previous errors.\r\n-ERR EXEC without MULTI\r\n");
}

static void a_watched_key_that_changed_ends_the_transaction(void **state)
{
	expect(*state, "WATCH a b\r\nSET b 1\r\nMULTI\r\nSET a 1\r\nEXEC\r\nGET a\r\n", "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n$-1\r\n");
	expect(*state, "WATCH a b\r\nSET c 1\r\nMULTI\r\nSET a 1\r\nEXEC\r\nMULTI\r\nEXEC\r\n",
	       "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n+OK\r\n*0\r\n");
	expect(*state, "WATCH a\r\nEXPIRE a 10\r\nMULTI\r\nEXEC\r\n", "+OK\r\n:1\r\n+OK\r\n*-1\r\n");
}

static void a_thousand_keys_can_be_watched(void **state)
{
	char request[8192] = "WATCH";
	size_t size = strlen(request);

	for (unsigned k = 0; k < 1000; k++)
		size += (size_t)snprintf(request + size, sizeof request - size, " k%u", k);
	(void)snprintf(request + size, sizeof request - size, "\r\nWATCH another\r\nMULTI\r\nEXEC\r\n");
	expect(*state, request, "+OK\r\n-LIMIT more than 1000 keys are watched; EXEC will do nothing\r\n+OK\r\n*-1\r\n");
}

static void a_watch_without_a_reply_ends_the_transaction(void **state)
{
	struct resp_world *world = *state;
	world->fails = true;
	world->problem = LINE_E_NO_QUORUM;
	expect(world, "WATCH a\r\n", "-NOMAJORITY no leader with a quorum replied in time\r\n");
	world->fails = false;
	expect(world, "MULTI\r\nSET a 1\r\nEXEC\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n$-1\r\n");
}

static void expect_no_word(struct resp_world *world, const char *request, const char *const *words, size_t n)
{
	world->fails = true;
	for (enum line_error error = LINE_E_BAD_REQUEST; error <= LINE_E_DENIED; error++) {
		world->problem = error;
		resp_world_feed(world, request, strlen(request));
		assert_true(world->out.len > 3 && world->out.bytes[world->out.at] == '-');
		for (size_t k = 0; k < n; k++)
			assert_int_not_equal(memcmp(world->out.bytes + world->out.at + 1, words[k], strlen(words[k])), 0);
		buffer_release(&world->pool, &world->out);
	}
}

/* No error reply may begin with a word such as LOADING or TRYAGAIN, because client libraries would then retry the request or the whole
 * pipeline. */
static void no_error_makes_a_client_retry(void **state)
{
	static const char *const words[] = {"LOADING",	  "READONLY", "TRYAGAIN", "CLUSTERDOWN", "MASTERDOWN",
					    "NOREPLICAS", "MOVED",    "ASK",	  "BUSY",	 "ERR max number"};
	expect_no_word(*state, "SET a 1\r\n", words, sizeof words / sizeof words[0]);
}

/* These error replies must not begin with a word such as ERR. For such errors phpredis throws no exception but returns false, as it does
 * for a missing key. */
static void no_error_looks_like_a_missing_key(void **state)
{
	static const char *const words[] = {"ERR", "NOQUORUM", "NOGOODSLAVE", "NOSCRIPT", "WRONGTYPE", "BUSYGROUP", "NOGROUP"};
	static const char *const requests[] = {"HGET a b\r\n", "SELECT 1\r\n",	    "EVAL \"return 1\" 0\r\n",	  "GET \"\"\r\n",
					       "SCAN 77\r\n",  "COPY a b DB 1\r\n", "EVAL_RO \"return 1\" 0\r\n", "SPUBLISH a b\r\n"};
	expect_no_word(*state, "GET a\r\n", words, sizeof words / sizeof words[0]);
	for (size_t k = 0; k < sizeof requests / sizeof requests[0]; k++)
		expect_no_word(*state, requests[k], words, sizeof words / sizeof words[0]);
}

/* Every error reply to the incr script of django-redis must have the code LOADING. After any other code, django-redis falls back to GET
 * and SET, and loses concurrent increments. */
static void counters_of_django_have_an_error_of_their_own(void **state)
{
	static const char request[] = "EVAL \"return redis.call('INCRBY', KEYS[1], ARGV[1])\" 1 n 5\r\n";
	struct resp_world *world = *state;
	expect(world, request, ":5\r\n");
	world->fails = true;
	for (enum line_error error = LINE_E_BAD_REQUEST; error <= LINE_E_DENIED; error++) {
		world->problem = error;
		resp_world_feed(world, request, strlen(request));
		assert_memory_equal(world->out.bytes + world->out.at, "-LOADING ", 9);
		buffer_release(&world->pool, &world->out);
	}
}

static void a_scan_returns_every_key_once(void **state)
{
	struct resp_world *world = *state;
	char request[64], cursor[32] = "0";
	unsigned n = 0;
	expect(world, "MSET k1 1 k2 1 k3 1 k4 1 k5 1 other 1\r\n", "+OK\r\n");
	do {
		(void)snprintf(request, sizeof request, "SCAN %s MATCH k* COUNT 2\r\n", cursor);
		resp_world_feed(world, request, strlen(request));
		const char *text = (const char *)world->out.bytes + world->out.at;
		assert_int_equal(sscanf(text, "*2\r\n$%*u\r\n%31[0-9]", cursor), 1);
		for (size_t k = 0; k + 1 < world->out.len; k++)
			n += text[k] == '\n' && text[k + 1] == 'k';
		buffer_release(&world->pool, &world->out);
	} while (strcmp(cursor, "0") != 0);
	assert_int_equal(n, 5);
	expect(world, "SCAN 77\r\nKEYS k[1-2]\r\nDBSIZE\r\n",
	       "-LIMIT invalid cursor; start over with cursor 0\r\n*2\r\n$2\r\nk1\r\n$2\r\nk2\r\n:6\r\n");
}

static void locks_compare_tokens(void **state)
{
	expect(*state,
	       "EVAL \"return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])\" 1 lock a 1000\r\n"
	       "EVAL \"return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])\" 1 lock b 1000\r\n",
	       "+OK\r\n$-1\r\n");
	/* An expiry time that overflows is rejected, as in SET. */
	expect(*state,
	       "EVAL \"return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])\" 1 late a "
	       "9223372036854775807\r\n"
	       "EXISTS late\r\n",
	       "-ERR invalid expire time in script\r\n:0\r\n");
	/* Scripts are recognized regardless of comments, whitespace and letter case. */
	expect(*state,
	       "EVAL \"if redis.call('GET',KEYS[1])==ARGV[1] then -- mine\\n return redis.call('DEL',KEYS[1]) else "
	       "return 0 end\" 1 "
	       "lock b\r\nEVALSHA 4ca238f611c9d0ae4e9a75a5dbac22aedc1c44d3 1 lock a\r\nDELEX lock IFEQ b\r\nDELIFEQ "
	       "lock a\r\n",
	       ":0\r\n-NOSCRIPT No matching script. Please use EVAL.\r\n:0\r\n:1\r\n");
	expect(*state,
	       "SET lock a PX 5000\r\nEVAL \"return { redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1]) }\" 1 "
	       "lock\r\nEVAL \"return { redis.call('get', KEYS[1]), redis.call('pttl', KEYS[1]) }\" 1 other\r\n",
	       "+OK\r\n*2\r\n$1\r\na\r\n:5000\r\n*2\r\n$-1\r\n:-2\r\n");
}

static void info_has_only_what_is_asked_and_known(void **state)
{
	static const struct key_space part = {.name = "app", .prefix_size = 2, .prefix = (const uint8_t *)"a/", .may_write = true};
	struct resp_world *world = *state;
	expect(world, "MSET a/1 1 b 2\r\nSET a/2 1 EX 100\r\nINFO keyspace\r\n",
	       "+OK\r\n+OK\r\n$34\r\n# Keyspace\r\ndb0:keys=3,expires=1\r\n\r\n");
	expect(world, "INFO memory\r\n", "$73\r\n# Memory\r\nused_memory:5000\r\nmaxmemory:9000\r\nmaxmemory_policy:noeviction\r\n\r\n");
	char server[200];
	(void)snprintf(server, sizeof server,
		       "$%zu\r\n# "
		       "Server\r\nredis_version:7.2.4\r\nredis_mode:standalone\r\narch_bits:64\r\nraft_kv_version:%s\r\n"
		       "uptime_in_seconds:90\r\n\r\n",
		       108 + strlen(RAFT_KV_VERSION), RAFT_KV_VERSION);
	expect(world, "INFO server\r\n", server);
	/* The replication section is empty, because this bridge knows no leader. */
	expect(world, "INFO replication\r\nINFO commandstats\r\n", "$15\r\n# Replication\r\n\r\n$0\r\n\r\n");
	world->codec_state.space = &part;
	expect(world, "INFO keyspace memory\r\n",
	       "$91\r\n# Memory\r\nused_memory:80\r\nmaxmemory_policy:noeviction\r\n\r\n# Keyspace\r\ndb0:keys=2,expires=1\r\n\r\n");
}

static void info_counts_values_that_were_there(void **state)
{
	expect(*state,
	       "SET a 1\r\nGET a\r\nGET b\r\nMGET a b c\r\nGETDEL a\r\nMULTI\r\nGET a\r\nEXEC\r\nDEL a\r\nINFO "
	       "stats\r\n",
	       "+OK\r\n$1\r\n1\r\n$-1\r\n*3\r\n$1\r\n1\r\n$-1\r\n$-1\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n:"
	       "0\r\n"
	       "$142\r\n# "
	       "Stats\r\ntotal_connections_received:1\r\ntotal_commands_processed:9\r\ntotal_error_replies:0\r\n"
	       "keyspace_hits:3\r\nkeyspace_misses:4\r\nevicted_keys:0\r\n\r\n");
}

/* CONFIG GET omits maxmemory inside MULTI and for a key prefix without a quota. Replying "0" would mean unlimited. */
static void config_has_the_memory_limit_of_info(void **state)
{
	static const struct key_space part = {.name = "app", .prefix_size = 2, .prefix = (const uint8_t *)"a/", .may_write = true};
	struct resp_world *world = *state;
	expect(world, "CONFIG GET maxmemory*\r\nCONFIG GET save maxmemory\r\nCONFIG GET nothing\r\n",
	       "*4\r\n$9\r\nmaxmemory\r\n$4\r\n9000\r\n$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n"
	       "*4\r\n$9\r\nmaxmemory\r\n$4\r\n9000\r\n$4\r\nsave\r\n$0\r\n\r\n*0\r\n");
	expect(world, "CONFIG GET requirepass\r\n", "*2\r\n$11\r\nrequirepass\r\n$0\r\n\r\n");
	expect(world, "MULTI\r\nCONFIG GET maxmemory\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n*0\r\n");
	world->codec_state.space = &part;
	expect(world, "CONFIG GET maxmemory\r\n", "*0\r\n");
	world->codec_state.space = &key_space_all;
	world->fails = true;
	expect(world, "CONFIG GET maxmemory*\r\n", "*2\r\n$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n");
}

static void version_3_has_its_own_null_and_maps(void **state)
{
	expect(*state, "HELLO 3 SETNAME me\r\nGET a\r\nCLIENT GETNAME\r\nRESET\r\nGET a\r\n",
	       "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:"
	       "1\r\n$4\r\nmode\r\n"
	       "$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n_\r\n$2\r\nme\r\n+RESET\r\n$-"
	       "1\r\n");
}

static void a_listener_gets_messages(void **state)
{
	expect(*state, "SUBSCRIBE a\r\nGET a\r\nPING\r\nUNSUBSCRIBE\r\nGET a\r\n",
	       "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n-ERR Can't execute 'get': only (P|S)SUBSCRIBE / "
	       "(P|S)UNSUBSCRIBE / "
	       "PING / QUIT / RESET are allowed in this context\r\n*2\r\n$4\r\npong\r\n$0\r\n\r\n"
	       "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:0\r\n$-1\r\n");
	expect(*state, "HELLO 9\r\nPUBLISH a x\r\n", "-NOPROTO unsupported protocol version\r\n:0\r\n");
	resp_world_feed(*state, "HELLO 3\r\n", 9);
	buffer_release(&((struct resp_world *)*state)->pool, &((struct resp_world *)*state)->out);
	expect(*state, "PSUBSCRIBE a*\r\nPUBLISH ab x\r\nPUBLISH b x\r\n",
	       ">3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:1\r\n>4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$2\r\nab\r\n$"
	       "1\r\nx\r\n:1\r\n:0\r\n");
}

static void a_key_space_is_not_seen(void **state)
{
	struct resp_world world;
	struct key_space space;
	(void)state;
	key_space_init(&space, "app", (const uint8_t *)"app/", 4, true);
	resp_world_init(&world, &space);
	expect(&world, "SET a 1\r\nKEYS *\r\nWATCH a\r\nMULTI\r\nINCR a\r\nEXEC\r\nRENAME a b\r\nRANDOMKEY\r\n",
	       "+OK\r\n*1\r\n$1\r\na\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n+OK\r\n$1\r\nb\r\n");
	world.codec_state.space = &key_space_all;
	expect(&world, "KEYS *\r\n", "*1\r\n$5\r\napp/b\r\n");
	resp_world_fini(&world);
}

#define N_LARGE 70u /* 70 values of 1 MiB exceed what a request may change */

/* Sends `command`, then `format` for each of the N_LARGE keys, then `end`. */
static void feed_large(struct resp_world *world, const char *command, const char *format, const char *end)
{
	char text[4096];
	int size = snprintf(text, sizeof text, "%s", command);
	for (unsigned k = 10; k < 10 + N_LARGE; k++)
		size += snprintf(text + size, sizeof text - (size_t)size, format, k);
	(void)snprintf(text + size, sizeof text - (size_t)size, "%s\r\n", end);
	resp_world_feed(world, text, strlen(text));
}

/* Sends a SET with a value of `value_size` bytes. */
static void feed_set(struct resp_world *world, const char *key, uint32_t value_size)
{
	char *text = malloc(value_size + 64);
	assert_non_null(text);
	int size = snprintf(text, 64, "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%u\r\n", strlen(key), key, value_size);
	memset(text + size, 'v', value_size);
	memcpy(text + size + value_size, "\r\n", 3);
	resp_world_feed(world, text, (size_t)size + value_size + 2);
	free(text);
}

static void set_large(struct resp_world *world)
{
	char key[16];
	for (unsigned k = 0; k < N_LARGE; k++) {
		(void)snprintf(key, sizeof key, "%u", 10 + k);
		feed_set(world, key, KV_VALUE_SIZE_MAX);
		expect(world, "", "+OK\r\n");
	}
}

static void a_transaction_may_be_as_large_as_a_value(void **state)
{
	struct resp_world *world = *state;
	expect(world, "MULTI\r\n", "+OK\r\n");
	feed_set(world, "a", KV_VALUE_SIZE_MAX);
	expect(world, "EXPIRE a 100\r\nEXEC\r\nSTRLEN a\r\nTTL a\r\n", "+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n:1048576\r\n:100\r\n");
	expect(world, "MULTI\r\n", "+OK\r\n");
	feed_set(world, "b", KV_VALUE_SIZE_MAX / 2);
	feed_set(world, "c", KV_VALUE_SIZE_MAX / 2);
	expect(world, "EXEC\r\n", "+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
	expect(world, "MULTI\r\n", "+OK\r\n");
	feed_set(world, "d", KV_VALUE_SIZE_MAX / 2);
	feed_set(world, "e", KV_VALUE_SIZE_MAX / 2 + 8192);
	expect(world, "EXEC\r\nEXISTS d e\r\nMULTI\r\nSET d 1\r\nEXEC\r\n",
	       "+QUEUED\r\n+QUEUED\r\n-LIMIT the transaction is larger than 1 MiB; nothing was written. " RESP_MULTI_ADVICE
	       "\r\n:0\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

#define LIMIT_TEXT "a request changes at most 64 MiB of values, old and new, and returns at most 1 MiB; use several requests\r\n"

/* A request must fail if the store skipped some of its operations because of a size limit, even if its last operation succeeds. */
static void writes_that_were_skipped_are_an_error(void **state)
{
	struct resp_world *world = *state;
	set_large(world);
	feed_large(world, "MSET", " %u x", " last x");
	expect(world, "STRLEN 72\r\nSTRLEN 73\r\nGET last\r\n",
	       "-LIMIT 7 of 71 keys were skipped, and all others were processed: " LIMIT_TEXT ":1\r\n:1048576\r\n$1\r\nx\r\n");
	set_large(world);
	feed_large(world, "RAFT.TXN", " PUT %u x", " GET last");
	expect(world, "STRLEN 10\r\n", "-LIMIT nothing was written: " LIMIT_TEXT ":1048576\r\n");
	set_large(world);
	feed_large(world, "MULTI\r\nDEL", " %u", "\r\nGET last\r\nEXEC");
	expect(world, "",
	       "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-LIMIT 6 of 70 keys were skipped, and all others were processed: " LIMIT_TEXT
	       "$1\r\nx\r\n");
	feed_large(world, "DEL", " %u", "");
	expect(world, "", ":6\r\n");
}

#define VALUES_TEXT "-LIMIT the values have more than 1 MiB together; read fewer keys in one request\r\n"

/* The whole reply is an error, because client libraries would return an error inside an array as a value. */
static void values_that_were_skipped_are_an_error(void **state)
{
	struct resp_world *world = *state;
	expect(world, "SETRANGE a 599999 a\r\nSETRANGE b 599999 b\r\nSET c c\r\n", ":600000\r\n:600000\r\n+OK\r\n");
	expect(world, "RAFT.TXN GET a GET b GET c\r\n", VALUES_TEXT);
	expect(world, "MULTI\r\nMGET a b\r\nINCR n\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" VALUES_TEXT ":1\r\n");
	expect(world, "RAFT.TXN PUT c d GET a GET b\r\nGET c\r\n", "-LIMIT nothing was written: " LIMIT_TEXT "$1\r\nc\r\n");
	expect(world, "MULTI\r\nRAFT.TXN PUT c d GET a GET b\r\nEXEC\r\n",
	       "+OK\r\n+QUEUED\r\n*1\r\n-LIMIT 1 of 3 keys were skipped, and all others were processed: " LIMIT_TEXT);
	expect(world, "MGET c n\r\n", "*2\r\n$1\r\nd\r\n$1\r\n1\r\n");
}

static void a_connection_is_described_with_all_fields(void **state)
{
	struct resp_world *world = *state;
	expect(world, "CLIENT INFO\r\n",
	       "$244\r\nid=1 addr=:0 laddr=:0 fd=0 name= age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 "
	       "qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=client|info "
	       "user=default redir=-1 resp=2 lib-name= lib-ver=\n\r\n");
	expect(world, "HELLO 3 SETNAME me\r\nSUBSCRIBE a b\r\nPSUBSCRIBE c*\r\nUNSUBSCRIBE a\r\n", NULL);
	resp_world_feed(world, "CLIENT LIST\r\n", 13);
	static const char *const parts[] = {" name=me ", " flags=P ", " sub=1 psub=1 ", " cmd=client|list ", " resp=3 "};
	for (size_t k = 0; k < sizeof parts / sizeof parts[0]; k++)
		assert_non_null(memmem(world->out.bytes + world->out.at, world->out.len, parts[k], strlen(parts[k])));
}

static void subcommands_of_redis_are_rejected_as_such(void **state)
{
	/* These are all subcommands of redis-server 7.0 that raft-kv lacks. */
	static const char *const names[] = {
		"CLIENT CACHING",	   "CLIENT GETREDIR",	  "CLIENT KILL",    "CLIENT PAUSE",    "CLIENT REPLY",
		"CLIENT TRACKING",	   "CLIENT TRACKINGINFO", "CLIENT UNBLOCK", "CLIENT UNPAUSE",  "COMMAND DOCS",
		"COMMAND GETKEYSANDFLAGS", "CONFIG REWRITE",	  "LATENCY DOCTOR", "LATENCY GRAPH",   "MEMORY DOCTOR",
		"MEMORY MALLOC-STATS",	   "MEMORY PURGE",	  "MEMORY STATS",   "OBJECT REFCOUNT", "PUBSUB SHARDCHANNELS",
		"PUBSUB SHARDNUMSUB",	   "SCRIPT DEBUG",	  "SCRIPT KILL",
	};
	struct resp_world *world = *state;
	char request[64];
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
		int size = snprintf(request, sizeof request, "%s x\r\n", names[k]);
		resp_world_feed(world, request, (size_t)size);
		assert_memory_equal(world->out.bytes + world->out.at, "-ERR unknown subcommand '", 25);
		/* the error gives specific advice instead of pointing to HELP */
		assert_null(memmem(world->out.bytes + world->out.at, world->out.len, "HELP", 4));
		buffer_release(&world->pool, &world->out);
	}
	expect(world, "Client Tracking ON\r\n",
	       "-ERR unknown subcommand 'Tracking': raft-kv keeps no list of the keys that a client has "
	       "read; use RAFT.WATCH to follow changes\r\n");
	expect(world, "CLIENT TRACK ON\r\n", "-ERR unknown subcommand 'TRACK'. Try CLIENT HELP.\r\n");
	expect(world, "CLIENT|TRACKING ON\r\n", "-ERR unknown command 'CLIENT|TRACKING', with args beginning with: 'ON' \r\n");
	expect(world, "MULTI\r\nCLIENT REPLY OFF\r\n", NULL);
	expect(world, "EXEC\r\n", "-EXECABORT Transaction discarded because of previous errors.\r\n");
}

static void every_command_is_found(void **state)
{
	char request[64];
	struct resp_world *world = *state;
	static const char *const names[] = {"append", "watch", "command|getkeys", "expiretime"};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
		(void)snprintf(request, sizeof request, "COMMAND INFO %s\r\n", names[k]);
		resp_world_feed(world, request, strlen(request));
		bool found = memcmp(world->out.bytes + world->out.at, "*1\r\n*10", 7) == 0;
		assert_int_equal(found, strchr(names[k], '|') == NULL);
		buffer_release(&world->pool, &world->out);
	}
	resp_world_feed(world, "*1\r\n$2\r\n\0a\r\n", 12); /* a command name with a NUL byte */
	expect(world, "", "-ERR unknown command '', with args beginning with: \r\n");
	expect(world, "LPUSH a b\r\n",
	       "-UNSUPPORTED 'lpush' is not supported: raft-kv has no lists; use a key for each element, or a value "
	       "with all "
	       "of them\r\n");
}

/* Sends `begin` and discards that unfinished request, as the bridge does when it is out of memory. Then sends `rest` in chunks of
 * `piece` bytes. */
static void expect_skipped(const char *begin, const char *rest, size_t piece, const char *replies)
{
	struct resp_world world;
	resp_world_init(&world, &key_space_all);
	resp_world_feed(&world, begin, strlen(begin));
	assert_true(world.in.len > 0);
	(world.codec_state.codec->skip)(&world.codec_state, world.in.bytes + world.in.at, world.in.len);
	buffer_release(&world.pool, &world.in);
	for (size_t at = 0, len = strlen(rest); at < len; at += piece)
		resp_world_feed(&world, rest + at, len - at < piece ? len - at : piece);
	expect(&world, "", replies);
	resp_world_fini(&world);
}

static void a_skipped_request_ends_where_it_ends(void **state)
{
	(void)state;
	for (size_t piece = 1; piece < 40; piece += 6) {
		expect_skipped("SET k aaaa", "aaa\r\nPING\r\n", piece, "+PONG\r\n");
		expect_skipped("SET k \"aaaa", "*a\"\r\nPING\r\n", piece, "+PONG\r\n");
		expect_skipped("*2\r\n$4\r\nPI", "NG\r\n$1\r\na\r\nPING\r\n", piece, "+PONG\r\n");
		expect_skipped("*2\r\n$4\r\nPING\r\n$1", "0\r\n0123456789\r\nPING\r\n", piece, "+PONG\r\n");
		expect_skipped("*2\r\n$4\r\nPING\r\n$1\r", "\na\r\nPING\r\n", piece, "+PONG\r\n");
		expect_skipped("*2\r\n$4\r\nPING\r\n$", "x\r\nPING\r\n", piece, "-ERR Protocol error: invalid bulk length\r\n");
		expect_skipped("*11111", "11\r\nPING\r\n", piece, "-ERR Protocol error: expected '$', got '1'\r\n");
	}
}

/* Asserts that the request waits while an earlier request of the connection is unanswered. */
static void expect_waits(struct resp_world *world, const char *request, const char *reply)
{
	unsigned n_waits = world->n_waits;
	world->codec_state.busy = true;
	expect(world, request, reply);
	assert_int_equal(world->n_waits, n_waits + 1);
}

static void a_line_that_waits_keeps_its_words(void **state)
{
	expect_waits(*state, "subscribe \"o\\x6ee\" 'two'\r\n",
		     "*3\r\n$9\r\nsubscribe\r\n$3\r\none\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$3\r\ntwo\r\n:2\r\n");
	expect_waits(*state, "UNSUBSCRIBE one\r\n", "*3\r\n$11\r\nunsubscribe\r\n$3\r\none\r\n:1\r\n");
}

/* Delivers a change event to the subscribers. Returns the units of work. */
static uint64_t tell(struct resp_world *world, uint64_t index, enum kv_event_kind kind, const char *key, const char *value)
{
	const struct kv_event event = {.index = index,
				       .kind = (uint8_t)kind,
				       .key = (const uint8_t *)key,
				       .key_size = (uint16_t)strlen(key),
				       .value = (const uint8_t *)value,
				       .value_size = (uint32_t)strlen(value)};
	assert_true(resp_changed(world->resp, &event));
	return resp_deliver(world->resp, UINT32_MAX);
}

static void a_subscription_gets_the_events_after_its_revision(void **state)
{
	struct resp_world *world = *state;
	expect(world, "SET a 1\r\nSET a 2\r\nSUBSCRIBE __keyspace@0__:a\r\n", NULL);
	assert_int_equal(resp_get_demand(world->resp).after, 2);
	tell(world, 2, KV_EVENT_PUT, "a", "2");
	expect(world, "", "");
	tell(world, 3, KV_EVENT_DELETE, "a", "");
	tell(world, 4, KV_EVENT_MESSAGE, "!", "\xff\x01no message");
	expect(world, "", "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n$3\r\ndel\r\n");
}

static void a_subscription_needs_no_leader(void **state)
{
	struct resp_world *world = *state;
	world->fails = true;
	world->problem = LINE_E_NO_QUORUM;
	expect(world, "SUBSCRIBE a\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
	const struct resp_demand wish = resp_get_demand(world->resp);
	assert_true(wish.messages && wish.after == RESP_AFTER_NOW);
}

/* Without a start index, the bridge's watch would begin whenever the leader confirms it, and miss the events until then. */
static void a_subscription_knows_its_start(void **state)
{
	struct resp_world *world = *state;
	expect(world, "SET a 1\r\nSET a 2\r\nSUBSCRIBE a\r\n", "+OK\r\n+OK\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
	assert_int_equal(resp_get_demand(world->resp).after, 2);
}

static void changes_have_revision_and_value(void **state)
{
	struct resp_world *world = *state;
	expect(world, "HELLO 3\r\nSUBSCRIBE __changes__:a\r\nPSUBSCRIBE *:a_\r\n", NULL);
	expect(world, "SET a \"x y\"\r\nEXPIRE a 9\r\nDEL a\r\nPUBLISH __changes__:a forged\r\n",
	       ">3\r\n$7\r\nmessage\r\n$13\r\n__changes__:a\r\n$9\r\nput 1 x y\r\n+OK\r\n:1\r\n"
	       ">3\r\n$7\r\nmessage\r\n$13\r\n__changes__:a\r\n$8\r\ndelete 3\r\n:1\r\n:0\r\n");
	/* A pattern without the __changes__ prefix gets only the notifications that Redis would send. */
	expect(world, "SET a_ 1\r\n", ">4\r\n$8\r\npmessage\r\n$4\r\n*:a_\r\n$17\r\n__keyspace@0__:a_\r\n$3\r\nset\r\n+OK\r\n");
}

/* The fixture sends only the events that the prefixes select, so each subscriber sees one half of the rename. */
static void a_rename_is_reported_for_either_name_alone(void **state)
{
	struct resp_world *world = *state;
	expect(world, "HELLO 3\r\nSET a 1\r\nSUBSCRIBE __keyspace@0__:b\r\n", NULL);
	expect(world, "RENAME a b\r\n", ">3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:b\r\n$9\r\nrename_to\r\n+OK\r\n");
	expect(world, "RENAME b a\r\n", ">3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:b\r\n$11\r\nrename_from\r\n+OK\r\n");
	expect(world, "MULTI\r\nRENAME a b\r\nRENAME b c\r\n", NULL);
	expect(world, "EXEC\r\n",
	       ">3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:b\r\n$9\r\nrename_to\r\n"
	       ">3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:b\r\n$11\r\nrename_from\r\n*2\r\n+OK\r\n+OK\r\n");
}

/* Returns the cover's prefixes as text, each after a letter for its kind. */
static const char *show_cover(const struct cover *cover)
{
	static char text[200];
	size_t size = 0;
	text[0] = '\0';
	for (unsigned k = 0; k < cover->n; k++) {
		struct kv_watch_prefix prefix = cover_get(cover, k);
		size += (size_t)snprintf(text + size, sizeof text - size, "%c=%.*s ", "knc"[prefix.kind], prefix.size, prefix.bytes);
	}
	return text;
}

static void a_topic_asks_only_for_what_it_can_match(void **state)
{
	static const char *const cases[][2] = {
		{"SUBSCRIBE news\r\n", "c=!news "},
		{"SUBSCRIBE __keyspace@0__:q/a\r\n", "n=q/a c=!__keyspace@0__:q/a "},
		{"SUBSCRIBE __keyspace@1__:q/a __keyspace\r\n", "n=.raft-http/db/@1/q/a c=!__keyspace "},
		{"SUBSCRIBE __keyevent@0__:expired\r\n", "n= c=!__keyevent@0__:expired "},
		{"SUBSCRIBE __changes__:q/a\r\n", "k=q/a "},
		{"PSUBSCRIBE __changes__:q/[ab]*\r\n", "k=q/ "},
		{"PSUBSCRIBE __keyspace@0__:q/* news.?\r\n", "n=q/ c=!__keyspace@0__:q/ c=!news. "},
		{"PSUBSCRIBE __keyspace@*__:q/*\r\n", "n= c=!__keyspace@ "},
		{"PSUBSCRIBE __keyspace@1*\r\n", "n=.raft-http/db/@ c=!__keyspace@1 "},
		{"PSUBSCRIBE __keyspace@12__:q/*\r\n", "n=.raft-http/db/@12/q/ c=!__keyspace@12__:q/ "},
		{"PSUBSCRIBE __keyevent@2*\r\n", "n=.raft-http/db/@2/ c=!__keyevent@2 "},
		{"PSUBSCRIBE *\r\n", "n= c=! "},
	};
	static struct cover cover;
	struct resp_world *world = *state;
	expect(world, "HELLO 3\r\n", NULL);
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		uint32_t work = 0;
		world->subscribed.n = 0;
		expect(world, cases[k][0], NULL);
		assert_string_equal(show_cover(&world->subscribed), cases[k][1]);
		assert_true(resp_get_demand(world->resp).may_narrow);
		while (!resp_collect_prefixes(world->resp, &cover, &work, 1))
			;
		assert_string_equal(show_cover(&cover), cases[k][1]);
		expect(world, "UNSUBSCRIBE\r\nPUNSUBSCRIBE\r\n", NULL);
	}
}

static void topics_come_and_go_while_their_prefixes_are_collected(void **state)
{
	static struct cover cover;
	struct resp_world *world = *state;
	uint32_t work = 0;
	expect(world, "SUBSCRIBE a b\r\n", NULL);
	assert_false(resp_collect_prefixes(world->resp, &cover, &work, 1));
	expect(world, "UNSUBSCRIBE b\r\nSUBSCRIBE c\r\n", NULL);
	assert_true(resp_collect_prefixes(world->resp, &cover, &work, 1));
	assert_string_equal(show_cover(&cover), "c=!a c=!c ");
}

static void patterns_are_found_by_their_start(void **state)
{
	char request[64];
	for (unsigned k = 0; k < 6000; k++) {
		(void)snprintf(request, sizeof request, "PSUBSCRIBE __keyspace@0__:user:%u:*\r\n", k);
		expect(*state, request, NULL);
	}
	assert_in_range(tell(*state, 1, KV_EVENT_PUT, "user:17:name", ""), 1, 8);
	expect(*state, "",
	       "*4\r\n$8\r\npmessage\r\n$24\r\n__keyspace@0__:user:17:*\r\n$27\r\n__keyspace@0__:user:17:name\r\n$"
	       "3\r\nset\r\n");
}

/* The delivery pauses after each subscriber. During the pause, the subscription at its position ends, and another one begins. */
static void a_paused_message_reaches_each_subscription_once(void **state)
{
	struct resp_world *world = *state;
	const struct kv_event event = {.index = 1,
				       .kind = KV_EVENT_MESSAGE,
				       .key = (const uint8_t *)"!",
				       .key_size = 1,
				       .value = (const uint8_t *)"\2\0abx",
				       .value_size = 5};
	expect(world, "SUBSCRIBE ab\r\nPSUBSCRIBE a* *b ?? *x\r\n", NULL);
	assert_true(resp_changed(world->resp, &event));
	(void)resp_deliver(world->resp, 1);
	expect(world, "", "*3\r\n$7\r\nmessage\r\n$2\r\nab\r\n$1\r\nx\r\n");
	while (world->out.len == 0)
		(void)resp_deliver(world->resp, 1);
	expect(world, "", "*4\r\n$8\r\npmessage\r\n$2\r\n??\r\n$2\r\nab\r\n$1\r\nx\r\n");
	expect(world, "PUNSUBSCRIBE ?? *x\r\nPSUBSCRIBE ?b\r\n", NULL);
	while (resp_get_demand(world->resp).backlog > 0)
		(void)resp_deliver(world->resp, 1);
	expect(world, "",
	       "*4\r\n$8\r\npmessage\r\n$2\r\n*b\r\n$2\r\nab\r\n$1\r\nx\r\n"
	       "*4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$2\r\nab\r\n$1\r\nx\r\n");
}

/* A program has as many patterns as it may, and connects again at once. */
static void patterns_of_a_closed_connection_do_not_count(void **state)
{
	struct resp_world *world = *state;
	char request[64];
	for (unsigned round = 0; round < 2; round++) {
		world->codec_state.codec->end(&world->codec_state);
		assert_int_equal(resp_get_demand(world->resp).sweeps, round == 1);
		assert_int_equal(resp_total_memory(world->resp), 0);
		expect(world, "HELLO 3\r\n", NULL);
		expect(world, "PUBSUB NUMPAT\r\n", ":0\r\n");
		for (unsigned k = 0; k < 10000; k++) {
			(void)snprintf(request, sizeof request, "PSUBSCRIBE [a%u%u]\r\n", round, k);
			expect(world, request, NULL);
		}
		unsigned n_waits = world->n_waits;
		resp_world_feed(world, "PUBLISH \"\\x61\" x\r\n", 18);
		assert_true(world->n_waits > n_waits); /* the count has paused */
		assert_memory_equal(world->out.bytes + world->out.at + world->out.len - 8, ":10000\r\n", 8);
		expect(world, "", NULL);
	}
}

static void patterns_end_in_the_order_of_their_subscription(void **state)
{
	expect(*state, "PSUBSCRIBE a b\r\n", NULL);
	expect(*state, "PUNSUBSCRIBE\r\n", "*3\r\n$12\r\npunsubscribe\r\n$1\r\na\r\n:1\r\n*3\r\n$12\r\npunsubscribe\r\n$1\r\nb\r\n:0\r\n");
}

static void exec_publishes_what_it_did(void **state)
{
	struct resp_world *world = *state;
	resp_world_feed(world, "HELLO 3\r\n", 9);
	buffer_release(&world->pool, &world->out);
	expect(world, "SUBSCRIBE a\r\n", ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
	expect(world, "MULTI\r\nSET k 1\r\nPUBLISH a x\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
	expect(world, "EXEC\r\n", ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n*2\r\n+OK\r\n:1\r\n");
	expect(world, "MULTI\r\nPUBLISH a x\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n*1\r\n:1\r\n");
	/* An aborted or failed EXEC publishes nothing, and leaves no message for the next EXEC. */
	expect(world, "WATCH k\r\nSET k 2\r\nMULTI\r\nPUBLISH a x\r\nEXEC\r\n", "+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n_\r\n");
	expect(world, "MULTI\r\nSET k 1\r\nPUBLISH a x\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
	world->fails = true;
	world->problem = LINE_E_NO_QUORUM;
	expect(world, "EXEC\r\n", "-NOMAJORITY no leader with a quorum replied in time; nothing was written\r\n");
	world->fails = false;
	expect(world, "MULTI\r\nSET k 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

static void replies_of_a_transaction_have_a_limit(void **state)
{
	struct resp_world *world = *state;
	resp_world_feed(world, "MULTI\r\n", 7);
	for (unsigned k = 0; k < 1000; k++)
		resp_world_feed(world, "COMMAND\r\n", 9);
	buffer_release(&world->pool, &world->out);
	expect(world, "EXEC\r\n", "-LIMIT the transaction is too big; nothing was written. " RESP_MULTI_ADVICE "\r\n");
}

/* The limit of 4 MiB must not depend on the size of the bridge's own record for each command. */
static void only_the_replies_count_against_their_limit(void **state)
{
	enum { CHANNEL_SIZE = 4000, REPLY_SIZE = CHANNEL_SIZE + 13, N_FITTING = (4 << 20) / REPLY_SIZE };
	struct resp_world *world = *state;
	char subscribe[CHANNEL_SIZE + 32];
	(void)snprintf(subscribe, sizeof subscribe, "HELLO 3\r\nSUBSCRIBE %0*d\r\n", CHANNEL_SIZE, 0);
	expect(world, subscribe, NULL);
	for (unsigned n = N_FITTING; n <= N_FITTING + 1; n++) {
		expect(world, "MULTI\r\n", "+OK\r\n");
		for (unsigned k = 0; k < n; k++)
			expect(world, "PUBSUB CHANNELS\r\n", "+QUEUED\r\n");
		expect(world, "SET k 1\r\n", "+QUEUED\r\n");
		resp_world_feed(world, "EXEC\r\n", 6);
		assert_int_equal(world->out.bytes[world->out.at], n == N_FITTING ? '*' : '-');
		buffer_release(&world->pool, &world->out);
	}
}

/* A pipelining client gets a single error for an oversized transaction, not an error for each further command. */
static void a_transaction_that_is_too_long_has_one_error(void **state)
{
	struct resp_world *world = *state;
	expect(world, "MULTI\r\n", "+OK\r\n");
	for (unsigned k = 0; k < 4096; k++)
		expect(world, "SET a 1\r\n", "+QUEUED\r\n");
	expect(world, "SET a 1\r\n",
	       "-LIMIT the transaction is too big; it can have at most 4096 commands and 1 MiB. Nothing was written. " RESP_MULTI_ADVICE
	       "\r\n");
	expect(world, "SET a 1\r\nEXEC\r\nGET a\r\n", "+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n");
}

static void channels_and_patterns_have_limits(void **state)
{
	char request[4200];
	for (int size = 4096; size <= 4097; size++) {
		(void)snprintf(request, sizeof request, "PUBLISH %0*d x\r\n", size, 0);
		expect(*state, request, size == 4096 ? ":0\r\n" : "-LIMIT the channel is longer than 4096 bytes\r\n");
	}
	for (int size = 1024; size <= 1025; size++) {
		const char *problem = "-LIMIT the pattern is longer than 1024 bytes\r\n";
		(void)snprintf(request, sizeof request, "KEYS %0*d\r\n", size, 0);
		expect(*state, request, size == 1024 ? "*0\r\n" : problem);
		(void)snprintf(request, sizeof request, "SCAN 0 MATCH %0*d\r\n", size, 0);
		expect(*state, request, size == 1024 ? "*2\r\n$1\r\n0\r\n*0\r\n" : problem);
	}
	for (int size = 64; size <= 65; size++) {
		const char *problem = "-LIMIT the pattern has more than 64 characters between two asterisks\r\n";
		(void)snprintf(request, sizeof request, "KEYS a*%0*d*\r\n", size, 0);
		expect(*state, request, size == 64 ? "*0\r\n" : problem);
		(void)snprintf(request, sizeof request, "KEYS *a*%0*d\r\n", size, 0);
		expect(*state, request, "*0\r\n");
	}
	(void)snprintf(request, sizeof request, "PSUBSCRIBE a*%065d*\r\n", 0);
	expect(*state, request, "-LIMIT the pattern has more than 64 characters between two asterisks\r\n");
}

static void patterns_find_what_they_describe(void **state)
{
	expect(*state, "PUBSUB CHANNELS *\r\nHELLO 3\r\n", NULL);
	expect(*state, "SUBSCRIBE \"\"\r\nPUBSUB CHANNELS *\r\nUNSUBSCRIBE\r\nRESET\r\n",
	       ">3\r\n$9\r\nsubscribe\r\n$0\r\n\r\n:1\r\n*0\r\n>3\r\n$11\r\nunsubscribe\r\n$0\r\n\r\n:0\r\n+RESET\r\n");
	static const struct {
		/* a glob pattern, the keys that match it, and keys that do not; keys are space-separated and in bytewise order */
		const char *pattern, *matches, *others;
	} cases[] = {
		{"a?c*", "abc abcd", "ab ac"},
		{"*b", "ab abb b bab", "ba a"},
		{"a*b*c", "aXbYc abbc abc abcbc", "ab acb abcd bc"},
		{"*[b-d]x?*z", "aacxxdxz bxyz dx1z", "axyz bxz bx1"},
		{"*ab*ab*", "aabXabb abab", "ab aba"},
		{"*aab*", "aaab aab", "aba ab"},
		{"[^a]*[\\*]", "b* c1*", "a* b1"},
		{"*b*[c", "abXc bc", "cb b["},
	};
	for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
		char request[128], reply[256], words[64], *rest, *word;
		size_t size = 0, n = 0;
		expect(*state, "FLUSHALL\r\n", "+OK\r\n");
		(void)snprintf(words, sizeof words, "%s %s", cases[k].matches, cases[k].others);
		for (word = strtok_r(words, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
			(void)snprintf(request, sizeof request, "SET %s 1\r\n", word);
			expect(*state, request, "+OK\r\n");
		}
		(void)snprintf(words, sizeof words, "%s", cases[k].matches);
		for (word = strtok_r(words, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest), n++)
			size += (size_t)snprintf(reply + size, sizeof reply - size, "$%zu\r\n%s\r\n", strlen(word), word);
		char whole[sizeof reply + 8];
		(void)snprintf(whole, sizeof whole, "*%zu\r\n%s", n, reply);
		(void)snprintf(request, sizeof request, "KEYS %s\r\n", cases[k].pattern);
		expect(*state, request, whole);
	}
}

static void subscriptions_are_counted_once(void **state)
{
	expect(*state, "HELLO 3\r\n", NULL);
	expect(*state, "SUBSCRIBE a a b\r\nPSUBSCRIBE a* a*\r\nPUBSUB NUMPAT\r\nPUBSUB NUMSUB a c\r\nPUBSUB CHANNELS b*\r\n",
	       ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n>3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
	       ">3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"
	       ">3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n>3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n"
	       ":1\r\n*4\r\n$1\r\na\r\n:1\r\n$1\r\nc\r\n:0\r\n*1\r\n$1\r\nb\r\n");
	expect(*state, "UNSUBSCRIBE b\r\nPUNSUBSCRIBE\r\nPUBSUB CHANNELS\r\nUNSUBSCRIBE\r\nPUBSUB CHANNELS\r\n",
	       ">3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:2\r\n>3\r\n$12\r\npunsubscribe\r\n$2\r\na*\r\n:1\r\n"
	       "*1\r\n$1\r\na\r\n>3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:0\r\n*0\r\n");
	assert_int_equal(resp_total_memory(((struct resp_world *)*state)->resp), 0);
}

static void a_monitor_sees_commands(void **state)
{
	expect(*state, "HELLO 3\r\n", NULL);
	expect(*state, "MONITOR\r\nECHO \"a\\x01\\n\\\"\"\r\nGET a\r\nAUTH default secret\r\nRESET\r\nECHO a\r\n",
	       "+OK\r\n+1000000000.000000 [0 unix:] \"ECHO\" \"a\\x01\\n\\\"\"\r\n$4\r\na\001\n\"\r\n"
	       "-ERR Replica can't interact with the keyspace\r\n+OK\r\n+RESET\r\n$1\r\na\r\n");
}

static void a_host_has_16_monitors(void **state)
{
	struct resp_world *world = *state;
	struct codec_state others[16];
	for (unsigned k = 0; k < 16; k++) {
		others[k] = (struct codec_state){.codec = resp_codec(world->resp), .space = &key_space_all};
		world->asker = &others[k];
		expect(world, "MONITOR\r\nMONITOR\r\n", "+OK\r\n+OK\r\n");
	}
	world->asker = &world->codec_state;
	expect(world, "MONITOR\r\n", "-OVERLOADED this host has 16 monitors already\r\n");
	for (unsigned k = 0; k < 16; k++)
		others[k].codec->end(&others[k]);
	expect(world, "MONITOR\r\n", "+OK\r\n");
}

static void a_list_of_channels_has_a_limit(void **state)
{
	char request[4200];
	expect(*state, "HELLO 3\r\n", NULL);
	for (unsigned k = 0; k < 6200; k++) {
		(void)snprintf(request, sizeof request, "SUBSCRIBE %04096u\r\n", k);
		expect(*state, request, NULL);
	}
	expect(*state, "PUBSUB CHANNELS\r\nPUBSUB CHANNELS 1*\r\n",
	       "-LIMIT this host has too many channels to list; use PUBSUB NUMSUB\r\n*0\r\n");
}

/* Sends the request on a new connection with another key space. Returns the reply in a static buffer. */
static const char *ask_at(struct resp_world *world, const struct key_space *space, const char *request)
{
	static char text[256];
	struct codec_state other = {.codec = resp_codec(world->resp), .space = space};
	struct buffer replies = {0};
	world->asker = &other;
	world->replies = &replies;
	resp_world_feed(world, request, strlen(request));
	world->asker = &world->codec_state;
	world->replies = &world->out;
	(void)snprintf(text, sizeof text, "%.*s", (int)replies.len, (const char *)replies.bytes);
	buffer_release(&world->pool, &replies);
	other.codec->end(&other);
	return text;
}

static void sockets_with_the_same_keys_share_messages(void **state)
{
	struct key_space same, reader, app;
	(void)state;
	key_space_init(&same, "tcp", (const uint8_t *)"", 0, true);
	key_space_init(&reader, "reader", (const uint8_t *)"", 0, false);
	key_space_init(&app, "app", (const uint8_t *)"app/", 4, true);
	expect(*state, "SUBSCRIBE a\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
	assert_string_equal(ask_at(*state, &same, "PUBLISH a x\r\n"), ":1\r\n");
	expect(*state, "", "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n");
	assert_string_equal(ask_at(*state, &same, "PUBSUB NUMSUB a\r\n"), "*2\r\n$1\r\na\r\n:1\r\n");
	assert_string_equal(ask_at(*state, &app, "PUBLISH a x\r\n"), ":0\r\n");
	assert_string_equal(ask_at(*state, &reader, "PUBLISH a x\r\n"), ":0\r\n");
}

/* The cost of a PUBLISH grows with the number of subscribed patterns. A transaction with too many costly PUBLISH commands is rejected. */
static void other_clients_are_served_after_a_long_publish(void **state)
{
	struct resp_world *world = *state;
	struct codec_input input = {0};
	char request[64];
	expect(world, "HELLO 3\r\n", NULL);
	for (unsigned k = 0; k < 3000; k++) {
		(void)snprintf(request, sizeof request, "PSUBSCRIBE *p%u\r\n", k);
		expect(world, request, NULL);
	}
	(void)snprintf(request, sizeof request, "ECHO a\r\n");
	assert_int_equal(world->codec_state.codec->read(&world->codec_state, (uint8_t *)request, strlen(request), &input), CODEC_ANSWERED);
	assert_int_equal(input.work, 0);
	(void)snprintf(request, sizeof request, "PUBLISH a x\r\n");
	assert_int_equal(world->codec_state.codec->read(&world->codec_state, (uint8_t *)request, strlen(request), &input), CODEC_CALL);
	assert_true(input.work > 1024);
	expect(world, "MULTI\r\n", "+OK\r\n");
	for (unsigned k = 0; k < 500; k++)
		expect(world, "PUBLISH a x\r\n", "+QUEUED\r\n");
	expect(world, "EXEC\r\n", "-LIMIT the transaction is too big; nothing was written. " RESP_MULTI_ADVICE "\r\n");
}

/* Runs a script that the bridge knows. It is registered under a made-up SHA-1, because this project has no copy of the script's text. */
static void expect_script(struct resp_world *world, enum script script, const char *words, const char *reply)
{
	char request[128];
	world->resp->scripts[0] = (struct resp_script){.script = (uint8_t)script, .name = "0123456789012345678901234567890123456789"};
	(void)snprintf(request, sizeof request, "EVALSHA %s %s\r\n", world->resp->scripts[0].name, words);
	expect(world, request, reply);
}

static void locks_of_redislock_and_laravel_are_extended(void **state)
{
	expect_script(*state, SCRIPT_REACQUIRE, "2 a b mine 4 500", "+OK\r\n");
	expect_script(*state, SCRIPT_EXTEND_ALL, "2 a c mine 700", "$-1\r\n");
	expect_script(*state, SCRIPT_HOLDER_PTTL, "1 a mine", ":500\r\n");
	expect_script(*state, SCRIPT_EXTEND_ALL, "2 a b mine 700", "+OK\r\n");
	expect_script(*state, SCRIPT_HOLDER_PTTL, "1 b mine", ":700\r\n");
	expect_script(*state, SCRIPT_HOLDER_PTTL, "1 b other", ":-3\r\n");
	expect_script(*state, SCRIPT_EXTEND_OR_PERSIST, "1 a mine 9", ":1\r\n");
	expect_script(*state, SCRIPT_EXTEND_OR_PERSIST, "1 a other 0", ":0\r\n");
	expect(*state, "TTL a\r\n", ":9\r\n");
	expect_script(*state, SCRIPT_EXTEND_OR_PERSIST, "1 a mine 0", ":1\r\n");
	expect(*state, "TTL a\r\n", ":-1\r\n");
}

static void a_long_read_ends_with_one_reply(void **state)
{
	static char request[65536];
	struct resp_world *world = *state;
	int len = snprintf(request, sizeof request, "EXISTS 1");
	for (unsigned k = 0; k < 9000; k++)
		len += snprintf(request + len, sizeof request - (size_t)len, " %u", k);
	(void)snprintf(request + len, sizeof request - (size_t)len, "\r\nPING\r\n");
	expect(world, "MSET 1 a 8999 b\r\n", "+OK\r\n");
	expect(world, request, ":3\r\n+PONG\r\n");
	world->fails = true;
	world->problem = LINE_E_NO_QUORUM;
	expect(world, request, "-NOMAJORITY no leader with a quorum replied in time\r\n+PONG\r\n");
	assert_int_equal(resp_total_memory(world->resp), 0);
}

static void limiters_count_within_a_window(void **state)
{
	expect_script(*state, SCRIPT_LIMITS_ADD, "1 a 60 2", ":2\r\n");
	expect(*state, "EXPIRE a 9\r\n", ":1\r\n");
	expect_script(*state, SCRIPT_LIMITS_ADD, "1 a 60 2", ":4\r\n");
	expect(*state, "TTL a\r\n", ":9\r\n");
	expect_script(*state, SCRIPT_LIMITS_INCREMENT, "1 b 60", ":1\r\n");
	expect(*state, "TTL b\r\n", ":60\r\n");
	expect_script(*state, SCRIPT_EXPRESS_3, "1 a 0 500", "*2\r\n:5\r\n:9000\r\n");
	expect_script(*state, SCRIPT_EXPRESS_3, "1 a 1 500", "*2\r\n:6\r\n:500\r\n");
	expect(*state, "DECR c\r\n", ":-1\r\n");
	expect_script(*state, SCRIPT_EXPRESS_6, "1 c 500", "*2\r\n:1\r\n:500\r\n");
	expect_script(*state, SCRIPT_EXPRESS_4, "1 c 0 900", "*2\r\n:2\r\n:500\r\n");
	expect_script(*state, SCRIPT_FLEXIBLE, "1 d 3 2", "*2\r\n:3\r\n:2000\r\n");
	expect_script(*state, SCRIPT_NEST_COUNT, "1 d 700", "*2\r\n:4\r\n:2000\r\n");
	expect(*state, "SET e x\r\n", "+OK\r\n");
	expect_script(*state, SCRIPT_FLEXIBLE, "1 e 3 2", "-ERR value is not an integer or out of range\r\n");
	expect_script(*state, SCRIPT_FLEXIBLE, "1 f 3 0", "-ERR invalid expire time in script\r\n");
	expect_script(*state, SCRIPT_FLEXIBLE, "1 f 3", "-ERR the script needs more keys or arguments\r\n");
}

static void a_counter_of_mediawiki_keeps_its_first_ttl(void **state)
{
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 a 300 2 7", ":7\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 a 900 2 7", ":9\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 a 0 -10 7", ":-1\r\n");
	expect(*state, "GET a\r\nTTL a\r\n", "$2\r\n-1\r\n:300\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 b 0 1 0", ":0\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 b 300 1 0", ":1\r\n");
	expect(*state, "TTL b\r\nSET text x\r\nMULTI\r\n", ":-1\r\n+OK\r\n+OK\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 text 300 1 1", "+QUEUED\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 c 300 1 5", "+QUEUED\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 c 300 1 5", "+QUEUED\r\n");
	expect(*state, "EXEC\r\nTTL text\r\n", "*3\r\n-ERR value is not an integer or out of range\r\n:5\r\n:6\r\n:-1\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 d -1 1 1", "-ERR invalid expire time in script\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "1 d 300 1", "-ERR the script needs more keys or arguments\r\n");
	expect_script(*state, SCRIPT_INCR_OR_INIT, "0 300 1 1", "-ERR the script needs more keys or arguments\r\n");
}

static void limiters_punish_above_the_limit(void **state)
{
	expect_script(*state, SCRIPT_FASTIFY_10_3, "1 a 100 1 false true", "*2\r\n:1\r\n:100\r\n");
	expect_script(*state, SCRIPT_FASTIFY_10_3, "1 a 100 1 false true", "*2\r\n:2\r\n:100\r\n");
	expect_script(*state, SCRIPT_FASTIFY_10_3, "1 a 100 1 false true", "*2\r\n:3\r\n:200\r\n");
	expect_script(*state, SCRIPT_FASTIFY_10_2, "1 a 100 1 false true", "*2\r\n:4\r\n:400\r\n");
	expect_script(*state, SCRIPT_FASTIFY_10, "1 a 50 5 true", "*2\r\n:5\r\n:400\r\n");
	expect_script(*state, SCRIPT_FASTIFY_10, "1 a 50 5 true", "*2\r\n:6\r\n:50\r\n");
	expect_script(*state, SCRIPT_FASTIFY_9, "1 a 70 5 2 false", "*3\r\n:7\r\n:50\r\n$-1\r\n");
	expect_script(*state, SCRIPT_FASTIFY_9, "1 a 70 5 2 false", "*3\r\n:8\r\n:50\r\n:1\r\n");
	expect_script(*state, SCRIPT_FASTIFY_REFUND, "1 a 70", "*2\r\n:7\r\n:50\r\n");
	expect_script(*state, SCRIPT_FASTIFY_READ, "1 a", "*2\r\n:7\r\n:50\r\n");
	expect_script(*state, SCRIPT_FASTIFY_REFUND, "1 none 70", "*2\r\n:0\r\n:0\r\n");
	expect_script(*state, SCRIPT_NEST_BLOCK, "2 n b x 100 1 900", "*4\r\n:1\r\n:100\r\n:0\r\n:0\r\n");
	expect_script(*state, SCRIPT_NEST_BLOCK, "2 n b x 100 1 900", "*4\r\n:2\r\n:100\r\n:1\r\n:900\r\n");
	expect(*state, "DEL n\r\n", ":1\r\n");
	expect_script(*state, SCRIPT_NEST_BLOCK, "2 n b x 100 1 500", "*4\r\n:1\r\n:100\r\n:1\r\n:900\r\n");
}

static void locks_reply_as_their_libraries_expect(void **state)
{
	expect_script(*state, SCRIPT_ACQUIRE_TRUE, "1 l me 100", ":1\r\n");
	expect_script(*state, SCRIPT_ACQUIRE_TRUE, "1 l you 100", "$-1\r\n");
	expect_script(*state, SCRIPT_EXTEND_TRUE, "1 l me 9000", ":1\r\n");
	expect_script(*state, SCRIPT_AIO_TTL, "1 l me", ":9\r\n");
	expect_script(*state, SCRIPT_AIO_ACQUIRE, "1 l you 100", "-ERR ERROR\r\n");
	expect_script(*state, SCRIPT_AIO_RELEASE, "1 l you", "-ERR ERROR\r\n");
	expect_script(*state, SCRIPT_REDLOCK_NET_EXTEND, "1 l you 100", ":-1\r\n");
	expect_script(*state, SCRIPT_WARLOCK_TOUCH, "3 l 100 you", ":0\r\n");
	expect_script(*state, SCRIPT_WARLOCK_TOUCH, "3 l 100 me", "+OK\r\n");
	expect_script(*state, SCRIPT_AIO_RELEASE, "1 l me", ":1\r\n");
	expect_script(*state, SCRIPT_AIO_RELEASE, "1 l me", "+OK\r\n");
	expect_script(*state, SCRIPT_REDLOCK_NET_EXTEND, "1 l me 100", ":1\r\n");
	expect(*state, "HELLO 3\r\nSUBSCRIBE c\r\n", NULL);
	expect_script(*state, SCRIPT_RELEASE_AND_PUBLISH, "1 l you c", "_\r\n");
	expect_script(*state, SCRIPT_RELEASE_AND_PUBLISH, "1 l me c", ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nl\r\n:1\r\n");
	expect(*state, "EXISTS l\r\n", ":0\r\n");
}

static void caches_compare_and_clear(void **state)
{
	expect_script(*state, SCRIPT_DECREMENT_PRESENT, "1 a 2", "$3\r\nNEX\r\n");
	expect(*state, "MSET a 5 g:1 x g:2 x g* x h x\r\n", "+OK\r\n");
	expect_script(*state, SCRIPT_DECREMENT_PRESENT, "1 a 2", ":3\r\n");
	expect_script(*state, SCRIPT_SWAP, "1 a 4 7", ":0\r\n");
	expect_script(*state, SCRIPT_SWAP, "1 a 3 7", ":1\r\n");
	expect_script(*state, SCRIPT_DELETE_OTHER, "1 a 7", ":0\r\n");
	expect_script(*state, SCRIPT_DELETE_OTHER, "1 a 8", ":1\r\n");
	expect_script(*state, SCRIPT_CLEAR_KEY, "1 g[*]*", ":1\r\n");
	expect_script(*state, SCRIPT_CLEAR_KEY, "1 *:1*",
		      "-UNSUPPORTED this script deletes only by a pattern of the form prefix*; use SCAN and DEL, or "
		      "see WordPress in raft-redis(7)\r\n");
	expect_script(*state, SCRIPT_CLEAR_KEY, "1 g:**", ":2\r\n");
	((struct resp_world *)*state)->codec_state.may_flush = false;
	expect_script(*state, SCRIPT_CLEAR_KEY, "1 *",
		      "-NOPERM 'flushdb' is disabled, because it would delete all keys of the cluster, with other programs' locks and "
		      "configuration. Keep a cache in database 1; see raft-redis(7)\r\n");
	expect(*state, "KEYS *\r\n", "*1\r\n$1\r\nh\r\n");
}

static void writes_with_revisions_have_ttls(void **state)
{
	expect(*state,
	       "RAFT.CAS a 0 x EX 9\r\nTTL a\r\nRAFT.CAS a 1 y KEEPTTL\r\nTTL a\r\nRAFT.CAS a 2 z EX\r\nRAFT.CAS a 2 z "
	       "PX 0\r\n",
	       "*2\r\n:1\r\n:1\r\n:9\r\n*2\r\n:1\r\n:2\r\n:9\r\n-ERR syntax error\r\n-ERR invalid expire time in "
	       "'raft.cas' command\r\n");
	expect(*state, "RAFT.TXN IF a 2 PUT a EX PX 700 PUT b 1\r\nPTTL a\r\nTTL b\r\n", "*3\r\n:1\r\n:3\r\n*0\r\n:700\r\n:-1\r\n");
}

static void a_lost_lock_stops_a_transaction(void **state)
{
	expect(*state, "SET lock me\r\nRAFT.HELD lock 1\r\nRAFT.HELD lock 2\r\n",
	       "+OK\r\n+OK\r\n-LOST the lock no longer has this fencing token; nothing was written. Acquire the lock again\r\n");
	expect(*state, "MULTI\r\nINCR n\r\nRAFT.HELD lock 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n+OK\r\n");
	expect(*state, "WATCH lock\r\nDEL lock\r\nMULTI\r\nINCR n\r\nRAFT.HELD lock 1\r\nEXEC\r\n",
	       "+OK\r\n:1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n-LOST the lock no longer has this fencing token; nothing was written. Acquire "
	       "the lock again\r\n");
	expect(*state, "MULTI\r\nINCR n\r\nRAFT.HELD lock 0\r\nEXEC\r\nGET n\r\n",
	       "+OK\r\n+QUEUED\r\n+QUEUED\r\n-ERR the token must be the number that RAFT.HOLD returned; nothing was "
	       "written\r\n$1\r\n1\r\n");
}

static void checks_of_one_command_guard_only_that_command(void **state)
{
	expect(*state,
	       "MULTI\r\nSET b 1\r\nMSETNX a 2 b 2 c 2\r\nMSETNX a 3 c 3\r\nRAFT.TXN IF a 1 EQUAL b 2 DELETE "
	       "a\r\nRAFT.TXN EQUAL b 1 GET a\r\n",
	       NULL);
	expect(*state, "EXEC\r\nMGET a b c\r\n",
	       "*5\r\n+OK\r\n:0\r\n:1\r\n*3\r\n:0\r\n:1\r\n$1\r\nb\r\n*3\r\n:1\r\n:1\r\n*1\r\n*3\r\n$1\r\na\r\n:1\r\n$"
	       "1\r\n3\r\n*3\r\n$1\r\n3\r\n$1\r\n1\r\n$1\r\n3\r\n");
}

static void a_transaction_lists_the_keys_of_its_socket(void **state)
{
	struct resp_world *world = *state;
	struct key_space app;
	key_space_init(&app, "app", (const uint8_t *)"app/", 4, true);
	expect(*state, "MSET a 1 z 1\r\n", "+OK\r\n");
	world->codec_state.space = &app;
	expect(*state, "MULTI\r\nRANDOMKEY\r\nMSET a 1 b1 1 b2 1\r\nDBSIZE\r\nKEYS b*\r\nKEYS *1\r\nSCAN 0 COUNT 2\r\n", NULL);
	expect(*state, "EXEC\r\n",
	       "*6\r\n$-1\r\n+OK\r\n:3\r\n*2\r\n$2\r\nb1\r\n$2\r\nb2\r\n*1\r\n$2\r\nb1\r\n*2\r\n$1\r\n1\r\n*2\r\n$"
	       "1\r\na\r\n$2\r\nb1\r\n");
	expect(*state, "MULTI\r\nSCAN 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n*2\r\n$1\r\n0\r\n*1\r\n$2\r\nb2\r\n");
	world->codec_state.space = &key_space_all;
}

static void rare_commands_reply_as_redis_does(void **state)
{
	struct key_space reader;
	key_space_init(&reader, "reader", (const uint8_t *)"", 0, false);
	expect(*state, "COMMAND GETKEYS EVAL s 2 a b c\r\nCOMMAND GETKEYS EVAL s 3 a\r\nCOMMAND GETKEYS MEMORY USAGE a\r\n",
	       "*2\r\n$1\r\na\r\n$1\r\nb\r\n*0\r\n*1\r\n$1\r\na\r\n");
	expect(*state, "SET a 1 IFEQ 1 IFEQ 2\r\nOBJECT FREQ a\r\nSET a 1\r\n", "-ERR syntax error\r\n$-1\r\n+OK\r\n");
	assert_non_null(strstr(ask_at(*state, &key_space_all, "OBJECT FREQ a\r\n"), "-ERR An LFU"));
	assert_non_null(strstr(ask_at(*state, &key_space_all, "SENTINEL MASTERS\r\n"), "needs no Sentinel"));
	assert_non_null(strstr(ask_at(*state, &reader, "CONFIG RESETSTAT\r\n"), "-NOPERM"));
}

static void long_lists_of_names_are_rejected(void **state)
{
	static const char *const commands[] = {"CLIENT LIST ID", "COMMAND INFO get", "CONFIG GET a"};
	for (size_t k = 0; k < sizeof commands / sizeof commands[0]; k++) {
		expect(*state, commands[k], "");
		for (unsigned n = 3; n <= 1000; n++)
			expect(*state, " 7", "");
		expect(*state, "\r\n", "-LIMIT this command accepts at most 1000 words; use several requests\r\n");
	}
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(values_are_set_on_conditions),
		TEST(a_value_that_is_set_loses_its_ttl),
		TEST(numbers_stay_numbers),
		TEST(the_first_error_is_the_whole_reply),
		TEST(a_transaction_runs_all_commands_on_one_state),
		TEST(a_watched_key_that_changed_ends_the_transaction),
		TEST(a_thousand_keys_can_be_watched),
		TEST(a_watch_without_a_reply_ends_the_transaction),
		TEST(no_error_makes_a_client_retry),
		TEST(no_error_looks_like_a_missing_key),
		TEST(counters_of_django_have_an_error_of_their_own),
		TEST(a_scan_returns_every_key_once),
		TEST(locks_compare_tokens),
		TEST(info_has_only_what_is_asked_and_known),
		TEST(info_counts_values_that_were_there),
		TEST(config_has_the_memory_limit_of_info),
		TEST(version_3_has_its_own_null_and_maps),
		TEST(a_listener_gets_messages),
		TEST(a_key_space_is_not_seen),
		TEST(a_transaction_may_be_as_large_as_a_value),
		TEST(writes_that_were_skipped_are_an_error),
		TEST(values_that_were_skipped_are_an_error),
		TEST(a_connection_is_described_with_all_fields),
		TEST(subcommands_of_redis_are_rejected_as_such),
		TEST(every_command_is_found),
		TEST(a_skipped_request_ends_where_it_ends),
		TEST(a_line_that_waits_keeps_its_words),
		TEST(a_subscription_gets_the_events_after_its_revision),
		TEST(a_subscription_needs_no_leader),
		TEST(a_subscription_knows_its_start),
		TEST(changes_have_revision_and_value),
		TEST(a_rename_is_reported_for_either_name_alone),
		TEST(a_topic_asks_only_for_what_it_can_match),
		TEST(topics_come_and_go_while_their_prefixes_are_collected),
		TEST(patterns_are_found_by_their_start),
		TEST(a_paused_message_reaches_each_subscription_once),
		TEST(patterns_of_a_closed_connection_do_not_count),
		TEST(patterns_end_in_the_order_of_their_subscription),
		TEST(exec_publishes_what_it_did),
		TEST(replies_of_a_transaction_have_a_limit),
		TEST(only_the_replies_count_against_their_limit),
		TEST(a_transaction_that_is_too_long_has_one_error),
		TEST(channels_and_patterns_have_limits),
		TEST(patterns_find_what_they_describe),
		TEST(subscriptions_are_counted_once),
		TEST(a_monitor_sees_commands),
		TEST(a_host_has_16_monitors),
		TEST(a_list_of_channels_has_a_limit),
		TEST(other_clients_are_served_after_a_long_publish),
		TEST(locks_of_redislock_and_laravel_are_extended),
		TEST(a_long_read_ends_with_one_reply),
		TEST(limiters_count_within_a_window),
		TEST(a_counter_of_mediawiki_keeps_its_first_ttl),
		TEST(limiters_punish_above_the_limit),
		TEST(locks_reply_as_their_libraries_expect),
		TEST(caches_compare_and_clear),
		TEST(writes_with_revisions_have_ttls),
		TEST(a_lost_lock_stops_a_transaction),
		TEST(checks_of_one_command_guard_only_that_command),
		TEST(a_transaction_lists_the_keys_of_its_socket),
		TEST(rare_commands_reply_as_redis_does),
		TEST(long_lists_of_names_are_rejected),
		TEST(sockets_with_the_same_keys_share_messages),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
