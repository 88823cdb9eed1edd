/*
 * Tests that each turn (event loop iteration) of the bridge stays within its work budget. The test measures no time. Instead, callgrind
 * counts instructions.
 *
 * The commands come from the command tables of both protocols, so a new command cannot be forgotten. Each command is sent in a pipeline,
 * with every argument list in `shapes`. The bridge has many subscriptions, and the store holds the largest possible values and pages.
 * front/, the codecs and the engine are the real code of raft-bridge. The test replaces the sockets and the member.
 *
 * The test starts itself under valgrind with the argument "count". PRICES=1 prints the cost of every turn.
 */
#include "bridge/front/internal.h"
#include "daemon/base/assert.h"
#include "daemon/service/service.h"
#include "kv/store/store.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define TURN_WORK 64u		      /* work budget of one event loop iteration; small, so that short pipelines use it up */
#define PIPELINE 20u		      /* maximum number of copies of a request in one pipeline */
#define PIPELINE_SIZE 2048u	      /* maximum size of a pipeline, in bytes */
#define UNIT_INSTRUCTIONS_MAX 4000u   /* the test allows this many instructions per unit of work, which is four times the nominal 1000 */
/* each event loop iteration may use this many extra instructions, to grow a table or to free memory */
#define TURN_INSTRUCTIONS_MIN 200000u
#define REQUEST_WORK_MAX 250000u      /* extra work allowed for one expensive request, because it cannot be split */

static const struct command {
	const char *name;
	bool is_redis;
} commands[] = {
#define COMMAND(name, ...) {name, false},
#include "bridge/line/commands.def"
#undef COMMAND
#define COMMAND(name, ...) {name, true},
#include "bridge/resp/commands.def"
#undef COMMAND
};

/* A command argument: `text`, repeated to fill `size` bytes. A # in the text is replaced by the argument's number. */
struct word {
	const char *text;
	uint32_t size;
};

/* most initializers of struct word omit `size`, and clang would warn about each */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

/* A shape is an argument list: the words in `first`, followed by `times` copies of the words in `then`. Every command is sent with every
 * shape, unless `only` limits the shape to certain commands. */
static const struct shape {
	const char *name, *only;
	struct word first[6], then[3];
	unsigned times;
} shapes[] = {
	{.name = "nothing"},
	{.name = "large-value", .first = {{"large"}}},
	{.name = "two-words", .first = {{"large"}, {"1"}}},
	{.name = "three-words", .first = {{"large"}, {"0"}, {"-1"}}},
	{.name = "long-words", .first = {{"k", KV_KEY_SIZE_MAX}, {"\1", 10000}}},
	{.name = "largest-word",
	 .only = "put hold set append getset raft.hold config|get",
	 .first = {{"k", KV_KEY_SIZE_MAX}, {"\1", KV_VALUE_SIZE_MAX - 2048}}},
	{.name = "many-words", .then = {{"#"}}, .times = 998},
	{.name = "many-stars", .first = {{"*[a-p]", 1020}}},
	{.name = "most-words",
	 .only = "del exists mget mset msetnx subscribe psubscribe pubsub|numsub unsubscribe",
	 .then = {{"#"}},
	 .times = 4096},
	{.name = "long-keys", .only = "del mget mset watch subscribe", .then = {{"#p", 1000}}, .times = 998},
	{.name = "patterns", .only = "psubscribe config|get", .then = {{"#*[\1-~]", 256}}, .times = 998},
	{.name = "long-sets", .only = "psubscribe config|get", .then = {{"#[\1-\377]", 4096}}, .times = 900},
	{.name = "all-keys", .only = "scan count keys watch raft.scan raft.watch", .first = {{""}}},
	{.name = "page", .only = "range", .first = {{"p"}, {"q"}}},
	{.name = "page", .only = "scan", .first = {{"0"}, {"match"}, {"*?", 1020}, {"count"}, {"100000"}}},
	{.name = "options", .only = "scan count", .then = {{"-s"}}, .times = 4096},
	{.name = "prefix", .only = "delete", .first = {{"-p"}, {"none"}}},
	{.name = "gets", .only = "txn raft.txn", .then = {{"get"}, {"#"}}, .times = 4096},
	{.name = "puts", .only = "txn raft.txn", .then = {{"put"}, {"#"}, {"v"}}, .times = 4096},
	{.name = "value",
	 .only = "cas setex psetex setrange raft.cas",
	 .first = {{"k"}, {"1"}, {"\1", KV_VALUE_SIZE_MAX - 2048}}},
	{.name = "script", .only = "eval script|load echo ping", .first = {{"-- x\n", KV_VALUE_SIZE_MAX}}},
	{.name = "script", .only = "eval", .first = {{"a b;", KV_VALUE_SIZE_MAX}, {"0"}}},
	{.name = "filter", .only = "command|list", .first = {{"filterby"}, {"pattern"}, {"*?", 1020}}},
	{.name = "names", .only = "command|info", .then = {{"set"}}, .times = 998},
	{.name = "ids", .only = "client|list", .first = {{"id"}}, .then = {{"#"}}, .times = 990},
	{.name = "message", .only = "publish", .first = {{"p", 4000}, {"m", 500000}}},
};

