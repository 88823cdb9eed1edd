/* See line.h: what a line asks for, by line_commands.def. line_steps.c has the steps of a transaction. */
#include "bridge/common/line_internal.h"

#include "daemon/base/assert.h"

#include <string.h>

#define TTL_DAYS_MAX UINT64_C(36500)

int line_reader_next(struct line_reader *reader, struct line_word *ret_word)
{
	int r = line_next_word(reader->text, reader->len, &reader->at, ret_word);
	if (r != LINE_OK)
		return line_refuse(LINE_E_BAD_REQUEST, line_result_text(r), reader->problem);
	return ret_word->data == NULL ? LINE_REQUEST_EMPTY : LINE_REQUEST_OK;
}

int line_reader_need(struct line_reader *reader, const char *usage, struct line_word *ret_word)
{
	int r = line_reader_next(reader, ret_word);
	return r == LINE_REQUEST_EMPTY ? line_refuse(LINE_E_BAD_REQUEST, usage, reader->problem) : r;
}

static int need(struct line_reader *reader, enum line_command command, struct line_word *ret_word)
{
	return line_reader_need(reader, line_usage(command), ret_word);
}

/* Nothing may follow. */
static int end(struct line_reader *reader, enum line_command command)
{
	struct line_word word;
	int r = line_reader_next(reader, &word);
	if (r == LINE_REQUEST_EMPTY)
		return LINE_REQUEST_OK;
	return r == LINE_REQUEST_OK ? line_refuse(LINE_E_BAD_REQUEST, line_usage(command), reader->problem) : r;
}

static bool is_digits(const struct line_word *word)
{
	for (size_t k = 0; k < word->size; k++)
		if (word->data[k] < '0' || word->data[k] > '9')
			return false;
	return true;
}

int line_read_ttl(const struct line_word *word, uint8_t *ret_deadline, uint64_t *ret_time,
		  struct line_problem *ret_problem)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}, {"", 1000}};
	struct line_word time = {word->data + 1, word->size - 1};
	if (word->size > 1 && word->data[0] == '@' && line_read_u64(&time, ret_time) && *ret_time <= KV_TIME_MAX) {
		*ret_deadline = KV_DEADLINE_AT;
		return LINE_REQUEST_OK;
	}
	for (size_t k = 0; k < sizeof units / sizeof units[0]; k++) {
		size_t size = strlen(units[k].name);
		if (word->size <= size || memcmp(word->data + word->size - size, units[k].name, size) != 0)
			continue;
		struct line_word digits = {word->data, word->size - size};
		uint64_t number = UINT64_MAX; /* and more */
		if (!line_read_u64(&digits, &number) && !is_digits(&digits))
			break;
		if (number == 0)
			return line_refuse(LINE_E_BAD_REQUEST, "the time must be more than 0", ret_problem);
		if (number > TTL_DAYS_MAX * 86400000 / units[k].ms)
			return line_refuse(LINE_E_BAD_REQUEST, "the time is longer than 36500d, which is the limit",
					   ret_problem);
		*ret_time = number * units[k].ms;
		*ret_deadline = KV_DEADLINE_AFTER;
		return LINE_REQUEST_OK;
	}
	return line_refuse(LINE_E_BAD_REQUEST, "the time is wrong; write 30 (seconds), 500ms, 10m, 2h or 7d",
			   ret_problem);
}

/* Commands with a few words ---------------------------------------------------------------------------- */

/* The rest of the line. words[0] stands for the command. */
static int read_words(struct line_reader *reader, struct line *ret_line)
{
	struct line_word word;
	int r;
	ret_line->n_words = 1;
	while ((r = line_reader_next(reader, &word)) == LINE_REQUEST_OK) {
		if (ret_line->n_words == LINE_WORDS_MAX)
			return line_refuse(LINE_E_BAD_REQUEST, line_result_text(LINE_WORDS), reader->problem);
		ret_line->words[ret_line->n_words++] = word;
	}
	return r == LINE_REQUEST_EMPTY ? LINE_REQUEST_OK : r;
}

