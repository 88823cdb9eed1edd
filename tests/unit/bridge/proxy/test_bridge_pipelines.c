/*
 * Random test of a real raft-bridge process. Clients pipeline requests on separate keys, while the members reject requests and lose
 * replies. Each request must get exactly one reply, in order, that reflects all earlier writes and no later write.
 *
 * KV_TEST_SEED=N repeats the random choices, but not the timing.
 */
#include "tests/unit/bridge/proxy/bridge_fixture.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#define CLIENTS 10u
#define KEYS 3u
#define OPS_MAX 512u
#define VALUES_MAX 2048u
#define OUT_MAX (1u << 20)
#define IN_MAX (1u << 20)
#define EMPTY 1000000000u /* the number by which the test's model represents an empty value */
#define RUN_MS 3000

enum op_kind { OP_PUT, OP_DELETE, OP_GET, OP_STALE, OP_TTL, OP_PAIR, OP_SCAN, OP_CLEAR, OP_STATUS, OP_PING, N_OPS };

struct op {
	enum op_kind kind;
	unsigned key;
	unsigned value;
};

/* The possible values of a key: the last certain value, then the values of later writes with an unknown outcome. 0 means absent. */
struct model {
	unsigned values[VALUES_MAX];
	unsigned n;
};

struct client {
	int fd;
	bool redis;
	unsigned name; /* the number in the prefix of this client's keys; unique for each client */
	unsigned padding;
	unsigned last_value;
	struct model keys[KEYS];
	struct op ops[OPS_MAX];
	unsigned first, end;
	unsigned n_lines; /* how many lines of the current reply were read */
	bool seen[KEYS];  /* keys found in the current reply */
	char *out;
	size_t out_size;
	char *in;
	size_t in_size;
};

static struct client clients[CLIENTS];
static unsigned next_name;
static unsigned long long seed, chance;
static unsigned long n_answers, n_errors, n_values;

static unsigned pick(unsigned n)
{
	chance = chance * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(chance >> 33) % n;
}

/* What the keys hold ------------------------------------------------------------------------------------- */

static void wrote(struct model *model, unsigned value)
{
	*model = (struct model){.values = {value}, .n = 1};
}

static void may_have_written(struct model *model, unsigned value)
{
	assert_true(model->n < VALUES_MAX);
	model->values[model->n++] = value;
}

/* Checks a value that was read against the model. Unless the read was stale, older values may not appear again. */
static void read_value(const struct client *client, unsigned key, unsigned value)
{
	struct model *model = (struct model *)&client->keys[key];
	for (unsigned k = 0; k < model->n; k++) {
		if (model->values[k] != value)
			continue;
		n_values++;
		if (client->ops[client->first % OPS_MAX].kind == OP_STALE)
			return;
		model->n -= k;
		memmove(model->values, model->values + k, model->n * sizeof model->values[0]);
		return;
	}
	fail_msg("seed %llu: connection %u (%s) read %u from key %u in a request of kind %u; the last certain value is "
		 "%u, and %u "
		 "may follow",
		 seed, client->name, client->redis ? "Redis" : "lines", value, key, client->ops[client->first % OPS_MAX].kind,
		 model->values[0], model->n - 1);
}

/* Requests ----------------------------------------------------------------------------------------------- */

static void open_client(struct fixture *f, struct client *client)
{
	client->fd = fixture_connect(f);
	client->name = ++next_name;
	client->redis = pick(3) == 0;
	client->padding = pick(6) == 0 ? 30000 : pick(3) * 10;
	client->first = client->end = client->n_lines = 0;
	client->out_size = client->in_size = 0;
	memset(client->seen, 0, sizeof client->seen);
	for (unsigned k = 0; k < KEYS; k++)
		wrote(&client->keys[k], 0);
}