/* The bridge under test ------------------------------------------------------------------------------- */

static struct {
	struct pool pool;
	struct engine *engine;
	struct clients *clients;
	struct client *client;
	struct buffer input; /* what the client has sent and the bridge has not read */
	struct buffer frame; /* the requests that the bridge has sent to the member in this loop iteration */
	struct kv_frame replies;
	struct kv_store *store;
	uint64_t index, now_ms;
} world;

uint64_t clock_now_ms(void)
{
	return world.now_ms;
}

uint64_t clock_wall_us(void)
{
	return world.now_ms * 1000;
}

bool listeners_start(struct clients *clients)
{
	clients->listeners = memory_zero(1, sizeof *clients->listeners);
	*clients->listeners = (struct listener){.clients = clients, .place = &clients->options.sockets->places[0]};
	return true;
}

ssize_t client_socket_receive(struct client *client, uint8_t *bytes, size_t size)
{
	size_t n = world.input.len < size ? world.input.len : size;
	(void)client;
	memcpy(bytes, world.input.bytes + world.input.at, n);
	world.input.at += (uint32_t)n;
	world.input.len -= (uint32_t)n;
	return (ssize_t)n;
}

ssize_t client_socket_send(struct client *client, const uint8_t *bytes, size_t size)
{
	(void)client, (void)bytes;
	return (ssize_t)size;
}

void client_socket_close(struct client *client)
{
	if (client == world.client)
		world.client = NULL;
}

bool client_socket_watch(struct client *client, short what)
{
	(void)client, (void)what;
	return true;
}

void listeners_stop(struct clients *clients)
{
	(void)clients;
}

void client_socket_leave(struct client *client)
{
	(void)client;
}

void client_limit_silence(const struct client *client)
{
	(void)client;
}

void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE])
{
	(void)fd, (void)is_peer, (void)text;
}

void client_report_refused(struct clients *clients, int fd, const char *name, const char *why)
{
	(void)clients, (void)fd, (void)name, (void)why;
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
	const struct kv_command command = {.operation = KV_PUT,
					   .key = (const uint8_t *)key,
					   .key_size = (uint16_t)strlen(key),
					   .value = value,
					   .value_size = size};
	kv_command_encode(&command, bytes);
	(void)kv_store_apply(world.store, ++world.index, world.now_ms, bytes, kv_command_size(&command));
}

/* Executes a request as a member would. Watch and status requests are refused, because their cost does not depend on what a client
 * sends. */
static struct kv_answer_body execute(const struct kv_frame_item *item)
{
	static uint8_t data[KV_RANGE_DATA_SIZE_MAX];
	const uint8_t *bytes = item->body + KV_GET_BODY_SIZE(0);
	struct kv_reply reply;
	struct kv_value value = {0};
	struct kv_range range;
	struct kv_range_page page;
	if (item->type == KV_REQUEST_LEADER)
		return (struct kv_answer_body){.status = KV_LEADER_ORDERS_READS, .term = 1};
	if (item->type == KV_REQUEST_GET) {
		bool found = kv_store_get(world.store, bytes, item->size - KV_GET_BODY_SIZE(0), &value);
		return (struct kv_answer_body){
			.answer = found ? KV_ANSWER_OK : KV_ANSWER_NOT_FOUND, .data = value.data, .size = value.size};
	}
	if (item->type == KV_REQUEST_RANGE && kv_range_decode(item->body, item->size, &range))
		return (struct kv_answer_body){.data = data,
					       .size = (uint32_t)kv_range_read(world.store, &range, data, &page)};
	if (item->type == KV_REQUEST_READ)
		reply = kv_store_read(world.store, world.now_ms, bytes, item->size - KV_GET_BODY_SIZE(0));
	else if (item->type == KV_REQUEST_COMMAND)
		reply = kv_store_apply(world.store, ++world.index, world.now_ms, item->body, item->size);
	else
		return (struct kv_answer_body){.answer = KV_ANSWER_BAD_REQUEST};
	return (struct kv_answer_body){
		.status = reply.status, .number = reply.revision, .data = reply.results, .size = reply.results_size};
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
		raft_assert(kv_frame_read(world.frame.bytes + at + sizeof size, size, KV_FRAME_REQUESTS, 0, &reader) ==
			    0);
		while (kv_frame_next(&reader, &item)) {
			const struct kv_answer_body answer = execute(&item);
			uint8_t *body = kv_frame_add(&world.replies, item.id, 0, KV_REPLY_BODY_SIZE(answer.size));
			raft_assert(body != NULL);
			kv_reply_encode(body, &answer);
		}
	}
	world.frame.len = 0;
	if (world.replies.n_items > 0)
		kv_frame_finish(&world.replies, KV_FRAME_REPLIES, 0);
}

