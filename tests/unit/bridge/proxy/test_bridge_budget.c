/*
 * Tests the costs of the bridge's commands, and that each event loop iteration stays within its work budget. The test measures no time.
 * Instead, callgrind counts instructions.
 *
 * The commands come from the command tables of both protocols, so a new command cannot be forgotten. Each command is sent in a pipeline,
 * with every argument list in `shapes`, and must accept at least one. The store holds the largest possible values and pages. connections/,
 * the codecs and the engine are the real code of raft-bridge. The test replaces the sockets and the member.
 *
 * The test starts itself under valgrind with the argument "count". PRICES=1 prints the cost of every case.
 */
#include "bridge/proxy/connections/internal.h"
#include "bridge/proxy/resp/scripts/scripts.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "kv/protocol/facts.h"
#include "kv/protocol/watch.h"
#include "kv/format/app_table.h"
#include "kv/store/range_read.h"
#include "kv/store/store.h"

#include <errno.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define WORK_BUDGET 64u		   /* work budget of one iteration; small, so that short pipelines use it up */
#define PREPARED_WORK_BUDGET 4096u /* the budget for shapes with a preparation, which would otherwise take too many iterations */
#define PIPELINE 20u		   /* maximum number of copies of a request in one pipeline */
#define PIPELINE_SIZE 2048u	   /* maximum size of a pipeline, in bytes */
#define MEDIANS_MAX 4u		   /* no case may take more than this multiple of the median instructions per unit of work */
#define MEDIAN_MAX 1500u	   /* a unit of work is nominally 1000 instructions */
/* A single iteration may use this many extra instructions, because a request of 1 MiB is charged in one iteration and forwarded in the
 * next. */
#define ITERATION_INSTRUCTIONS_MIN 1000000u
#define CASES_MAX 4096u

/* The work by which an iteration may exceed its budget, because the last unit of work cannot be split. */
#define BEYOND_REQUEST (4u * CLIENTS_WORK_BUDGET) /* the largest request or reply */
#define BEYOND_LIMIT 250000u			  /* a request that goes up to the limit for patterns and transactions */
#define BEYOND_PART 5000u			  /* one part of the work for a message or for a closed connection */
#define BEYOND_CHEAP 1u

#define RELEASE_SCRIPT "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end"
#define TAKE_ALL_SHA1 "0123456789012345678901234567890123456789"
#define LARGEST_WORD                                                                                                                       \
	{                                                                                                                                  \
		"\1", KV_VALUE_SIZE_MAX - 2048                                                                                             \
	}
#define LONGEST_KEY                                                                                                                        \
	{                                                                                                                                  \
		"k", KV_KEY_SIZE_MAX                                                                                                       \
	}
#define MOST_WORDS (RESP_USUAL_WORDS_MAX - 8)

static const struct command {
	const char *name;
	bool is_redis;
} commands[] = {
#define COMMAND(name, ...) {name, false},
#include "kv/client/line/commands.def"
#undef COMMAND
#define COMMAND(name, ...) {name, true},
#include "bridge/proxy/resp/commands/commands.def"
#undef COMMAND
};
#define N_COMMANDS (sizeof commands / sizeof *commands)

/* A command argument: `head`, and then `text`, repeated to fill `size` bytes. A # at the start of the text is replaced by the
 * argument's number. */
struct word {
	const char *text;
	uint32_t size;
	const char *head;
};

/* most initializers of struct word omit `size`, and clang would warn about each */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

static void queue_most_commands(void);
static void queue_messages(void);
static void select_cache(void);
static void queue_most_deletions(void);
static void add_most_keys(void);
static void subscribe_most(void);
static void let_others_subscribe(void);
static void add_similar_patterns(void);
static void add_costly_patterns(void);
static void add_matching_patterns(void);
static void add_patterns_on_read_only_socket(void);
static void add_watchers(void);
static void add_monitors(void);
static void cache_scripts(void);

/* A shape is an argument list: the words in `first`, followed by `times` copies of the words in `then`. Every command is sent with every
 * shape, unless `only` limits the shape to certain commands. */