static void say(struct client *client, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void say(struct client *client, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	int n = vsnprintf(client->out + client->out_size, OUT_MAX - client->out_size, format, arguments);
	va_end(arguments);
	assert_in_range(n, 1, OUT_MAX - client->out_size - 1);
	client->out_size += (size_t)n;
}

static void say_put(struct client *client, const struct op *op)
{
	if (op->value == EMPTY) {
		say(client, "put c%u/%u \"\"\n", client->name, op->key);
		return;
	}
	say(client, client->redis ? "SET c%u/%u %u" : "put c%u/%u %u", client->name, op->key, op->value);
	memset(client->out + client->out_size, 'x', client->padding);
	client->out_size += client->padding;
	say(client, "\r\n");
}

static void ask(struct client *client)
{
	static const enum op_kind usual[] = {OP_PUT, OP_PUT, OP_GET, OP_GET, OP_GET, OP_DELETE};
	struct op op = {.key = pick(KEYS)};
	op.kind = pick(8) != 0 ? usual[pick(6)] : (enum op_kind)pick(N_OPS);
	if (client->redis && (op.kind == OP_STALE || op.kind == OP_SCAN || op.kind == OP_CLEAR || op.kind == OP_STATUS))
		op.kind = OP_GET;
	unsigned name = client->name, key = op.key;
	switch (op.kind) {
	case OP_PUT:
		op.value = client->redis || pick(20) != 0 ? ++client->last_value : EMPTY;
		say_put(client, &op);
		break;
	case OP_DELETE:
		say(client, client->redis ? "DEL c%u/%u\r\n" : "delete c%u/%u\n", name, key);
		break;
	case OP_GET:
		say(client, client->redis ? "GET c%u/%u\r\n" : "get c%u/%u\n", name, key);
		break;
	case OP_STALE:
		say(client, "get -s c%u/%u\n", name, key);
		break;
	case OP_TTL:
		say(client, client->redis ? "TTL c%u/%u\r\n" : "ttl c%u/%u\n", name, key);
		break;
	case OP_PAIR:
		say(client, client->redis ? "MGET c%u/%u c%u/%u\r\n" : "txn get c%u/%u get c%u/%u\n", name, key, name, (key + 1) % KEYS);
		break;
	case OP_SCAN:
		say(client, "scan c%u/\n", name);
		break;
	case OP_CLEAR:
		say(client, "delete -p c%u/\n", name);
		break;
	case OP_STATUS:
		say(client, "status\n");
		break;
	case OP_PING:
	case N_OPS:
		say(client, client->redis ? "PING\r\n" : "ping\n");
		break;
	}
	client->ops[client->end++ % OPS_MAX] = op;
}

/* Answers ------------------------------------------------------------------------------------------------ */

/* Parses the number at the start of a value, and checks the length of the padding after it. */
static unsigned take_number(const struct client *client, const char *text)
{
	char *end;
	if (strcmp(text, "\"\"") == 0)
		return EMPTY;
	unsigned value = (unsigned)strtoul(text, &end, 10);
	size_t rest = strcspn(end, "\r\n");
	if (end == text || rest != client->padding)
		fail_msg("seed %llu: a value of %zu bytes after the number: %.80s", seed, rest, text);
	return value;
}

static void take_failure(struct client *client, const struct op *op, const char *line)
{
	bool in_doubt =
		strncmp(line, "ERR unknown ", 12) == 0 || strncmp(line, "-UNKNOWN ", 9) == 0 || strncmp(line, "ERR partial ", 12) == 0;
	n_errors++;
	if (!in_doubt)
		return;
	if (op->kind == OP_PUT || op->kind == OP_DELETE)
		may_have_written(&client->keys[op->key], op->value);
	for (unsigned k = 0; op->kind == OP_CLEAR && k < KEYS; k++)
		may_have_written(&client->keys[k], 0);
}

static void not_seen(struct client *client)
{
	for (unsigned k = 0; k < KEYS; k++) {
		if (!client->seen[k])
			read_value(client, k, 0);
		client->seen[k] = false;
	}
}

/* Parses a line like "KEY 17 c1/2 5xxx" or "KEY 0 c1/2". Returns false for any other line. */
static bool take_key(struct client *client, const char *line)
{
	unsigned name, key;
	int at = 0;
	if (sscanf(line, "KEY %*u c%u/%u%n", &name, &key, &at) != 2)
		return false;
	assert_true(name == client->name && key < KEYS);
	read_value(client, key, line[at] == ' ' ? take_number(client, line + at + 1) : 0);
	client->seen[key] = true;
	return true;
}

#define EXPECT(condition)                                                                                                                  \
	do {                                                                                                                               \
		if (!(condition))                                                                                                          \
			fail_msg("seed %llu: the answer to a request of kind %u is %.80s", seed, op->kind, line);                          \
	} while (0)

/* Checks a reply line against the model. Returns true if it is the last line of the reply. */
static bool take_line(struct client *client, const struct op *op, const char *line)
{
	if (strncmp(line, "ERR ", 4) == 0) {
		take_failure(client, op, line);
		return true;
	}
	bool ok = strncmp(line, "OK", 2) == 0, none = strcmp(line, "NOT_FOUND") == 0;
	switch (op->kind) {
	case OP_PUT:
		EXPECT(ok);
		wrote(&client->keys[op->key], op->value);
		return true;
	case OP_DELETE:
		EXPECT(ok || none);
		if (none)
			read_value(client, op->key, 0);
		wrote(&client->keys[op->key], 0);
		return true;
	case OP_GET:
	case OP_STALE: /* the fake members share a store, so no read is really stale */
		EXPECT(none || strncmp(line, "VALUE ", 6) == 0);
		read_value(client, op->key, none ? 0 : take_number(client, strchr(line + 6, ' ') + 1));
		return true;
	case OP_TTL:
		EXPECT(none || strncmp(line, "TTL ", 4) == 0);
		if (none)
			read_value(client, op->key, 0);
		return true;
	case OP_PAIR:
		EXPECT(take_key(client, line) || ok);
		if (ok)
			memset(client->seen, 0, sizeof client->seen);
		return ok;
	case OP_SCAN:
		EXPECT(take_key(client, line) || ok);
		if (ok)
			not_seen(client);
		return ok;
	case OP_CLEAR:
		EXPECT(none || strncmp(line, "COUNT ", 6) == 0);
		for (unsigned k = 0; k < KEYS; k++)
			wrote(&client->keys[k], 0);
		return true;
	case OP_STATUS:
		EXPECT(ok || strncmp(line, "member ", 7) == 0);
		return ok;
	case OP_PING:
	case N_OPS:
		break;
	}
	EXPECT(strcmp(line, "PONG") == 0);
	return true;
}

/* Checks a line of a Redis reply against the model. Returns true if it is the last line of the reply. */
static bool take_redis_line(struct client *client, const struct op *op, const char *line)
{
	bool is_value = client->n_lines > 0 && line[0] != '$';
	unsigned key = op->key;
	if (line[0] == '-') {
		take_failure(client, op, line);
		return true;
	}
	switch (op->kind) {
	case OP_PUT:
		assert_string_equal(line, "+OK\r");
		wrote(&client->keys[key], op->value);
		return true;
	case OP_DELETE:
		assert_int_equal(line[0], ':');
		if (line[1] == '0')
			read_value(client, key, 0);
		wrote(&client->keys[key], 0);
		return true;
	case OP_TTL:
		assert_int_equal(line[0], ':');
		if (strcmp(line, ":-2\r") == 0)
			read_value(client, key, 0);
		return true;
	case OP_PAIR:
		if (client->n_lines == 0) {
			assert_string_equal(line, "*2\r");
			return false;
		}
		key = client->seen[0] ? (key + 1) % KEYS : key;
		break;
	case OP_PING:
		assert_string_equal(line, "+PONG\r");
		return true;
	case OP_GET:
	case OP_STALE:
	case OP_SCAN:
	case OP_CLEAR:
	case OP_STATUS:
	case N_OPS:
		break;
	}
	if (!is_value && strcmp(line, "$-1\r") != 0)
		return false;
	read_value(client, key, is_value ? take_number(client, line) : 0);
	bool last = op->kind != OP_PAIR || client->seen[0];
	client->seen[0] = !last;
	return last;
}

static void take_answers(struct client *client)
{
	char *newline, *line = client->in, *end = client->in + client->in_size;
	while ((newline = memchr(line, '\n', (size_t)(end - line))) != NULL) {
		*newline = '\0';
		if (client->first == client->end)
			fail_msg("seed %llu: an answer to nothing: %.80s", seed, line);
		const struct op *op = &client->ops[client->first % OPS_MAX];
		bool last = client->redis ? take_redis_line(client, op, line) : take_line(client, op, line);
		client->n_lines = last ? 0 : client->n_lines + 1;
		client->first += last;
		n_answers += last;
		if (last)
			memset(client->seen, 0, sizeof client->seen);
		line = newline + 1;
	}
	client->in_size = (size_t)(end - line);
	memmove(client->in, line, client->in_size);
}

/* Sends pending output and processes available input without blocking. */
static void exchange(struct client *client)
{
	ssize_t n = client->out_size > 0 ? send(client->fd, client->out, client->out_size, MSG_NOSIGNAL) : 0;
	if (n < 0)
		assert_int_equal(errno, EAGAIN);
	if (n > 0) {
		client->out_size -= (size_t)n;
		memmove(client->out, client->out + n, client->out_size);
	}
	n = recv(client->fd, client->in + client->in_size, IN_MAX - client->in_size, 0);
	if (n == 0)
		fail_msg("seed %llu: the bridge closed connection %u", seed, client->name);
	if (n < 0)
		assert_int_equal(errno, EAGAIN);
	client->in_size += n > 0 ? (size_t)n : 0;
	take_answers(client);
}

/* Members ------------------------------------------------------------------------------------------------ */

static void heal(struct fixture *f)
{
	f->disk_full = f->store_full = false;
	for (unsigned k = 0; k < FAKE_MEMBERS; k++) {
		struct fake_member *member = &f->members[k];
		*member = (struct fake_member){.socket = member->socket, .leads = member->leads, .term = member->term};
	}
}

static void disturb(struct fixture *f)
{
	struct fake_member *member = &f->members[pick(FAKE_MEMBERS)];
	switch (pick(16)) {
	case 0:
		f->disk_full = true;
		break;
	case 1:
		f->store_full = true;
		break;
	case 2:
		f->store_full = f->disk_full = false;
		break;
	case 3:
		member->silent = true;
		break;
	case 4:
		member->withholds_writes = true;
		break;
	case 5:
		member->loses_replies = true;
		break;
	case 6:
		member->answers_next = pick(10);
		member->loses_next = 1 + pick(10);
		break;
	case 7:
		member->loses_leadership = true;
		member->drops_appended = pick(2) == 0;
		break;
	case 8:
		member->busy_every = 1 + pick(6);
		break;
	case 9:
		member->refuse_reads = KV_ANSWER_BUSY;
		break;
	case 10:
		member->refuses_first = true;
		break;
	case 11:
		fixture_depose_all(f);
		break;
	case 12:
	case 13:
		fixture_elect(f, pick(FAKE_MEMBERS));
		break;
	default:
		heal(f);
		fixture_elect(f, pick(FAKE_MEMBERS));
	}
}

/* Tests -------------------------------------------------------------------------------------------------- */

static void finish(struct fixture *f)
{
	int64_t until = fixture_now_ms() + WAIT_MS;
	heal(f);
	fixture_elect(f, 0);
	for (unsigned k = 0; k < CLIENTS; k++) {
		struct client *client = &clients[k];
		while (client->first != client->end) {
			if (fixture_now_ms() > until)
				fail_msg("seed %llu: connection %u waits for %u answers, the first one to a request "
					 "of kind %u",
					 seed, client->name, client->end - client->first, client->ops[client->first % OPS_MAX].kind);
			exchange(client);
			fixture_pump(f, 1);
		}
		close(client->fd);
	}
}

static void every_request_has_its_reply_in_order(void **state)
{
	struct fixture *f = *state;
	const char *wish = getenv("KV_TEST_SEED");
	seed = wish != NULL ? strtoull(wish, NULL, 10) : (unsigned long long)time(NULL);
	chance = seed;
	print_message("KV_TEST_SEED=%llu\n", seed);
	for (unsigned k = 0; k < CLIENTS; k++) {
		clients[k].out = malloc(OUT_MAX);
		clients[k].in = malloc(IN_MAX + 1);
		open_client(f, &clients[k]);
	}
	int64_t until = fixture_now_ms() + RUN_MS, disturb_ms = 0;
	while (fixture_now_ms() < until) {
		struct client *client = &clients[pick(CLIENTS)];
		for (unsigned n = pick(4) == 0 ? pick(40) : pick(6); n > 0; n--)
			if (client->end - client->first < OPS_MAX && client->out_size < OUT_MAX / 2)
				ask(client);
		if (pick(400) == 0) {
			close(client->fd);
			open_client(f, client);
		}
		exchange(client);
		fixture_pump(f, pick(3) == 0);
		if (fixture_now_ms() >= disturb_ms) {
			disturb(f);
			disturb_ms = fixture_now_ms() + pick(60);
		}
	}
	finish(f);
	print_message("%lu answers, %lu errors, %lu values\n", n_answers, n_errors, n_values);
	for (unsigned k = 0; k < CLIENTS; k++) {
		free(clients[k].out);
		free(clients[k].in);
	}
}

static int start(void **state)
{
	return fixture_start(state, "request_timeout_ms = 150\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(every_request_has_its_reply_in_order, start, fixture_stop),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