/* n arguments, which may follow the option with its own. The number of words tells whether the option is there, so keys may look like one. */
static int read_arguments(struct line_reader *reader, const struct line_request *request, unsigned n,
			  const char *option, unsigned option_words, struct line *ret_line)
{
	int r = read_words(reader, ret_line);
	if (r != LINE_REQUEST_OK || ret_line->n_words == 1 + n ||
	    (option != NULL && ret_line->n_words == 1 + option_words + n && line_word_is(&ret_line->words[1], option)))
		return r;
	return line_refuse(LINE_E_BAD_REQUEST, line_usage(request->command), reader->problem);
}

static int parse_nothing(struct line_reader *reader, struct line_request *request)
{
	struct line line;
	return read_arguments(reader, request, 0, NULL, 0, &line);
}

static int parse_get(struct line_reader *reader, struct line_request *request)
{
	struct line line;
	if (read_arguments(reader, request, 1, "-s", 1, &line) != LINE_REQUEST_OK)
		return LINE_REQUEST_BAD;
	request->stale = line.n_words == 3;
	request->key = line.words[line.n_words - 1];
	return line_check_key(&request->key, reader->problem);
}

static int parse_delete(struct line_reader *reader, struct line_request *request)
{
	struct line line;
	if (read_arguments(reader, request, 1, "-p", 1, &line) != LINE_REQUEST_OK)
		return LINE_REQUEST_BAD;
	request->prefix = line.n_words == 3;
	request->key = line.words[line.n_words - 1];
	return request->prefix && request->key.size == 0 ? LINE_REQUEST_OK
							 : line_check_key(&request->key, reader->problem);
}

static int take_key_and_value(struct line_reader *reader, struct line_request *request, struct line_word key,
			      struct line_word value)
{
	request->key = key;
	request->value = value;
	int r = line_check_key(&key, reader->problem);
	return r != LINE_REQUEST_OK ? r : line_check_value(&value, reader->problem);
}

static int parse_put(struct line_reader *reader, struct line_request *request)
{
	struct line line;
	if (read_arguments(reader, request, 2, "-t", 2, &line) != LINE_REQUEST_OK ||
	    (line.n_words == 5 &&
	     line_read_ttl(&line.words[2], &request->deadline, &request->time, reader->problem) != LINE_REQUEST_OK))
		return LINE_REQUEST_BAD;
	return take_key_and_value(reader, request, line.words[line.n_words - 2], line.words[line.n_words - 1]);
}

static int parse_cas(struct line_reader *reader, struct line_request *request)
{
	struct line line;
	if (read_arguments(reader, request, 3, NULL, 0, &line) != LINE_REQUEST_OK)
		return LINE_REQUEST_BAD;
	if (!line_read_u64(&line.words[2], &request->expected))
		return line_refuse(
			LINE_E_BAD_REQUEST,
			"the revision is not a number from 0 to 2^64-1; it is the number that get and put answer with",
			reader->problem);
	return take_key_and_value(reader, request, line.words[1], line.words[3]);
}

/* line_next_step reads the steps. */
static int parse_txn(struct line_reader *reader, struct line_request *request)
{
	request->steps = reader->text + reader->at;
	request->steps_size = reader->len - reader->at;
	return LINE_REQUEST_OK;
}

/* Ranges ------------------------------------------------------------------------------------------------- */

/* An empty one is no key; but where an application has a prefix of its own, there may be a key that is the prefix, and is listed as "". */
static int check_bound(const struct line_word *word, struct line_problem *ret_problem)
{
	return word->size == 0 ? LINE_REQUEST_OK : line_check_key(word, ret_problem);
}

/* Options, then the first word that is none. */
static int read_options(struct line_reader *reader, struct line_request *request, struct line_word *ret_word)
{
	for (;;) {
		int r = need(reader, request->command, ret_word);
		if (r != LINE_REQUEST_OK)
			return r;
		bool counts = request->command == LINE_COUNT;
		if (ret_word->size == 0 || ret_word->data[0] != '-')
			return r;
		if (line_word_is(ret_word, "--"))
			return need(reader, request->command, ret_word);
		if (line_word_is(ret_word, "-s")) {
			request->stale = true;
		} else if (!counts && line_word_is(ret_word, "-k")) {
			request->keys_only = true;
		} else if (!counts && line_word_is(ret_word, "-a")) {
			request->has_last = true;
			r = need(reader, request->command, &request->last);
			if (r == LINE_REQUEST_OK)
				r = check_bound(&request->last, reader->problem);
			if (r != LINE_REQUEST_OK)
				return r;
		} else {
			return line_refuse(
				LINE_E_BAD_REQUEST,
				counts ? "the only option is -s; write -- before a prefix that begins with a minus sign"
				       : "the options are -s, -k and -a LAST; write -- before a key that begins with "
					 "a minus sign",
				reader->problem);
		}
	}
}