static const struct shape {
	const char *name, *only;
	struct word first[6], then[3];
	unsigned times;
	unsigned copies;       /* the length of the pipeline; 0: PIPELINE */
	uint32_t beyond;       /* 0 means BEYOND_REQUEST */
	void (*prepare)(void); /* runs first, and is not counted; the end of the connections that it has used is counted */
} shapes[] = {
	{"nothing"},
	{"large-value", .first = {{"large"}}, .copies = 2},
	{"two-words", .first = {{"large"}, {"1"}}, .copies = 2},
	{"three-words", .first = {{"large"}, {"0"}, {"-1"}}, .copies = 2},
	{"long-key", .first = {LONGEST_KEY}},
	{"long-words", .first = {LONGEST_KEY, {"\1", 10000}}},
	{"many-words", .then = {{"#"}}, .times = 998},
	{"many-stars", .first = {{"*[a-p]", 1020}}},
	{"cheap", "set", .first = {{"n"}, {"1"}}, .copies = 1000, .beyond = BEYOND_CHEAP},

	/* Keys and values */
	{"largest-word", "put update hold set setnx append getset raft.hold delifeq", .first = {LONGEST_KEY, LARGEST_WORD}},
	{"value", "cas setex psetex setrange raft.cas", .first = {{"k"}, {"1"}, LARGEST_WORD}},
	{"compare", "delex", .first = {LONGEST_KEY, {"ifeq"}, LARGEST_WORD}},
	{"number", "incr decr", .first = {{"n", KV_KEY_SIZE_MAX}}},
	{"number", "incrby decrby incrbyfloat", .first = {{"n", KV_KEY_SIZE_MAX}, {"1"}}},
	{"long-keys", "rename renamenx copy", .first = {{"large"}, LONGEST_KEY}, .copies = 1},
	{"long-keys", "del unlink exists touch mget mset msetnx watch", .then = {{"#p", 1000}}, .times = 998},
	{"most-keys", "del unlink exists touch mget mset msetnx", .then = {{"#"}}, .times = KV_STEPS_MAX},
	{"cache", "del", .then = {{"#p", 80}}, .times = RESP_LONG_KEYS_MAX, .copies = 1, .beyond = BEYOND_LIMIT, .prepare = select_cache},
	{"cache", "exec", .copies = 1, .beyond = BEYOND_LIMIT, .prepare = queue_most_deletions},
	{"most-keys", "msetex", .first = {{"4000"}}, .then = {{"#"}, {"v"}}, .times = 4000},
	{"gets", "txn raft.txn", .then = {{"get"}, {"#"}}, .times = KV_STEPS_MAX},
	{"puts", "txn raft.txn", .then = {{"put"}, {"#"}, {"v"}}, .times = KV_STEPS_MAX},
	{"grant", "lease", .first = {{"grant"}, {"-v"}, LARGEST_WORD, {"l", KV_KEY_SIZE_MAX}, {"never"}}},
	{"renew", "lease", .first = {{"renew"}, {"l", KV_KEY_SIZE_MAX}}},
	{"leases", "txn", .then = {{"lease"}, {"renew"}, {"#"}}, .times = 128},
	{"prefixes", "txn", .then = {{"clear"}, {"#x", 1000}}, .times = 128},
	{"missing", "object|freq", .first = {{"none"}}},
	{"prefix", "delete", .first = {{"-p"}, {"none"}}},
	{"most-commands", "exec discard reset", .copies = 1, .prepare = queue_most_commands},

	/* Options, as often as they are accepted */
	{"options", "set", .first = {{"k"}, {"v"}}, .then = {{"keepttl"}}, .times = MOST_WORDS},
	{"options", "getex", .first = {{"large"}}, .then = {{"persist"}}, .times = MOST_WORDS},
	{"options", "expire pexpire expireat pexpireat", .first = {{"k"}, {"1"}}, .then = {{"lt"}}, .times = MOST_WORDS},
	{"options", "copy", .first = {{"a"}, {"b"}}, .then = {{"replace"}}, .times = MOST_WORDS},
	{"options", "scan", .first = {{"0"}}, .then = {{"type"}, {"string"}}, .times = MOST_WORDS / 2},
	{"options", "scan count", .then = {{"-s"}}, .times = 4096},
	{"options", "raft.scan raft.watch", .first = {{"p"}}, .then = {{"after"}, {"1"}}, .times = MOST_WORDS / 2},
	{"options", "hello", .first = {{"3"}}, .then = {{"setname"}, {"n", 400}}, .times = MOST_WORDS / 2},
	{"sections", "info", .then = {{"keyspace"}}, .times = MOST_WORDS},

	/* Ranges and watches */
	{"all-keys", "scan count keys raft.scan", .first = {{""}}, .copies = 2},
	{"details", "scan", .first = {{"-x"}, {""}}, .copies = 2},
	{"page", "range", .first = {{"p"}, {"q"}}, .copies = 2},
	{"page", "scan", .first = {{"0"}, {"match"}, {"*?", 1020}, {"count"}, {"100000"}}},
	{"page", "keys", .first = {{"*[a-p]", 1020}}},
	{"most-keys", "keys", .first = {{"*z"}}, .copies = 1, .beyond = BEYOND_LIMIT, .prepare = add_most_keys},
	{"listing", "watch", .first = {{"-i"}, {""}}, .copies = 1},
	{"listing", "raft.watch", .first = {{""}, {"list"}}, .copies = 1},
	{"watchers", "mset", .then = {{"#"}}, .times = 200, .prepare = add_watchers},

	/* Scripts */
	{"script", "eval script|load echo ping", .first = {{"-- x\n", KV_VALUE_SIZE_MAX}}},
	{"script", "eval", .first = {{"a b;", KV_VALUE_SIZE_MAX}, {"0"}}},
	{"known-script", "script|load", .first = {{" ", 4096, RELEASE_SCRIPT}}},
	{"known-script", "eval", .first = {{" ", 4096, RELEASE_SCRIPT}, {"1"}, {"k"}, {"v"}}},
	{"most-keys", "evalsha", .first = {{TAKE_ALL_SHA1}, {"2046"}}, .then = {{"#"}}, .times = 2048, .prepare = cache_scripts},
	{"most-names", "script|exists", .then = {{"f", 40}}, .times = MOST_WORDS, .prepare = cache_scripts},

	/* Subscriptions and messages */
	{"most-names", "subscribe psubscribe pubsub|numsub unsubscribe punsubscribe", .then = {{"#"}}, .times = 10000},
	{"long-names", "subscribe", .then = {{"#p", 4096}}, .times = 998},
	{"patterns", "psubscribe config|get", .then = {{"#*[\1-~]", 256}}, .times = 998, .beyond = BEYOND_LIMIT},
	{"long-sets", "psubscribe config|get", .then = {{"#[\1-\377]", 4096}}, .times = 900, .beyond = BEYOND_LIMIT},
	{"most-subscriptions", "unsubscribe punsubscribe reset", .copies = 1, .prepare = subscribe_most},
	{"most-channels", "pubsub|channels", .first = {{"*p?p*"}}, .copies = 1, .beyond = BEYOND_LIMIT, .prepare = let_others_subscribe},
	{"closing", "time", .beyond = BEYOND_PART, .prepare = let_others_subscribe},
	{"message", "publish", .first = {{"p", 4000}, {"m", 500000}}},
	{"similar-patterns", "publish set", .first = {{"p", 100}, {"m"}}, .copies = 1, .beyond = BEYOND_PART,
	 .prepare = add_similar_patterns},
	{"costly-patterns", "publish", .first = {{"p", 4096}, {"m"}}, .copies = 1, .beyond = BEYOND_PART, .prepare = add_costly_patterns},
	{"matching-patterns", "publish", .first = {{"p"}, {"m", 2000}}, .copies = 1, .beyond = BEYOND_PART,
	 .prepare = add_matching_patterns},
	{"read-only", "publish", .first = {{"p", 100}, {"m"}}, .copies = 1, .beyond = BEYOND_PART,
	 .prepare = add_patterns_on_read_only_socket},
	{"messages", "exec", .copies = 1, .beyond = BEYOND_LIMIT, .prepare = queue_messages},
	{"monitors", "echo", .first = {{"\1", 100000}}, .copies = 1, .beyond = BEYOND_LIMIT, .prepare = add_monitors},

	/* The connection and the server */
	{"help", "client command config latency memory object pubsub script slowlog", .first = {{"help"}}},
	{"password", "auth", .first = {{"default"}, LARGEST_WORD}},
	{"name", "client|setname", .first = {{"n", KV_VALUE_SIZE_MAX}}},
	{"name", "client|setinfo", .first = {{"lib-name"}, {"n", KV_VALUE_SIZE_MAX}}},
	{"on", "client|no-evict client|no-touch", .first = {{"on"}}},
	{"ids", "client|list", .first = {{"id"}}, .then = {{"#"}}, .times = 990},
	{"filter", "command|list", .first = {{"filterby"}, {"pattern"}, {"*?", 1020}}},
	{"category", "command|list", .first = {{"filterby"}, {"aclcat"}, {"transaction"}}, .copies = 2},
	{"names", "command|info", .then = {{"client"}}, .times = 998},
	{"most-keys", "command|getkeys", .first = {{"del"}}, .then = {{"#"}}, .times = MOST_WORDS},
	{"largest-word", "config|get", .first = {LONGEST_KEY, LARGEST_WORD}},
	{"all", "config|get", .first = {{"*"}}},
	{"events", "config|set", .first = {{"notify-keyspace-events"}, LARGEST_WORD}},
	{"zero", "select", .first = {{"0"}}},
	{"zeros", "wait", .first = {{"0"}, {"0"}}},
};