/* Turns ----------------------------------------------------------------------------------------------- */

static bool is_readable(void)
{
	return world.client != NULL && world.input.len > 0 && (world.client->watched & EV_READ) != 0;
}

/* Runs one event loop iteration, as bridge.c does, and returns the units of work that the bridge has counted. callgrind measures only
 * this function. */
uint32_t counted(void);
__attribute__((noinline)) uint32_t counted(void)
{
	if (is_readable())
		client_readable(world.client);
	if (world.replies.n_items > 0)
		engine_receive(world.engine, 0, world.replies.buf, world.replies.len, world.now_ms);
	uint32_t first = world.clients->work;
	clients_resume(world.clients, world.now_ms);
	engine_turn(world.engine, world.now_ms);
	uint32_t second = world.clients->work;
	clients_flush(world.clients);
	return first + second;
}

static void run(const struct command *command, const char *shape)
{
	do {
		uint32_t work = counted();
		printf("%u %s %s/%s\n", work, command->is_redis ? "redis" : "line", command->name, shape);
		serve();
	} while (is_readable() || world.replies.n_items > 0 || clients_pending(world.clients));
}

static void connect_client(void)
{
	raft_assert(client_new(world.clients->listeners, 0));
	world.client = TAILQ_LAST(&world.clients->all, client_queue);
	world.input.len = 0;
}

/* Requests -------------------------------------------------------------------------------------------- */

static unsigned add_word(struct output *output, bool is_redis, const struct word *word, unsigned number)
{
	static uint8_t bytes[KV_VALUE_SIZE_MAX];
	char text[64];
	if (word->text == NULL)
		return 0;
	size_t at = word->text[0] == '#' ? (size_t)sprintf((char *)bytes, "%u", number + 1) : 0;
	const char *unit = word->text + (at > 0);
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

static void add_request(const struct command *command, const struct shape *shape, unsigned copies)
{
	struct buffer words = {0};
	struct output output = {.pool = &world.pool, .buffer = &words},
		      input = {.pool = &world.pool, .buffer = &world.input};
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
	for (unsigned k = 0; k < copies && (k == 0 || k * words.len < PIPELINE_SIZE); k++) {
		output_add(&input, count, strlen(count));
		output_add(&input, words.bytes, words.len);
	}
	buffer_release(&world.pool, &words);
}

static void add_redis(const char *name, struct shape shape)
{
	add_request(&(struct command){name, true}, &shape, 1);
}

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
	static struct sockets sockets = {.n = 1};
	static const struct config config;
	const struct engine_options engine = {
		.links = {.connect = on_connect, .send = on_send},
		.streams = clients_stream_events,
		.pool = &world.pool,
		.configured = &(struct kv_membership){.count = 1, .members = {{.id = 1, .client = "test"}}},
		.timeout_ms = 5000,
		.silence_ms = 1000};
	world.store = kv_store_new();
	world.now_ms = 1000000;
	sockets.places[0] = (struct socket_place){.space = key_space_all, .may_flush = true};
	raft_assert(engine_new(&engine, &world.engine) == 0);
	const struct clients_options clients = {.pool = &world.pool,
						.engine = world.engine,
						.config = &config,
						.sockets = &sockets,
						.connections_max = 1000,
						.turn_work = TURN_WORK};
	raft_assert(clients_new(&clients, &world.clients) == 0);
	engine_link(world.engine, 0, ENGINE_LINK_UP, world.now_ms);
	for (unsigned k = 0; k < 100; k++) { /* these subscribers stay connected for the whole test */
		connect_client();
		add_redis("subscribe", (struct shape){.then = {{"#p", 100}}, .times = k == 0 ? 1000 : 1});
		add_redis("psubscribe", (struct shape){.then = {{"*?*#"}}, .times = 1});
		run(&(struct command){"subscribe", true}, "at-the-start");
	}
}

