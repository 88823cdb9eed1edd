/* One line an event: TIME CLIENT call … or TIME CLIENT return …. */
#include "tests/linearizability/formats/history_file.h"

#include "tests/linearizability/formats/history_steps.h"
#include "tests/linearizability/register.h"

#include <inttypes.h>
#include <search.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

struct client {
	uint64_t number;
	uint64_t operation;
	enum lin_kind kind;
	bool open;
	bool stale; /* its open operation is a read that promises nothing */
	bool has_steps;
	enum lin_step_kind step; /* the first one */
};

struct reader {
	struct lin_checker *checker;
	void *clients;
	size_t line;
	uint64_t time;
	struct lin_words words;
	struct lin_parser parser;
	char *message;
};

static int malformed(struct reader *reader, const char *format, ...) __attribute__((format(printf, 2, 3)));
static int malformed(struct reader *reader, const char *format, ...)
{
	int length = snprintf(reader->message, LIN_MESSAGE_SIZE, "line %zu: ", reader->line);
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(reader->message + length, LIN_MESSAGE_SIZE - (size_t)length, format, arguments);
	va_end(arguments);
	return -1;
}

/* Events -------------------------------------------------------------------------------------------------------------- */

static int compare_clients(const void *a, const void *b)
{
	const struct client *x = a;
	const struct client *y = b;
	return x->number < y->number ? -1 : x->number > y->number;
}

static struct client *client_get(struct reader *reader, uint64_t number)
{
	struct client wanted = {.number = number};
	struct client **found = tfind(&wanted, &reader->clients, compare_clients);
	if (found != NULL)
		return *found;
	struct client *client = lin_alloc(1, sizeof *client);
	client->number = number;
	if (tsearch(client, &reader->clients, compare_clients) == NULL)
		abort();
	return client;
}

/* Words from 3 on: the operation and what belongs to it. */
static int parse_call(struct reader *reader, struct lin_call *call, bool *ret_stale)
{
	size_t n = reader->words.count;
	*ret_stale = lin_word_is(&reader->words, 3, "get-stale");
	bool shaped;
	if (lin_word_is(&reader->words, 3, "get") || *ret_stale) {
		call->kind = LIN_GET;
		shaped = n == 5;
	} else if (lin_word_is(&reader->words, 3, "put")) {
		call->kind = LIN_PUT;
		shaped = n == 6;
	} else if (lin_word_is(&reader->words, 3, "delete")) {
		call->kind = LIN_DELETE;
		shaped = n == 5;
	} else if (lin_word_is(&reader->words, 3, "cas")) {
		call->kind = LIN_CAS;
		call->expects_value = lin_word_is(&reader->words, 5, "value");
		shaped = n == 8 && (call->expects_value || (lin_word_is(&reader->words, 5, "revision") &&
							    lin_word_number(&reader->words, 6, &call->expected) &&
							    call->expected != LIN_REVISION_NONE));
		if (shaped && call->expects_value)
			call->wanted = reader->words.items[6];
	} else {
		return malformed(reader, "there is no such call");
	}
	if (!shaped || reader->words.items[4].size == 0)
		return malformed(reader, "the call has the wrong words");
	call->key = reader->words.items[4];
	if (call->kind == LIN_PUT || call->kind == LIN_CAS)
		call->value = reader->words.items[n - 1];
	return 0;
}

static int read_steps(struct reader *reader, struct client *client)
{
	const char *wrong = lin_parse_steps(&reader->parser, &reader->words);
	if (wrong != NULL)
		return malformed(reader, "%s", wrong);
	if (!lin_takes_steps(reader->checker))
		return malformed(reader, "a history with this operation is checked as a whole: leave out --window");
	struct lin_steps call = {.time = reader->time,
				 .client = client->number,
				 .steps = reader->parser.steps,
				 .n_steps = reader->parser.n_steps};
	client->open = true;
	client->stale = false;
	client->step = call.steps[0].kind;
	client->operation = lin_invoke_steps(reader->checker, &call);
	return 0;
}

static int read_answer(struct reader *reader, struct client *client)
{
	struct lin_answer answer = {.time = reader->time};
	const char *wrong = lin_parse_answer(&reader->parser, &reader->words, client->step, &answer);
	if (wrong != NULL)
		return malformed(reader, "%s", wrong);
	if (!lin_answer_fits(reader->checker, client->operation, &answer))
		return malformed(reader, "the outcome does not fit the operation of client %" PRIu64, client->number);
	client->open = false;
	lin_return_steps(reader->checker, client->operation, &answer);
	return 0;
}

static int read_call(struct reader *reader, struct client *client, struct lin_call *call)
{
	if (client->open)
		return malformed(reader, "client %" PRIu64 " has an open operation", client->number);
	client->has_steps = lin_words_are_steps(&reader->words);
	if (client->has_steps)
		return read_steps(reader, client);
	if (parse_call(reader, call, &client->stale) != 0)
		return -1;
	client->open = true;
	client->kind = call->kind;
	if (!client->stale)
		client->operation = lin_invoke(reader->checker, call);
	return 0;
}