/* The bridge under test ------------------------------------------------------------------------------- */

static struct {
	struct pool pool;
	struct engine *engine;
	struct bridge_clients *clients;
	struct bridge_client *client; /* the connection that sends the requests */
	char reply[8];		      /* the beginning of the first reply to that connection */
	struct buffer input;	      /* what the client has sent and the bridge has not read */
	struct buffer frame;	      /* the requests that the bridge has sent to the member in this loop iteration */
	struct kv_frame replies;
	struct kv_store *store;
	struct {
		uint8_t *command; /* This is NULL if watchers are not notified of this entry. */
		size_t size;
	} log[65536];
	struct buffer waiting; /* the body of the watch request that waits for a change */
	uint64_t waiting_id;
	uint64_t index, now_ms;
} world;
static struct socket_listener listener;

uint64_t clock_now_ms(void)
{
	return world.now_ms;
}

uint64_t clock_wall_us(void)
{
	return world.now_ms * 1000;
}

ssize_t client_socket_receive(struct bridge_client *client, uint8_t *bytes, size_t size)
{
	size_t n = world.input.len < size ? world.input.len : size;
	(void)client;
	memcpy(bytes, world.input.bytes + world.input.at, n);
	world.input.at += (uint32_t)n;
	world.input.len -= (uint32_t)n;
	return (ssize_t)n;
}

ssize_t client_socket_send(struct bridge_client *client, const uint8_t *bytes, size_t size)
{
	if (client == world.client && world.reply[0] == '\0')
		memcpy(world.reply, bytes, min_u64(size, sizeof world.reply - 1));
	return (ssize_t)size;
}

void client_socket_close(struct bridge_client *client)
{
	if (client == world.client)
		world.client = NULL;
}

bool client_socket_watch(struct bridge_client *client, short what)
{
	(void)client, (void)what;
	return true;
}

void client_socket_leave(struct bridge_client *client)
{
	(void)client;
}

void client_limit_silence(const struct bridge_client *client)
{
	(void)client;
}

bool client_socket_has_left(const struct bridge_client *client)
{
	(void)client;
	return false;
}

void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE])
{
	(void)fd, (void)is_peer, (void)text;
}

void client_log_rejection(int fd, const char *name, const char *why)
{
	(void)fd, (void)name, (void)why;
}

static int on_connect(void *arg, unsigned member, uint64_t id, const char *endpoint)
{
	(void)arg, (void)member, (void)id, (void)endpoint;
	return 0;
}

static int on_send(void *arg, unsigned member, const uint8_t *frame, size_t size)
{
	struct output output = {.pool = &world.pool, .buffer = &world.frame};
	(void)arg, (void)member;
	output_add(&output, &size, sizeof size);
	output_add(&output, frame, size);
	return 0;
}

/* The member ------------------------------------------------------------------------------------------ */