static int read_limit(struct line_reader *reader, struct line_request *request)
{
	struct line_word word;
	uint64_t limit;
	int r = line_reader_next(reader, &word);
	if (r != LINE_REQUEST_OK)
		return r == LINE_REQUEST_EMPTY ? LINE_REQUEST_OK : r;
	if (!line_read_u64(&word, &limit) || limit == 0 || limit > UINT32_MAX)
		return line_refuse(
			LINE_E_BAD_REQUEST,
			"the last word is not a limit, a number from 1 to 4294967295; options stand in front",
			reader->problem);
	request->limit = (uint32_t)limit;
	return end(reader, request->command);
}

static int parse_range(struct line_reader *reader, struct line_request *request)
{
	int r = read_options(reader, request, &request->key);
	if (r == LINE_REQUEST_OK)
		r = check_bound(&request->key, reader->problem);
	if (r == LINE_REQUEST_OK && request->command == LINE_RANGE)
		r = need(reader, LINE_RANGE, &request->end);
	if (r == LINE_REQUEST_OK)
		r = check_bound(&request->end, reader->problem);
	if (r != LINE_REQUEST_OK)
		return r;
	return request->command == LINE_COUNT ? end(reader, LINE_COUNT) : read_limit(reader, request);
}

/* Deadlines ---------------------------------------------------------------------------------------------- */

static int parse_deadline(struct line_reader *reader, struct line_request *request)
{
	struct line_word ttl = {0};
	int r = need(reader, request->command, &request->key);
	if (r == LINE_REQUEST_OK && line_word_is(&request->key, "--"))
		r = need(reader, request->command, &request->key);
	if (r == LINE_REQUEST_OK)
		r = line_check_key(&request->key, reader->problem);
	if (r == LINE_REQUEST_OK && request->command == LINE_EXPIRE) {
		r = need(reader, LINE_EXPIRE, &ttl);
		if (r == LINE_REQUEST_OK && !line_word_is(&ttl, "never"))
			r = line_read_ttl(&ttl, &request->deadline, &request->time, reader->problem);
		if (r == LINE_REQUEST_BAD && ttl.size > 0 && (ttl.data[0] | 0x20) >= 'a')
			return line_refuse(LINE_E_BAD_REQUEST, line_usage(LINE_EXPIRE), reader->problem);
	}
	return r == LINE_REQUEST_OK ? end(reader, request->command) : r;
}

/* Holds -------------------------------------------------------------------------------------------------- */

static int parse_hold(struct line_reader *reader, struct line_request *request)
{
	uint8_t deadline = KV_DEADLINE_AFTER;
	bool literal = false;
	int r = need(reader, request->command, &request->key);
	if (r == LINE_REQUEST_OK && request->command == LINE_HOLD && line_word_is(&request->key, "-w")) {
		r = need(reader, LINE_HOLD, &request->value);
		if (r == LINE_REQUEST_OK && !line_word_is(&request->value, "0"))
			r = line_read_ttl(&request->value, &deadline, &request->time, reader->problem);
		if (r == LINE_REQUEST_OK && deadline != KV_DEADLINE_AFTER)
			r = line_refuse(LINE_E_BAD_REQUEST, line_usage(LINE_HOLD), reader->problem);
		if (r == LINE_REQUEST_OK)
			r = need(reader, LINE_HOLD, &request->key);
	}
	if (r == LINE_REQUEST_OK && line_word_is(&request->key, "--")) {
		literal = true;
		r = need(reader, request->command, &request->key);
	}
	if (r == LINE_REQUEST_OK && !literal && request->key.size > 0 && request->key.data[0] == '-')
		r = line_refuse(LINE_E_BAD_REQUEST,
				"there is no such option; write -- before a key that begins with a minus sign",
				reader->problem);
	if (r == LINE_REQUEST_OK)
		r = line_check_key(&request->key, reader->problem);
	if (r == LINE_REQUEST_OK && request->command == LINE_HOLD) {
		r = need(reader, LINE_HOLD, &request->value);
		if (r == LINE_REQUEST_OK)
			r = line_check_value(&request->value, reader->problem);
	}
	return r == LINE_REQUEST_OK ? end(reader, request->command) : r;
}