/* Words from 3 on: the outcome, and the revision if it is told. */
static int parse_return(struct reader *reader, struct lin_return *outcome)
{
	static const struct {
		const char *name;
		enum lin_outcome outcome;
		size_t revision; /* the word that may be one; 0: none */
	} rows[] = {{"ok", LIN_OK, 4},
		    {"value", LIN_OK, 5},
		    {"not_found", LIN_NOT_FOUND, 0},
		    {"mismatch", LIN_MISMATCH, 4},
		    {"failed", LIN_FAILED, 0},
		    {"unknown", LIN_UNKNOWN, 0}};
	for (size_t k = 0; k < sizeof rows / sizeof rows[0]; k++) {
		if (!lin_word_is(&reader->words, 3, rows[k].name))
			continue;
		size_t least = rows[k].revision == 0 ? 4 : rows[k].revision;
		outcome->outcome = rows[k].outcome;
		if (reader->words.count == least)
			return 0;
		if (rows[k].revision == 0 || reader->words.count != least + 1 ||
		    !lin_word_number(&reader->words, least, &outcome->revision) ||
		    (outcome->outcome == LIN_OK && outcome->revision == 0) || outcome->revision == LIN_REVISION_NONE)
			return malformed(reader, "the return has the wrong words");
		return 0;
	}
	return malformed(reader, "a return of ok, value, not_found, mismatch, failed or unknown is wanted");
}

static int read_return(struct reader *reader, struct client *client, struct lin_return *outcome)
{
	if (!client->open)
		return malformed(reader, "client %" PRIu64 " has no open operation", client->number);
	if (client->has_steps)
		return read_answer(reader, client);
	if (parse_return(reader, outcome) != 0)
		return -1;
	bool is_value = lin_word_is(&reader->words, 3, "value");
	if (!lin_outcome_fits(client->kind, outcome->outcome) ||
	    (outcome->outcome == LIN_OK && is_value != (client->kind == LIN_GET)))
		return malformed(reader, "the outcome does not fit the operation of client %" PRIu64, client->number);
	if (is_value)
		outcome->value = reader->words.items[4];
	client->open = false;
	if (!client->stale)
		lin_return(reader->checker, client->operation, outcome);
	return 0;
}

static int read_line(struct reader *reader, char *line, size_t size)
{
	size_t wrong = lin_words_split(&reader->words, line, size);
	if (wrong != 0)
		return malformed(reader, "word %zu is malformed", wrong);
	if (reader->words.count == 0)
		return 0;
	uint64_t time;
	uint64_t number;
	if (!lin_word_number(&reader->words, 0, &time) || !lin_word_number(&reader->words, 1, &number))
		return malformed(reader, "a time and a client are wanted, both numbers");
	if (time < reader->time)
		return malformed(reader, "the time goes back");
	reader->time = time;
	struct client *client = client_get(reader, number);
	struct lin_call call = {.time = time, .client = number};
	struct lin_return outcome = {.time = time, .revision = LIN_REVISION_NONE};
	if (lin_word_is(&reader->words, 2, "call"))
		return read_call(reader, client, &call);
	if (lin_word_is(&reader->words, 2, "return"))
		return read_return(reader, client, &outcome);
	return malformed(reader, "the third word is neither call nor return");
}

int lin_read(FILE *file, struct lin_checker *checker, char message[LIN_MESSAGE_SIZE])
{
	struct reader reader = {.checker = checker, .message = message};
	char *line = NULL;
	size_t capacity = 0;
	ssize_t length;
	int result = 0;
	while (result == 0 && (length = getline(&line, &capacity, file)) >= 0) {
		size_t size = (size_t)length;
		reader.line++;
		while (size > 0 && (line[size - 1] == '\n' || line[size - 1] == '\r'))
			size--;
		if (size > 0 && line[0] != '#')
			result = read_line(&reader, line, size);
	}
	if (result == 0 && ferror(file)) {
		(void)snprintf(message, LIN_MESSAGE_SIZE, "cannot be read: %m");
		result = -1;
	}
	free(line);
	lin_words_fini(&reader.words);
	lin_parser_fini(&reader.parser);
	tdestroy(reader.clients, free);
	return result;
}

/* Writing ------------------------------------------------------------------------------------------------------------- */

void lin_write_call(const struct lin_call *call, FILE *file)
{
	static const char *const names[] = {"get", "put", "delete", "cas"};
	fprintf(file, "%" PRIu64 " %" PRIu64 " call %s", call->time, call->client, names[call->kind]);
	lin_write_word(call->key, file);
	if (call->kind == LIN_CAS && call->expects_value) {
		fputs(" value", file);
		lin_write_word(call->wanted, file);
	} else if (call->kind == LIN_CAS) {
		fprintf(file, " revision %" PRIu64, call->expected);
	}
	if (call->kind == LIN_PUT || call->kind == LIN_CAS)
		lin_write_word(call->value, file);
	fputc('\n', file);
}

void lin_write_return(uint64_t client, const struct lin_return *outcome, enum lin_kind kind, FILE *file)
{
	static const char *const names[] = {"ok", "not_found", "mismatch", "failed", "unknown"};
	bool is_value = kind == LIN_GET && outcome->outcome == LIN_OK;
	fprintf(file, "%" PRIu64 " %" PRIu64 " return %s", outcome->time, client,
		is_value ? "value" : names[outcome->outcome]);
	if (is_value)
		lin_write_word(outcome->value, file);
	bool tells = outcome->outcome == LIN_OK || outcome->outcome == LIN_MISMATCH;
	if (tells && outcome->revision != LIN_REVISION_NONE)
		fprintf(file, " %" PRIu64, outcome->revision);
	fputc('\n', file);
}