static void put(const char *key, const uint8_t *value, uint32_t size)
{
	static uint8_t bytes[KV_COMMAND_HEADER_SIZE + KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX];
	const struct kv_command command = {
		.operation = KV_PUT, .key = (const uint8_t *)key, .key_size = (uint16_t)strlen(key), .value = value, .value_size = size};
	kv_command_encode(&command, bytes);
	(void)kv_store_apply(world.store, ++world.index, world.now_ms, bytes, kv_command_size(&command));
}

static struct kv_reply apply(const struct kv_frame_item *item)
{
	uint8_t *bytes = malloc(item->size);
	raft_assert(bytes != NULL && ++world.index < sizeof world.log / sizeof *world.log);
	memcpy(bytes, item->body, item->size);
	world.log[world.index].command = bytes;
	world.log[world.index].size = item->size;
	return kv_store_apply(world.store, world.index, world.now_ms, bytes, item->size);
}

static struct kv_answer_body read_changes(const uint8_t *body, size_t size)
{
	static uint8_t data[KV_WATCH_DATA_SIZE_MAX];
	struct kv_watch watch;
	struct kv_watch_writer writer;
	raft_assert(kv_watch_decode(body, size, &watch));
	bool more = kv_watch_page_begin(&writer, &watch, world.store, 0, world.index, data);
	for (uint64_t index = watch.position.after + 1; more && index <= world.index; index++)
		more = kv_watch_page_add(&writer, world.log[index].command, world.log[index].size);
	return (struct kv_answer_body){.data = data, .size = (uint32_t)kv_watch_page_end(&writer)};
}

static struct kv_answer_body largest_app_table(uint8_t *data)
{
	static struct kv_app_table table = {.n = KV_APPS_MAX};
	for (unsigned k = 0; k < table.n; k++) {
		(void)snprintf(table.rows[k].name, sizeof table.rows[k].name, "%0*u", (int)KV_APP_NAME_MAX, k);
		memset(table.rows[k].prefix, 'p', KV_APP_PREFIX_MAX);
	}
	kv_app_table_encode(&table, data);
	return (struct kv_answer_body){.data = data, .size = kv_app_table_size(&table)};
}

static const struct kv_membership membership = {
	.committed = true, .count = 1, .members = {{.id = 1, .role = KV_MEMBER_VOTER, .peer = "peer", .client = "test"}}};

/* Executes a request as a member would. */
static struct kv_answer_body execute(const struct kv_frame_item *item)
{
	static uint8_t data[KV_RANGE_DATA_SIZE_MAX];
	const uint8_t *bytes = item->body + KV_GET_BODY_SIZE(0);
	struct kv_reply reply;
	struct kv_value value = {0};
	struct kv_range range;
	struct kv_range_page page;
	if (item->type == KV_REQUEST_LEADER) {
		static const uint8_t claim[KV_LEADER_DATA_SIZE] = {1, [KV_LEADER_AT_KNOWN_LEVEL] = RAFT_LEVEL_MAX};
		return (struct kv_answer_body){.term = 1, .data = claim, .size = sizeof claim};
	}
	if (item->type == KV_REQUEST_MEMBERS) {
		kv_membership_encode(data, &membership);
		return (struct kv_answer_body){.data = data, .size = (uint32_t)kv_membership_size(&membership)};
	}
	if (item->type == KV_REQUEST_STATUS) {
		kv_status_encode(data, &(struct kv_member_status){.id = 1, .keys = UINT64_MAX, .applied = UINT64_MAX});
		return (struct kv_answer_body){.data = data, .size = KV_STATUS_SIZE};
	}
	if (item->type == KV_REQUEST_APP_TABLE)
		return largest_app_table(data);
	if (item->type == KV_REQUEST_WATCH)
		return read_changes(item->body, item->size);
	if (item->type == KV_REQUEST_GET) {
		bool found = kv_store_get(world.store, bytes, item->size - KV_GET_BODY_SIZE(0), &value);
		return (struct kv_answer_body){
			.answer = found ? KV_ANSWER_OK : KV_ANSWER_NOT_FOUND, .data = value.data, .size = value.size};
	}
	if (item->type == KV_REQUEST_RANGE && kv_range_decode(item->body, item->size, &range))
		return (struct kv_answer_body){.data = data, .size = (uint32_t)kv_range_read(world.store, &range, data, &page)};
	if (item->type == KV_REQUEST_READ)
		reply = kv_store_read(world.store, world.now_ms, bytes, item->size - KV_GET_BODY_SIZE(0));
	else if (item->type == KV_REQUEST_COMMAND)
		reply = apply(item);
	else
		return (struct kv_answer_body){.answer = KV_ANSWER_BAD_REQUEST};
	return (struct kv_answer_body){.status = reply.status, .number = reply.revision, .data = reply.results, .size = reply.results_size};
}

static void add_reply(uint64_t id, struct kv_answer_body answer)
{
	uint8_t *body = kv_frame_add(&world.replies, id, 0, KV_REPLY_BODY_SIZE(answer.size));
	raft_assert(body != NULL);
	answer.number = answer.number != 0 ? answer.number : world.index;
	kv_reply_encode(body, &answer);
}

static void answer_waiting_watch(void)
{
	const struct kv_answer_body answer = read_changes(world.waiting.bytes, world.waiting.len);
	if (answer.size == KV_WATCH_PAGE_HEADER_SIZE)
		return;
	add_reply(world.waiting_id, answer);
	world.waiting.len = 0;
}

