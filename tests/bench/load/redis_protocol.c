/*
 * A minimal Redis client for generating load. It sends SET and GET, and accepts simple strings, bulk strings and errors as replies. Only
 * the first line of a reply is parsed, and values are skipped.
 */
#include "tests/bench/load/load.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Upper bound for the bytes of a request other than its key and value. */
#define FRAMING_MAX 64u

static int redis_begin(struct load *load, struct connection *connection)
{
	(void)load;
	connection->redis = (struct redis_state){0};
	return 0;
}

static uint8_t *append(uint8_t *out, const char *text, size_t size)
{
	memcpy(out, text, size);
	return out + size;
}

/* Appends the "$LENGTH" line of a bulk string. printf() is avoided, because it would dominate the cost of a request. */
static uint8_t *append_length(uint8_t *out, size_t length)
{
	char digits[24];
	size_t at = sizeof digits;
	digits[--at] = '\n';
	digits[--at] = '\r';
	do {
		digits[--at] = (char)('0' + length % 10);
		length /= 10;
	} while (length > 0);
	digits[--at] = '$';
	return append(out, digits + at, sizeof digits - at);
}

static int redis_request(struct load *load, struct connection *connection, const struct workload_op *op)
{
	static const char get[] = "*2\r\n$3\r\nGET\r\n", set[] = "*3\r\n$3\r\nSET\r\n";
	const struct bench_options *options = load->options;
	uint8_t *start = load_reserve(connection, options->key_size + options->value_size + FRAMING_MAX);
	if (start == NULL)
		return -ENOMEM;
	uint8_t *out = append_length(append(start, op->get ? get : set, sizeof get - 1), options->key_size);
	workload_write_key(&load->workload, op->key, out);
	out = append(out + options->key_size, "\r\n", 2);
	if (!op->get) {
		out = append_length(out, options->value_size);
		memcpy(out, op->value, options->value_size);
		out = append(out + options->value_size, "\r\n", 2);
	}
	connection->out_size += (size_t)(out - start);
	unsigned slot = (connection->redis.head + connection->outstanding) % options->depth;
	connection->slots[slot] = (struct slot){.started_ns = load->now_ns, .get = op->get};
	return 1;
}

/* Parses the first line of a reply. Returns 1 if a value follows, 0 if the reply is complete, or -EPROTO. */
static int take_line(struct connection *connection)
{
	struct redis_state *redis = &connection->redis;
	const struct slot *slot = &connection->slots[redis->head];
	redis->line[redis->line_size] = '\0';
	redis->outcome = OUTCOME_ERROR;
	if (connection->outstanding == 0)
		return -EPROTO; /* A reply arrived although no request is outstanding. */
	if (redis->line[0] == '+' && !slot->get)
		redis->outcome = OUTCOME_DONE;
	if (redis->line[0] != '$' || !slot->get)
		return 0;
	long size = strtol(redis->line + 1, NULL, 10);
	redis->outcome = size < 0 ? OUTCOME_NOT_FOUND : OUTCOME_DONE;
	redis->value_left = size < 0 ? 0 : (size_t)size + 2;
	return size < 0 ? 0 : 1;
}

static void end_reply(struct load *load, struct connection *connection)
{
	struct redis_state *redis = &connection->redis;
	struct slot *slot = &connection->slots[redis->head];
	redis->head = (redis->head + 1) % load->options->depth;
	load_complete(load, connection, slot, (enum outcome)redis->outcome, (const uint8_t *)redis->line, redis->line_size);
	redis->line_size = 0;
}

/* Consumes input up to the next newline, and returns the number of bytes consumed. Overlong lines (error messages) are truncated. */
static size_t take_text(struct redis_state *redis, const uint8_t *data, size_t size, bool *ret_complete)
{
	const uint8_t *newline = memchr(data, '\n', size);
	size_t taken = newline == NULL ? size : (size_t)(newline - data) + 1;
	size_t room = sizeof redis->line - 1 - redis->line_size;
	size_t kept = taken < room ? taken : room;
	memcpy(redis->line + redis->line_size, data, kept);
	redis->line_size += (unsigned)kept;
	while (newline != NULL && redis->line_size > 0 && strchr("\r\n", redis->line[redis->line_size - 1]) != NULL)
		redis->line_size--;
	*ret_complete = newline != NULL;
	return taken;
}

static int redis_receive(struct load *load, struct connection *connection, const uint8_t *data, size_t size)
{
	struct redis_state *redis = &connection->redis;
	while (size > 0) {
		size_t taken;
		bool complete;
		if (redis->value_left > 0) {
			taken = size < redis->value_left ? size : redis->value_left;
			redis->value_left -= taken;
			complete = redis->value_left == 0;
		} else {
			taken = take_text(redis, data, size, &complete);
			int r = complete ? take_line(connection) : 0;
			if (r < 0)
				return r;
			complete = complete && r == 0;
		}
		if (complete)
			end_reply(load, connection);
		data += taken;
		size -= taken;
	}
	return 0;
}

const struct protocol redis_protocol = {.begin = redis_begin, .request = redis_request, .receive = redis_receive};