/* Changes ------------------------------------------------------------------------------------------------ */

static int parse_watch(struct line_reader *reader, struct line_request *request)
{
	struct line_word after;
	int r = need(reader, LINE_WATCH, &request->key);
	if (r == LINE_REQUEST_OK && line_word_is(&request->key, "-i")) {
		request->list = true;
		r = need(reader, LINE_WATCH, &request->key);
	}
	if (r == LINE_REQUEST_OK && line_word_is(&request->key, "--"))
		r = need(reader, LINE_WATCH, &request->key);
	else if (r == LINE_REQUEST_OK && request->key.size > 0 && request->key.data[0] == '-')
		return line_refuse(LINE_E_BAD_REQUEST,
				   "the only option is -i; write -- before a prefix that begins with a minus sign",
				   reader->problem);
	if (r == LINE_REQUEST_OK)
		r = check_bound(&request->key, reader->problem);
	if (r == LINE_REQUEST_OK)
		r = line_reader_next(reader, &after);
	if (r != LINE_REQUEST_OK)
		return r == LINE_REQUEST_EMPTY ? LINE_REQUEST_OK : r;
	request->has_after = line_read_u64(&after, &request->after) && request->after <= KV_REVISION_MAX;
	if (!request->has_after || request->list)
		return line_refuse(LINE_E_BAD_REQUEST,
				   request->list ? "-i begins with the present keys; leave AFTER out"
						 : "AFTER is not a revision, a whole number; options stand in front",
				   reader->problem);
	return end(reader, LINE_WATCH);
}

/* The table ---------------------------------------------------------------------------------------------- */

static const struct {
	const char *name;
	size_t name_size;
	int (*parse)(struct line_reader *reader, struct line_request *request);
	const char *usage;
} commands[] = {
#define COMMAND(id, name, level, parse, call, usage, help) {name, sizeof(name) - 1, parse, usage},
#include "bridge/common/line_commands.def"
#undef COMMAND
};

const char *line_usage(enum line_command command)
{
	return commands[command].usage;
}

const char *line_help(void)
{
	return
#define COMMAND(id, name, level, parse, call, usage, help) help
#include "bridge/common/line_commands.def"
#undef COMMAND
		"# words with spaces stand \"in double quotes\", with \\\" \\\\ \\n \\r \\t \\xHH\n"
		"# errors: ERR CODE TEXT. After ERR unknown, read the key before you write it again\n"
		"OK\n";
}

static int parse_line(struct line_reader *reader, struct line_request *ret_request)
{
	struct line_word name;
	struct line rest;
	int r = line_reader_next(reader, &name);
	if (r != LINE_REQUEST_OK)
		return r;
	for (size_t k = 0; k < sizeof commands / sizeof commands[0]; k++) {
		if (name.size != commands[k].name_size || memcmp(name.data, commands[k].name, name.size) != 0)
			continue;
		struct line_request request = {.command = (enum line_command)k};
		r = commands[k].parse(reader, &request);
		if (r == LINE_REQUEST_OK)
			*ret_request = request;
		return r;
	}
	if (read_words(reader, &rest) != LINE_REQUEST_OK)
		return LINE_REQUEST_BAD;
	return line_refuse(LINE_E_UNKNOWN_COMMAND,
			   "the first word is not a command (all are in lower case); try 'help'", reader->problem);
}

int line_parse(uint8_t *text, size_t len, struct line_request *ret_request, struct line_problem *ret_problem)
{
	struct line_reader reader = {.text = text, .len = len, .problem = ret_problem};
	if (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0) /* the mark that some editors put before a file */
		reader.at = 3;
	if (len > reader.at && text[len - 1] == '\r')
		reader.len--;
	int r = parse_line(&reader, ret_request);
	if (r == LINE_REQUEST_BAD)
		ret_problem->typographic = ret_problem->error != LINE_E_TOO_BIG && line_is_typographic(text, len);
	return r;
}