/* Executes the bridge's requests, and collects the replies in one frame. */
static void serve(void)
{
	size_t size;
	struct kv_frame_reader reader;
	struct kv_frame_item item;
	kv_frame_begin(&world.replies);
	for (size_t at = 0; at < world.frame.len; at += sizeof size + size) {
		memcpy(&size, world.frame.bytes + at, sizeof size);
		raft_assert(kv_frame_read(world.frame.bytes + at + sizeof size, size, KV_FRAME_REQUESTS, 0, &reader) == 0);
		while (kv_frame_next(&reader, &item)) {
			if (item.type == KV_REQUEST_REPLY_LIMIT)
				continue;
			if (item.type != KV_REQUEST_WATCH || !kv_watch_waits(item.body, item.size)) {
				add_reply(item.id, execute(&item));
				continue;
			}
			world.waiting.len = 0;
			world.waiting_id = item.id;
			output_add(&(struct output){&world.pool, &world.waiting}, item.body, item.size);
		}
	}
	if (world.waiting.len > 0)
		answer_waiting_watch();
	world.frame.len = 0;
	if (world.replies.n_items > 0)
		kv_frame_finish(&world.replies, KV_FRAME_REPLIES, 0);
}

/* Iterations ------------------------------------------------------------------------------------------ */

static bool is_readable(void)
{
	return world.client != NULL && world.input.len > 0 && (world.client->watched & EV_READ) != 0;
}

/* Runs one iteration, as bridge.c does, and returns the units of work that the bridge has counted. */
static uint32_t iterate(void)
{
	if (is_readable())
		client_readable(world.client);
	if (world.replies.n_items > 0)
		engine_receive(world.engine, 0, world.replies.buf, world.replies.len, world.now_ms);
	uint32_t first = world.clients->work;
	clients_resume(world.clients, world.now_ms);
	engine_tick(world.engine, world.now_ms);
	uint32_t second = world.clients->work;
	clients_flush(world.clients);
	return first + second;
}

/* callgrind measures only this function. */
uint32_t counted(void);
__attribute__((noinline)) uint32_t counted(void)
{
	volatile uint32_t work = iterate(); /* prevents a tail call */
	return work;
}

static bool is_busy(void)
{
	serve();
	if (is_readable() || world.replies.n_items > 0 || clients_pending(world.clients))
		return true;
	bool is_due = engine_due_ms(world.engine, world.now_ms) <= world.now_ms + 1;
	world.now_ms += is_due;
	return is_due;
}

static void settle(void)
{
	do
		(void)iterate();
	while (is_busy());
}

/* Prints a line for each iteration, which begins with `kind` and has the iteration's work. */
static void count_iterations(const char *kind)
{
	do
		printf("%s %u\n", kind, counted());
	while (is_busy());
}

static void connect_client(void)
{
	raft_assert(client_new(world.clients, &listener, 0, (struct kv_user){0}));
	world.client = TAILQ_LAST(&world.clients->all, client_queue);
	world.input.len = 0;
	memset(world.reply, 0, sizeof world.reply);
}

/* Requests -------------------------------------------------------------------------------------------- */

static unsigned add_word(struct output *output, bool is_redis, const struct word *word, unsigned number)
{
	static uint8_t bytes[KV_VALUE_SIZE_MAX];
	char text[64];
	if (word->text == NULL)
		return 0;
	size_t at = (size_t)sprintf((char *)bytes, "%s", word->head != NULL ? word->head : "");
	const char *unit = word->text + (word->text[0] == '#');
	if (unit != word->text)
		at += (size_t)sprintf((char *)bytes + at, "%u", number + 1);
	size_t size = word->size > 0 ? word->size : at + strlen(unit), n = strlen(unit);
	memcpy(bytes + at, unit, n); /* NOLINT(bugprone-not-null-terminated-result): words have a size */
	for (; at + n < size; n *= 2)
		memcpy(bytes + at + n, bytes + at, n < size - at - n ? n : size - at - n);
	if (is_redis) {
		output_add(output, text, (size_t)sprintf(text, "$%zu\r\n", size));
		output_add(output, bytes, size);
		output_add(output, "\r\n", 2);
	} else {
		output_add(output, " ", 1);
		output_use(output, line_write_word(output_reserve(output, LINE_QUOTED_SIZE_MAX(size)), bytes, size));
	}
	return 1;
}

static void add_request(const struct command *command, const struct shape *shape)
{
	unsigned copies = shape->copies > 0 ? shape->copies : PIPELINE;
	struct buffer words = {0};
	struct output output = {.pool = &world.pool, .buffer = &words}, input = {.pool = &world.pool, .buffer = &world.input};
	char name[32], count[32] = "", *rest = name;
	unsigned n = 0;
	(void)snprintf(name, sizeof name, "%s", command->name);
	while (rest != NULL)
		n += add_word(&output, command->is_redis, &(struct word){strsep(&rest, "|"), 0}, 0);
	for (unsigned k = 0; k < sizeof shape->first / sizeof *shape->first; k++)
		n += add_word(&output, command->is_redis, &shape->first[k], 0);
	for (unsigned k = 0; k < shape->times * 3; k++)
		n += add_word(&output, command->is_redis, &shape->then[k % 3], k / 3);
	if (command->is_redis)
		(void)sprintf(count, "*%u\r\n", n);
	else
		output_add(&output, "\n", 1);
	for (unsigned k = 0; k < copies && (k == 0 || shape->copies > 0 || k * words.len < PIPELINE_SIZE); k++) {
		output_add(&input, count, strlen(count));
		output_add(&input, words.bytes, words.len);
	}
	buffer_release(&world.pool, &words);
}

static void ask(const char *name, struct shape shape)
{
	shape.copies += shape.copies == 0;
	add_request(&(struct command){name, true}, &shape);
	settle();
}