static void count_all(void)
{
	start();
	for (const struct command *command = commands; command < commands + sizeof commands / sizeof *commands;
	     command++) {
		for (const struct shape *shape = shapes; shape < shapes + sizeof shapes / sizeof *shapes; shape++) {
			if (!fits(command, shape))
				continue;
			fill_store();
			connect_client();
			add_request(command, shape,
				    strcmp(shape->first[0].text != NULL ? shape->first[0].text : "", "large") == 0
					    ? 2
					    : PIPELINE);
			run(command, shape->name);
			if (world.client != NULL)
				client_kill(world.client);
			clients_flush(world.clients);
		}
	}
	connect_client();
	for (unsigned k = 0; k < 1000; k++)
		add_redis("set", (struct shape){.first = {{"n"}, {"1"}}});
	run(&(struct command){"set", true}, "cheap-requests");
	add_redis("multi", (struct shape){0});
	for (unsigned k = 0; k < KV_STEPS_MAX; k++)
		add_redis("incr", (struct shape){.first = {{"n"}}});
	add_redis("exec", (struct shape){0});
	run(&(struct command){"exec", true}, "most-commands");
}

/* Checking the instruction counts --------------------------------------------------------------------- */

static const char *program;

static uint64_t next_instructions(FILE *counts)
{
	char line[1024];
	while (fgets(line, sizeof line, counts) != NULL)
		if (strncmp(line, "totals: ", 8) == 0)
			return strtoull(line + 8, NULL, 10);
	fail_msg("callgrind has counted fewer turns than there were");
	return 0;
}

static void no_turn_takes_much_more_than_its_budget(void **state)
{
	char directory[] = "/tmp/raft-turns-XXXXXX", command[1024], line[128];
	unsigned n_turns = 0, n_failed = 0;
	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__) || !defined(__OPTIMIZE__)
	skip(); /* the instruction limits hold only for an optimized build without sanitizers */
#endif
	assert_non_null(mkdtemp(directory));
	/* Disable glibc's `rep movsb` and `rep stosb`, because valgrind counts them as one instruction per byte. */
	(void)snprintf(
		command, sizeof command,
		"LD_BIND_NOW=1 GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu."
		"x86_rep_stosb_threshold=0x10000000 valgrind -q --tool=callgrind --callgrind-out-file=%s/counts "
		"--toggle-collect=counted --dump-after=counted --combine-dumps=yes --dump-line=no '%s' count >%s/turns",
		directory, program, directory);
	assert_int_equal(system(command), 0);
	assert_int_equal(chdir(directory), 0);
	FILE *turns = fopen("turns", "re"), *counts = fopen("counts", "re");
	assert_true(turns != NULL && counts != NULL && unlink("turns") == 0 && unlink("counts") == 0 &&
		    rmdir(directory) == 0);
	for (; fgets(line, sizeof line, turns) != NULL; n_turns++) {
		uint64_t work = strtoull(line, NULL, 10), instructions = next_instructions(counts);
		/* An event loop iteration may do 4 * TURN_WORK units of work: half for new requests, and half for the answers to the
		 * previous iteration's requests. */
		bool fails = instructions > TURN_INSTRUCTIONS_MIN + UNIT_INSTRUCTIONS_MAX * work ||
			     work > 4 * TURN_WORK + (strstr(line, "/cheap") != NULL ? 0 : REQUEST_WORK_MAX);
		if (fails || getenv("PRICES") != NULL)
			printf("%9llu instructions, work %s", (unsigned long long)instructions, line);
		n_failed += fails;
	}
	assert_true(fclose(turns) == 0 && fclose(counts) == 0 && n_turns > sizeof commands / sizeof *commands);
	assert_int_equal(n_failed, 0);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(no_turn_takes_much_more_than_its_budget)};
	program = argv[0];
	if (argc == 1)
		return cmocka_run_group_tests(tests, NULL, NULL);
	count_all();
	return 0;
}
