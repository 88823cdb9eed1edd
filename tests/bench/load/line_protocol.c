/*
 * The line protocol of raft-bridge, as far as a load needs it: put, get, txn and range out, replies in, in order. Of a line
 * only the first byte is looked at; what else it holds is skipped with memchr.
 */
#include "tests/bench/load/load.h"

#include "common/base/assert.h"

#include <errno.h>
#include <string.h>

static int line_begin(struct load *load, struct connection *connection)
{
	(void)load;
	connection->line = (struct line_state){0};
	return 0;
}

static uint8_t *put_text(uint8_t *out, const char *text)
{
	size_t size = strlen(text);
	memcpy(out, text, size);
	return out + size;
}

static uint8_t *put_key(const struct load *load, uint8_t *out, uint64_t key)
{
	workload_write_key(&load->workload, key, out);
	return out + load->options->key_size;
}

/* put key value */
static uint8_t *put_put(const struct load *load, uint8_t *out, uint64_t key, const uint8_t *value)
{
	out = put_key(load, put_text(out, "put "), key);
	*out++ = ' ';
	memcpy(out, value, load->options->value_size);
	return out + load->options->value_size;
}

static uint8_t *put_line(const struct load *load, uint8_t *out, const struct workload_op *op)
{
	uint64_t page = load->options->page;
	if (op->get && page > 0) {
		out = put_key(load, put_text(out, "range "), op->key);
		*out++ = ' ';
		return put_key(load, out, op->key + page);
	}
	if (op->get)
		return put_key(load, put_text(out, "get "), op->key);
	if (!load->options->transactions)
		return put_put(load, out, op->key, op->value);
	out = put_put(load, put_text(out, "txn "), op->key, op->value);
	*out++ = ' ';
	return put_put(load, out, op->second_key, op->value);
}

#define WORDS_SIZE_MAX 64u /* all but keys and values */

static int line_request(struct load *load, struct connection *connection, const struct workload_op *op)
{
	const struct bench_options *options = load->options;
	size_t size_max = WORDS_SIZE_MAX + 2 * (options->key_size + (op->get ? 0 : options->value_size));
	uint8_t *start = load_reserve(connection, size_max);
	if (start == NULL)
		return -ENOMEM;
	uint8_t *out = put_line(load, start, op);
	*out++ = '\n';
	raft_assert((size_t)(out - start) <= size_max);
	connection->out_size += (size_t)(out - start);
	unsigned slot = connection->line.head + connection->outstanding;
	if (slot >= options->depth)
		slot -= options->depth;
	connection->slots[slot] = (struct slot){.started_ns = load->now_ns, .get = op->get};
	return 1;
}

/* Lines before the last one of an answer. */
static bool is_item(const struct load *load, uint8_t first, bool get)
{
	return get && load->options->page > 0 && first == 'K';
}

static enum outcome outcome_of(const struct load *load, uint8_t first, bool get)
{
	if (get && load->options->page > 0)
		return first == 'O' || first == 'M' ? OUTCOME_DONE : OUTCOME_ERROR;
	if (first == (get ? 'V' : 'O'))
		return OUTCOME_DONE;
	return get && first == 'N' ? OUTCOME_NOT_FOUND : OUTCOME_ERROR;
}

static int line_receive(struct load *load, struct connection *connection, const uint8_t *data, size_t size)
{
	struct line_state *line = &connection->line;
	const uint8_t *end = data + size;
	while (data < end) {
		const uint8_t *start = data;
		if (!line->in_line) {
			line->first = *data;
			line->in_line = true;
		}
		const uint8_t *newline = memchr(data, '\n', (size_t)(end - data));
		if (newline == NULL)
			return 0;
		if (connection->outstanding == 0)
			return -EPROTO; /* a reply to nothing */
		struct slot *slot = &connection->slots[line->head];
		line->in_line = false;
		if (is_item(load, line->first, slot->get)) {
			data = newline + 1;
			continue;
		}
		line->head = line->head + 1 == load->options->depth ? 0 : line->head + 1;
		load_complete(load, connection, slot, outcome_of(load, line->first, slot->get), start,
			      (size_t)(newline - start));
		data = newline + 1;
	}
	return 0;
}

const struct protocol line_protocol = {.begin = line_begin, .request = line_request, .receive = line_receive};