/* Preparations ---------------------------------------------------------------------------------------- */

/* Lets each of `n` further connections send the command. */
static void ask_on_others(unsigned n, const char *name, struct shape shape)
{
	struct bridge_client *client = world.client;
	while (n-- > 0) {
		connect_client();
		ask(name, shape);
		raft_assert(world.reply[0] != '-');
	}
	world.client = client;
}

static void queue_most_commands(void)
{
	ask("multi", (struct shape){0});
	ask("incr", (struct shape){.first = {{"n"}}, .copies = KV_STEPS_MAX});
}

static enum resp_lookup has_databases(void *arg, struct codec_state *codec_state, bool may_wait)
{
	(void)arg, (void)codec_state, (void)may_wait;
	return RESP_LOOKUP_YES;
}

static bool has_cache(void *arg, const struct key_space *space)
{
	(void)arg, (void)space;
	return true;
}

static void select_cache(void)
{
	world.clients->resp->options.applications = (struct resp_applications){.has_databases = has_databases, .has_cache = has_cache};
	ask("select", (struct shape){.first = {{"1"}}});
	raft_assert(world.reply[0] == '+');
}

static void queue_most_deletions(void)
{
	select_cache();
	ask("multi", (struct shape){0});
	ask("del", (struct shape){.first = {{"p", 80}}, .copies = RESP_LONG_KEYS_MAX});
}

/* The keys are in the cache, which count_case() empties afterwards. */
static void add_most_keys(void)
{
	char head[16];
	select_cache();
	for (unsigned k = 0; k < RESP_LONG_KEYS_MAX / 4000; k++) {
		(void)snprintf(head, sizeof head, "%u:", k);
		ask("mset", (struct shape){.then = {{"#z", 80, head}, {"v"}}, .times = 4000});
	}
}

static void queue_messages(void)
{
	add_costly_patterns();
	ask("multi", (struct shape){0});
	ask("publish", (struct shape){.first = {{"p", 4096}, {"m"}}, .copies = 100});
}

static void subscribe_most(void)
{
	ask("subscribe", (struct shape){.then = {{"#"}}, .times = 5000});
	ask("psubscribe", (struct shape){.then = {{"#"}}, .times = 5000});
}

static void let_others_subscribe(void)
{
	ask_on_others(3, "subscribe", (struct shape){.then = {{"#p", 20}}, .times = 10000});
}

/* Adds as many patterns as a host can have. All have the same empty beginning. */
static void add_similar_patterns(void)
{
	ask_on_others(1, "psubscribe", (struct shape){.then = {{"#*", 0, "*a"}}, .times = 10000});
	ask_on_others(1, "psubscribe", (struct shape){.then = {{"#*", 0, "*b"}}, .times = RESP_PATTERNS_MAX - 10000});
	raft_assert(resp_get_stats(world.clients->resp).subscriptions > RESP_PATTERNS_MAX);
}

static void add_costly_patterns(void)
{
	ask_on_others(1, "psubscribe", (struct shape){.then = {{"#[\1-\377]", 4096, "*"}}, .times = 100});
}

static void add_matching_patterns(void)
{
	ask_on_others(50, "psubscribe", (struct shape){.then = {{"#]", 0, "[p"}}, .times = 200});
}

/* Messages of such a socket do not go through the log. */
static void add_patterns_on_read_only_socket(void)
{
	add_similar_patterns();
	listener.space.may_write = false;
}

static void add_watchers(void)
{
	ask_on_others(100, "raft.watch", (struct shape){.first = {{""}}});
}

static void add_monitors(void)
{
	ask_on_others(16, "monitor", (struct shape){0});
}

/* Fills the cache with a script for several keys. Its names are made up, because this project has no copy of the script's text. */
static void cache_scripts(void)
{
	for (unsigned k = 0; k < RESP_SCRIPTS; k++)
		world.clients->resp->scripts[k] = (struct resp_script){SCRIPT_ACQUIRE_ALL, "fffffffffffffffffffffffffffffffffffffff0"};
	world.clients->resp->scripts[RESP_SCRIPTS - 1] = (struct resp_script){SCRIPT_ACQUIRE_ALL, TAKE_ALL_SHA1};
}

/* Cases ----------------------------------------------------------------------------------------------- */

static bool fits(const struct command *command, const struct shape *shape)
{
	char name[40], only[200];
	(void)snprintf(name, sizeof name, " %s ", command->name);
	(void)snprintf(only, sizeof only, " %s ", shape->only != NULL ? shape->only : command->name);
	return strstr(only, name) != NULL;
}

/* Restores the large value and the long keys that make commands expensive, because an earlier command may have changed or deleted them. */
static void fill_store(void)
{
	static uint8_t value[KV_VALUE_SIZE_MAX]; /* all zero bytes, which the line protocol must escape as \x00 */
	char key[KV_KEY_SIZE_MAX + 1];
	struct kv_value found;
	if (!kv_store_get(world.store, (const uint8_t *)"large", 5, &found) || found.size != sizeof value - 64)
		put("large", value, sizeof value - 64);
	memset(key, 'p', sizeof key);
	for (unsigned k = 0; k < 240; k++) {
		(void)sprintf(key + KV_KEY_SIZE_MAX - 4, "%04u", k);
		if (kv_store_get(world.store, (const uint8_t *)key, KV_KEY_SIZE_MAX, &found))
			break;
		put(key, value, 1);
	}
}

static void start(void)
{
	static const struct config config;
	const struct engine_options engine = {.links = {.connect = on_connect, .send = on_send},
					      .streams = clients_stream_events,
					      .pool = &world.pool,
					      .configured = &membership,
					      .timeout_ms = 5000,
					      .silence_ms = 1000};
	(void)mallopt(M_MXFAST, 0); /* as in bridge.c */
	world.store = kv_store_new();
	world.now_ms = 1000000;
	listener = (struct socket_listener){.space = key_space_all, .may_flush = true};
	raft_assert(engine_new(&engine, &world.engine) == 0);
	const struct clients_options clients = {.pool = &world.pool,
						.engine = world.engine,
						.config = &config,
						.redis_password = "",
						.connections_max = 1000,
						.work_budget = WORK_BUDGET};
	raft_assert(clients_new(&clients, &world.clients) == 0);
	engine_link(world.engine, 0, ENGINE_LINK_UP, world.now_ms);
	/* These subscribers stay connected for the whole test. */
	ask_on_others(1, "subscribe", (struct shape){.then = {{"#p", 100}}, .times = 1000});
	ask_on_others(100, "subscribe", (struct shape){.first = {{"p", 100}}});
	connect_client();
	ask("raft.hold", (struct shape){.first = {{"first"}, {"v"}}}); /* the bridge gets its session and its lease */
	client_kill(world.client);
	settle();
}

/* Prints the iterations of the case, and then a line "case": whether the arguments were accepted, the work that an iteration may have, the
 * name. */
static void count_case(const struct command *command, const struct shape *shape)
{
	struct bridge_client *last_kept = TAILQ_LAST(&world.clients->all, client_queue);
	uint32_t budget = shape->prepare != NULL ? PREPARED_WORK_BUDGET : WORK_BUDGET;
	world.clients->options.work_budget = budget;
	fill_store();
	for (unsigned k = 0; k < 3; k++) { /* In a second, the bridge finishes all that earlier cases have left. */
		world.now_ms += 400;
		settle();
	}
	connect_client();
	if (shape->prepare != NULL)
		shape->prepare();
	memset(world.reply, 0, sizeof world.reply);
	add_request(command, shape);
	count_iterations("loop");
	/* LOST is the result of a check, and CLUSTER has no other reply than an error. */
	bool is_accepted = (world.reply[0] != '\0' && world.reply[0] != '-' && strncmp(world.reply, "ERR", 3) != 0) ||
			   strncmp(world.reply, "-LOST", 5) == 0 || strcmp(command->name, "cluster") == 0;
	if (shape->prepare == add_most_keys)
		ask("flushdb", (struct shape){0});
	for (struct bridge_client *client = TAILQ_NEXT(last_kept, all); client != NULL; client = TAILQ_NEXT(client, all))
		client_kill(client);
	if (shape->prepare != NULL)
		count_iterations("closing");
	else
		settle();
	listener.space.may_write = true;
	raft_assert(resp_get_stats(world.clients->resp).subscriptions == 1001);
	/* An iteration has a budget for new requests, for replies, for connections that had to wait, and for subscribers. */
	printf("case %u %d %td %s %s/%s\n", 4 * budget + (shape->beyond != 0 ? shape->beyond : BEYOND_REQUEST), is_accepted,
	       command - commands, command->is_redis ? "redis" : "line", command->name, shape->name);
}

/* The shapes with 100,000 keys take as long under valgrind as all others together, so CI leaves them to `make check-all`. */
static bool is_left_out(const struct shape *shape)
{
	const bool has_most_keys =
		shape->prepare == select_cache || shape->prepare == queue_most_deletions || shape->prepare == add_most_keys;
	return has_most_keys && getenv("ONLY_CI") != NULL;
}

static void count_all(void)
{
	start();
	settle();
	printf("idle %u\n", counted());
	for (size_t k = 0; k < N_COMMANDS; k++)
		for (const struct shape *shape = shapes; shape < shapes + sizeof shapes / sizeof *shapes; shape++)
			if (fits(&commands[k], shape) && !is_left_out(shape))
				count_case(&commands[k], shape);
}

/* Checking the instruction counts --------------------------------------------------------------------- */

static const char *program;

static uint64_t next_instructions(FILE *counts)
{
	char line[1024];
	while (fgets(line, sizeof line, counts) != NULL)
		if (strncmp(line, "totals: ", 8) == 0)
			return strtoull(line + 8, NULL, 10);
	fail_msg("callgrind has counted fewer iterations than there were");
	return 0;
}

/* The cost of one command with one shape. Instructions do not include those of an iteration in which nothing happens. */
static struct cost {
	char name[64];
	unsigned long command;
	bool is_accepted;
	uint64_t instructions, work;
	uint64_t iteration_work, iteration_work_max; /* the work of the largest iteration, and its limit */
	uint64_t iteration_ratio; /* the most instructions per unit of any iteration, beyond ITERATION_INSTRUCTIONS_MIN */
} costs[CASES_MAX];
static unsigned n_costs;

static void read_costs(FILE *iterations, FILE *counts)
{
	char line[128], *rest;
	uint64_t idle = 0;
	while (fgets(line, sizeof line, iterations) != NULL) {
		struct cost *cost = &costs[n_costs];
		uint64_t work = strtoull(strchr(line, ' '), &rest, 10);
		if (strncmp(line, "case", 4) == 0) {
			cost->iteration_work_max = work;
			cost->is_accepted = strtoul(rest, &rest, 10) != 0;
			cost->command = strtoul(rest, &rest, 10);
			(void)snprintf(cost->name, sizeof cost->name, "%s", rest);
			assert_true(++n_costs < CASES_MAX);
			continue;
		}
		uint64_t instructions = next_instructions(counts);
		if (strncmp(line, "idle", 4) == 0)
			idle = instructions;
		instructions -= min_u64(instructions, idle);
		if (strncmp(line, "loop", 4) == 0) {
			cost->instructions += instructions;
			cost->work += work;
		}
		instructions -= min_u64(instructions, ITERATION_INSTRUCTIONS_MIN);
		cost->iteration_ratio = max_u64(cost->iteration_ratio, instructions / max_u64(work, 1));
		cost->iteration_work = max_u64(cost->iteration_work, work);
	}
}

static uint64_t ratio_of(const struct cost *cost)
{
	return cost->instructions / max_u64(cost->work, 1);
}

static int compare_ratios(const void *a, const void *b)
{
	return (ratio_of(a) > ratio_of(b)) - (ratio_of(a) < ratio_of(b));
}

/* Returns the median of instructions per unit over all commands, each with the most expensive arguments that it has accepted. */
static uint64_t median_ratio(void)
{
	static struct cost worst[N_COMMANDS];
	for (const struct cost *cost = costs; cost < costs + n_costs; cost++)
		if (cost->is_accepted && cost->instructions > worst[cost->command].instructions)
			worst[cost->command] = *cost;
	for (size_t k = 0; k < N_COMMANDS; k++)
		if (!worst[k].is_accepted)
			fail_msg("%s has accepted no shape; add one to `shapes`", commands[k].name);
	qsort(worst, N_COMMANDS, sizeof *worst, compare_ratios);
	return ratio_of(&worst[N_COMMANDS / 2]);
}

static void check_costs(void)
{
	uint64_t median = median_ratio(), most = 0;
	unsigned n_failed = 0;
	for (const struct cost *cost = costs; cost < costs + n_costs; cost++) {
		bool fails = max_u64(ratio_of(cost), cost->iteration_ratio) > MEDIANS_MAX * median ||
			     cost->iteration_work > cost->iteration_work_max;
		if (fails || getenv("PRICES") != NULL)
			printf("%s %6llu instructions a unit (%llu in one iteration), %llu units (%llu in one iteration), %s:%s",
			       fails ? "FAILS" : "     ", (unsigned long long)ratio_of(cost), (unsigned long long)cost->iteration_ratio,
			       (unsigned long long)cost->work, (unsigned long long)cost->iteration_work,
			       cost->is_accepted ? "accepted" : "refused", cost->name);
		most = max_u64(most, ratio_of(cost));
		n_failed += fails;
	}
	printf("%zu commands, %u cases, instructions a unit: median %llu, most %llu\n", N_COMMANDS, n_costs, (unsigned long long)median,
	       (unsigned long long)most);
	assert_int_equal(n_failed, 0);
	assert_in_range(median, 1, MEDIAN_MAX);
}

static void no_iteration_takes_much_more_than_its_budget(void **state)
{
	char directory[] = "/tmp/raft-iterations-XXXXXX", command[1024];
	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__) || !defined(__OPTIMIZE__)
	skip(); /* the instruction limits hold only for an optimized build without sanitizers */
#endif
	assert_non_null(mkdtemp(directory));
	/* Disable glibc's `rep movsb` and `rep stosb`, because valgrind counts them as one instruction per byte. */
	(void)snprintf(command, sizeof command,
		       "LD_BIND_NOW=1 GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu."
		       "x86_rep_stosb_threshold=0x10000000 valgrind -q --tool=callgrind --callgrind-out-file=%s/counts "
		       "--toggle-collect=counted --dump-after=counted --combine-dumps=yes --dump-line=no '%s' count >%s/iterations",
		       directory, program, directory);
	assert_int_equal(system(command), 0);
	assert_int_equal(chdir(directory), 0);
	FILE *iterations = fopen("iterations", "re"), *counts = fopen("counts", "re");
	assert_true(iterations != NULL && counts != NULL && unlink("iterations") == 0 && unlink("counts") == 0 && rmdir(directory) == 0);
	read_costs(iterations, counts);
	assert_true(fclose(iterations) == 0 && fclose(counts) == 0);
	check_costs();
}

/* Gives the bridge one request in each iteration until it sends a frame. Returns the number of requests. */
static unsigned request_until_sent(unsigned most)
{
	unsigned n = 0;
	for (; world.frame.len == 0 && n < most; n++) {
		output_add(&(struct output){&world.pool, &world.input}, "put k v\n", 8);
		(void)iterate();
	}
	return n;
}

static void requests_of_a_few_busy_iterations_share_a_frame(void **state)
{
	(void)state;
	start();
	world.now_ms += 100; /* the key that start() has held is released meanwhile */
	settle();
	world.clients->options.work_budget = CLIENTS_WORK_BUDGET;
	connect_client();
	uint64_t index = world.index;
	assert_int_equal(request_until_sent(3), 3);
	assert_int_equal(world.frame.len, 0);
	assert_true(clients_pending(world.clients));
	uint64_t frames = engine_get_stats(world.engine).counters.frames;
	(void)iterate();
	assert_int_equal(engine_get_stats(world.engine).counters.frames, frames + 1);
	serve();
	assert_int_equal(world.index, index + 3);
	settle();
	assert_in_range(request_until_sent(1000), 4, 32);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(no_iteration_takes_much_more_than_its_budget),
					   cmocka_unit_test(requests_of_a_few_busy_iterations_share_a_frame)};
	program = argv[0];
	if (argc == 1)
		return cmocka_run_group_tests(tests, NULL, NULL);
	count_all();
	return 0;
}
