/* The codec of the line protocol. commands.def has the commands, and raft-kv(7) is the specification. */
#include "kv/client/line/line_protocol.h"

#include "kv/client/base/key_space.h"
#include "common/base/bytes.h"
#include "common/base/assert.h"
#include "kv/protocol/request.h"

#include <string.h>

#define TYPOGRAPHIC_MAX 4096u /* only this much of a line is searched for curly quotes and the like; typed lines are short */

_Static_assert(KV_KEY_SIZE_MAX == 1024 && KV_VALUE_SIZE_MAX == 1048576 && LINE_SIZE_MAX == 4198464 && KV_STEPS_MAX == 4096 &&
		       KV_STEPS_SIZE_MAX >= 1048576 && KV_TOUCHED_SIZE_MAX == 64 * 1048576 && KV_RETURNED_SIZE_MAX >= 1048576,
	       "the texts in this file name the limits");

/* The output formats for the results of a transaction. The form of a range is its flags. */
enum form {
	FORM_STEPS, /* the reply has a line for each `get` operation, and then OK or MISMATCH */
	FORM_WRITE, /* the reply is "OK REVISION" or "NOT_FOUND" */
	FORM_TTL,
	FORM_DELETED, /* the reply is "COUNT AT N" */
};

/* Reading words ---------------------------------------------------------------------------------------- */

/* Only the first error in a line is reported. After it the parser returns no more words, so the commands' functions need not check each
 * call. */
struct parser {
	struct line_protocol *protocol;
	uint8_t *text;
	size_t len, at;
	const char *usage; /* the usage text of the command or operation that is being parsed */
	struct codec_input *input;
	struct request_call *call;
	bool failed;
};

static void reject(struct parser *parser, enum line_error error, const char *text)
{
	if (!parser->failed)
		parser->input->problem = (struct line_problem){.error = error, .text = text};
	parser->failed = true;
	parser->at = parser->len;
}

/* Rejects the line as a bad request, unless `error_text` is NULL. */
static void reject_if(struct parser *parser, const char *error_text)
{
	if (error_text != NULL)
		reject(parser, LINE_E_BAD_REQUEST, error_text);
}

/* Returns the next word. At the end of the line, the word's data are NULL. */
static inline struct line_word next(struct parser *parser)
{
	struct line_word word;
	if (parser->at == parser->len)
		return (struct line_word){0};
	int r = line_next_word(parser->text, parser->len, &parser->at, &word);
	if (r != LINE_OK)
		reject_if(parser, line_result_text(r));
	else if (word.data != NULL && parser->text[parser->at - 1] == '"')
		/* Charge extra work for a quoted word, because its escapes had to be decoded. */
		parser->input->work += (uint32_t)(parser->text + parser->at - word.data) / 128;
	return word;
}

static struct line_word need(struct parser *parser)
{
	struct line_word word = next(parser);
	if (word.data == NULL)
		reject_if(parser, parser->usage);
	return word;
}

static void need_end(struct parser *parser)
{
	if (next(parser).data != NULL)
		reject_if(parser, parser->usage);
}

/* Reads the rest of the line, and returns the number of its words. */
static unsigned read_words(struct parser *parser, struct line_word ret_words[LINE_WORDS_MAX])
{
	unsigned n = 0;
	while ((ret_words[n] = next(parser)).data != NULL)
		if (++n == LINE_WORDS_MAX) {
			reject_if(parser, line_result_text(LINE_WORDS));
			break;
		}
	return n;
}

/* Reads n arguments, which `option` may precede. The option takes `option_words` words, including its own argument. Only the number of
 * words shows whether the option is there, so a key may look like an option. Returns the first argument, or NULL after an error. */
static const struct line_word *read_arguments(struct parser *parser, struct line_word words[LINE_WORDS_MAX], unsigned n, const char *option,
					      unsigned option_words)
{
	unsigned found = read_words(parser, words);
	if (found != n && (found != option_words + n || !line_word_is(&words[0], option)))
		reject_if(parser, parser->usage);
	return parser->failed ? NULL : &words[found - n];
}

/* Returns the first word after the options, and skips "--". Without "--", a word that begins with a minus sign is rejected with the text
 * `unknown_option`, unless that is NULL. */
static struct line_word after_options(struct parser *parser, struct line_word word, const char *unknown_option)
{
	if (line_word_is(&word, "--"))
		return need(parser);
	if (word.size > 0 && word.data[0] == '-')
		reject_if(parser, unknown_option);
	return word;
}

/* Checks the length of a prefix or of a range's bound, and returns the word. Unlike a key, the word may be empty. */
static struct line_word as_bound(struct parser *parser, struct line_word word)
{
	if (word.size > KV_KEY_SIZE_MAX)
		reject(parser, LINE_E_TOO_BIG, "the key is longer than 1024 bytes; shorten it");
	return word;
}

static struct line_word as_key(struct parser *parser, struct line_word word)
{
	if (word.size == 0)
		reject_if(parser, "the key is empty; a key has 1 to 1024 bytes");
	return as_bound(parser, word);
}

static struct line_word as_value(struct parser *parser, struct line_word word)
{
	if (word.size > KV_VALUE_SIZE_MAX)
		reject(parser, LINE_E_TOO_BIG, "the value is longer than 1048576 bytes; split it over several keys");
	return word;
}

/* Commands with one key -------------------------------------------------------------------------------- */

/* Adds an operation to the call, which makes the call a transaction. */
static void add_step(struct parser *parser, struct kv_step step, struct line_word key, enum form form)
{
	struct line_protocol *protocol = parser->protocol;
	struct request_call *call = parser->call;
	if (call->n_steps == protocol->steps_capacity) {
		size_t capacity = 2 * protocol->steps_capacity + 16;
		struct kv_step *steps = memory_resize(protocol->steps, capacity, sizeof *steps);
		if (steps == NULL) {
			reject(parser, LINE_E_BUSY, "the bridge is out of memory; nothing was written. Try again");
			return;
		}
		protocol->steps = steps;
		protocol->steps_capacity = capacity;
	}
	step.key = key.data;
	step.key_size = (uint16_t)key.size;
	protocol->steps[call->n_steps++] = step;
	call->steps = protocol->steps;
	call->operation = KV_TRANSACTION;
	call->type = KV_REQUEST_READ;
	call->form = (uint8_t)form;
	if (step.operation != KV_STEP_GET && step.operation != KV_STEP_CHECK)
		call->kind = REQUEST_WRITE;
	parser->input->work++;
}

static void add_put(struct parser *parser, struct kv_step step, struct line_word key, struct line_word value, enum form form)
{
	step.operation = KV_STEP_PUT;
	step.argument = value.data;
	step.argument_size = (uint32_t)as_value(parser, value).size;
	add_step(parser, step, key, form);
}

static void make_write(struct parser *parser, enum kv_operation operation, struct line_word key, struct line_word value)
{
	parser->call->kind = REQUEST_WRITE;
	parser->call->operation = (uint8_t)operation;
	parser->call->key = as_key(parser, key);
	parser->call->value = as_value(parser, value);
}

static void parse_put(struct parser *parser)
{
	struct line_word words[LINE_WORDS_MAX];
	const struct line_word *arguments = read_arguments(parser, words, 2, "-t", 2);
	if (arguments == words) {
		make_write(parser, KV_PUT, arguments[0], arguments[1]);
	} else if (arguments != NULL) {
		struct kv_step step = {0};
		reject_if(parser, line_read_ttl(&words[1], &step.deadline, &step.time));
		add_put(parser, step, as_key(parser, arguments[0]), arguments[1], FORM_WRITE);
	}
}

static void parse_get(struct parser *parser)
{
	struct line_word words[LINE_WORDS_MAX];
	const struct line_word *key = read_arguments(parser, words, 1, "-s", 1);
	if (key == NULL)
		return;
	parser->call->kind = key == words ? REQUEST_READ : REQUEST_STALE;
	parser->call->type = KV_REQUEST_GET;
	parser->call->key = as_key(parser, *key);
}

static void parse_delete(struct parser *parser)
{
	struct line_word words[LINE_WORDS_MAX];
	const struct line_word *key = read_arguments(parser, words, 1, "-p", 1);
	if (key == words) {
		make_write(parser, KV_DELETE, *key, (struct line_word){0});
	} else if (key != NULL) {
		parser->call->repeats = true;
		add_step(parser, (struct kv_step){.operation = KV_STEP_CLEAR, .first = KV_REMOVED_KEYS_MAX}, as_bound(parser, *key),
			 FORM_DELETED);
	}
}

static void parse_cas(struct parser *parser)
{
	struct line_word words[LINE_WORDS_MAX];
	if (read_arguments(parser, words, 3, "", 0) == NULL)
		return;
	if (!line_read_u64(&words[1], &parser->call->expected))
		reject_if(parser, "the revision is not a number from 0 to 2^64-1; use the number that get or put has returned");
	make_write(parser, KV_CAS, words[0], words[2]);
}

/* expire [--] KEY TTL, as a request or as an operation of a transaction */
static void read_expire(struct parser *parser, enum form form)
{
	struct kv_step step = {.operation = KV_STEP_EXPIRE};
	struct line_word key = as_key(parser, after_options(parser, need(parser), NULL)), ttl = need(parser);
	const char *error_text = line_word_is(&ttl, "never") ? NULL : line_read_ttl(&ttl, &step.deadline, &step.time);
	bool is_no_time = error_text != NULL && ttl.size > 0 && (ttl.data[0] | 0x20) >= 'a';
	reject_if(parser, is_no_time ? parser->usage : error_text);
	add_step(parser, step, key, form);
}

static void parse_expire(struct parser *parser)
{
	read_expire(parser, FORM_WRITE);
}

static void parse_ttl(struct parser *parser)
{
	add_step(parser, (struct kv_step){.operation = KV_STEP_GET}, as_key(parser, after_options(parser, need(parser), NULL)), FORM_TTL);
}

static const char hold_option_text[] = "unknown option; write -- before a key that begins with a minus sign";

/* Reads a duration. An absolute time is not accepted, because the request may wait or be repeated. */
static uint64_t read_duration(struct parser *parser, struct line_word word)
{
	uint8_t deadline = KV_DEADLINE_AFTER;
	uint64_t ms = 0;
	reject_if(parser, line_read_ttl(&word, &deadline, &ms));
	if (deadline != KV_DEADLINE_AFTER)
		reject_if(parser, parser->usage);
	return ms;
}

static void parse_hold(struct parser *parser)
{
	struct line_word word = need(parser);
	for (unsigned k = 0; k < 2 && (line_word_is(&word, "-w") || line_word_is(&word, "-t")); k++) {
		struct line_word time = need(parser);
		if (line_word_is(&word, "-t"))
			parser->call->ttl_ms = read_duration(parser, time);
		else if (!line_word_is(&time, "0"))
			parser->call->expected = read_duration(parser, time);
		word = need(parser);
	}
	word = as_key(parser, after_options(parser, word, hold_option_text));
	make_write(parser, KV_PUT, word, need(parser));
	parser->call->kind = REQUEST_HOLD;
}

static void parse_release(struct parser *parser)
{
	make_write(parser, KV_DELETE, after_options(parser, need(parser), hold_option_text), (struct line_word){0});
	parser->call->kind = REQUEST_HOLD;
}

/* Transactions ----------------------------------------------------------------------------------------- */

/* put [-t TTL] [--] KEY VALUE */
static void read_put(struct parser *parser)
{
	struct kv_step step = {0};
	struct line_word word = need(parser);
	if (line_word_is(&word, "-t")) {
		word = need(parser);
		reject_if(parser, line_read_ttl(&word, &step.deadline, &step.time));
		word = need(parser);
	}
	word = as_key(parser, after_options(parser, word, NULL));
	add_put(parser, step, word, need(parser), FORM_STEPS);
}

/* if KEY REVISION, equal KEY VALUE */
static void read_check(struct parser *parser, enum kv_condition condition)
{
	struct kv_step step = {.operation = KV_STEP_CHECK, .condition = (uint8_t)condition};
	struct line_word key = as_key(parser, need(parser)), word = need(parser);
	if (condition == KV_IF_EQUAL) {
		step.wanted = word.data;
		step.wanted_size = (uint32_t)as_value(parser, word).size;
	} else if (!line_read_u64(&word, &step.revision)) {
		reject_if(parser, parser->usage);
	}
	if (parser->call->n_steps > 0 && parser->call->steps[parser->call->n_steps - 1].operation != KV_STEP_CHECK)
		reject_if(parser, "if and equal must come before all other operations; nothing was written");
	add_step(parser, step, key, FORM_STEPS);
}

static void read_step(struct parser *parser, const struct line_word *name)
{
	if (line_word_is(name, "if")) {
		parser->usage = "usage: if KEY REVISION; 0 means that the key must not exist";
		read_check(parser, KV_IF_REVISION);
	} else if (line_word_is(name, "equal")) {
		parser->usage = "usage: equal KEY VALUE";
		read_check(parser, KV_IF_EQUAL);
	} else if (line_word_is(name, "put")) {
		parser->usage = "usage: put KEY VALUE, or put -t TTL KEY VALUE";
		read_put(parser);
	} else if (line_word_is(name, "get")) {
		parser->usage = "usage: get KEY";
		add_step(parser, (struct kv_step){.operation = KV_STEP_GET, .flags = KV_STEP_VALUE}, as_key(parser, need(parser)),
			 FORM_STEPS);
	} else if (line_word_is(name, "delete")) {
		parser->usage = "usage: delete KEY";
		add_step(parser, (struct kv_step){.operation = KV_STEP_DELETE}, as_key(parser, need(parser)), FORM_STEPS);
	} else if (line_word_is(name, "expire")) {
		parser->usage = "usage: expire KEY TTL, or expire KEY never";
		read_expire(parser, FORM_STEPS);
	} else {
		reject_if(parser,
			  "an operation begins with if, equal, get, put, delete or expire; put a value with spaces in double quotes");
	}
}

static void parse_txn(struct parser *parser)
{
	struct line_word name;
	size_t size = 0;
	uint16_t number = 1;
	while ((name = next(parser)).data != NULL) {
		read_step(parser, &name);
		size += parser->failed ? 0 : kv_step_size(&parser->call->steps[number - 1]);
		if (number > KV_STEPS_MAX)
			reject(parser, LINE_E_TOO_BIG,
			       "the transaction has more than 4096 operations; nothing was written. Split it into several transactions");
		if (size > KV_STEPS_SIZE_MAX)
			reject(parser, LINE_E_TOO_BIG,
			       "the transaction is larger than 1 MiB; nothing was written. Split it into several transactions");
		if (!parser->failed)
			number++;
	}
	if (parser->failed)
		parser->input->problem.step = number;
	else if (number == 1)
		reject_if(parser, parser->usage);
}

/* Ranges and watches ----------------------------------------------------------------------------------- */

/* Reads the options and the first key of scan, range and count. `flags` is KV_RANGE_COUNT for count. */
static struct kv_range *read_range(struct parser *parser, uint8_t flags)
{
	struct kv_range *range = &parser->protocol->range;
	struct line_word word, last = {0};
	bool counts = flags == KV_RANGE_COUNT;
	for (word = need(parser);; word = need(parser)) {
		if (line_word_is(&word, "-s"))
			flags |= KV_GET_STALE;
		else if (!counts && line_word_is(&word, "-k"))
			flags |= KV_RANGE_KEYS;
		else if (!counts && line_word_is(&word, "-a"))
			last = as_bound(parser, need(parser));
		else
			break;
		parser->input->work++;
	}
	word = after_options(parser, word,
			     counts ? "the only option is -s; write -- before a prefix that begins with a minus sign"
				    : "the options are -s, -k and -a LAST; write -- before a key that begins with a minus sign");
	word = as_bound(parser, word);
	*range = (struct kv_range){.flags = flags, .end = parser->protocol->range_end};
	if (!parser->failed)
		range->end_size = kv_prefix_end(word.data, word.size, parser->protocol->range_end);
	if (last.data != NULL && line_compare(&last, &word) >= 0) {
		word = last;
		range->flags |= KV_RANGE_AFTER;
	}
	range->from = word.data;
	range->from_size = word.size;
	parser->call->kind = (flags & KV_GET_STALE) != 0 ? REQUEST_STALE : REQUEST_READ;
	parser->call->type = KV_REQUEST_RANGE;
	parser->call->form = flags;
	parser->call->range = range;
	return range;
}

static void read_limit(struct parser *parser, struct kv_range *range)
{
	struct line_word word = next(parser);
	uint64_t limit = 0;
	if (word.data != NULL && (!line_read_u64(&word, &limit) || limit == 0 || limit > UINT32_MAX))
		reject_if(parser, "LIMIT must be a number from 1 to 4294967295, and options must come before the other arguments");
	range->limit = (uint32_t)limit;
}

static void parse_scan(struct parser *parser)
{
	read_limit(parser, read_range(parser, 0));
}

static void parse_range(struct parser *parser)
{
	struct kv_range *range = read_range(parser, 0);
	struct line_word end = as_bound(parser, need(parser));
	range->end = end.data;
	range->end_size = end.size;
	read_limit(parser, range);
}

static void parse_count(struct parser *parser)
{
	(void)read_range(parser, KV_RANGE_COUNT);
}

static void parse_watch(struct parser *parser)
{
	struct request_call *call = parser->call;
	struct line_word word = need(parser);
	if (line_word_is(&word, "-i")) {
		call->type = WATCH_CALL_LIST;
		word = need(parser);
	}
	word = after_options(parser, word, "the only option is -i; write -- before a prefix that begins with a minus sign");
	parser->protocol->range = (struct kv_range){.from = word.data, .from_size = as_bound(parser, word).size};
	call->kind = REQUEST_WATCH;
	call->range = &parser->protocol->range;
	word = next(parser);
	if (word.data == NULL)
		return;
	if (call->type == WATCH_CALL_LIST)
		reject_if(parser, "-i starts with the existing keys, so it cannot be combined with AFTER");
	if (!line_read_u64(&word, &call->expected) || call->expected > KV_REVISION_MAX)
		reject_if(parser, "AFTER must be a revision (a whole number), and options must come before the other arguments");
	call->type = WATCH_CALL_AFTER;
}

/* Commands without arguments --------------------------------------------------------------------------- */

static void parse_status(struct parser *parser)
{
	parser->call->kind = REQUEST_STATUS;
}

static void parse_health(struct parser *parser)
{
	parser->call->kind = REQUEST_STATUS;
	parser->call->type = STATUS_CALL_HEALTH;
}

static void answer_text(struct parser *parser, const char *text)
{
	parser->call->kind = REQUEST_LOCAL;
	parser->input->answer = text;
	parser->input->answer_size = strlen(text);
}

static void parse_help(struct parser *parser)
{
	answer_text(parser,
#define COMMAND(name, level, parse, usage, help) help
#include "kv/client/line/commands.def"
#undef COMMAND
		    "# put words with spaces \"in double quotes\"; the escapes are \\\" \\\\ \\n \\r \\t \\xHH\n"
		    "# errors: ERR CODE TEXT. After ERR unknown, read the key before you write it again\n"
		    "OK\n");
}

static void parse_ping(struct parser *parser)
{
	answer_text(parser, "PONG\n");
}

static void parse_quit(struct parser *parser)
{
	need_end(parser);
	answer_text(parser, "BYE\n");
	parser->input->last = !parser->failed;
}

/* Lines ------------------------------------------------------------------------------------------------ */

/* Returns true if `name` is a Redis command, in upper or lower case. The error message then explains how to use Redis's protocol. */
static bool is_redis_command(const struct line_protocol *protocol, const struct line_word *name)
{
	uint8_t capitals[16];
	if (name->size > sizeof capitals || protocol->is_redis_name == NULL)
		return false;
	for (size_t k = 0; k < name->size; k++)
		capitals[k] = name->data[k] >= 'a' && name->data[k] <= 'z' ? name->data[k] & 0x5f : name->data[k];
	return protocol->is_redis_name(capitals, name->size, false);
}

static void parse_command(struct parser *parser, const struct line_word *name)
{
	static const struct {
		struct line_word name;
		void (*parse)(struct parser *parser);
		const char *usage;
	} commands[] = {
#define COMMAND(name, level, parse, usage, help) {{(const uint8_t *)(name), sizeof(name) - 1}, parse, usage},
#include "kv/client/line/commands.def"
#undef COMMAND
	};
	struct line_word rest[LINE_WORDS_MAX];
	for (size_t k = 0; k < sizeof commands / sizeof commands[0]; k++) {
		if (name->size != commands[k].name.size || name->data[0] != commands[k].name.data[0] ||
		    memcmp(name->data, commands[k].name.data, name->size) != 0)
			continue;
		parser->usage = commands[k].usage;
		commands[k].parse(parser);
		need_end(parser);
		return;
	}
	(void)read_words(parser, rest);
	reject(parser, LINE_E_UNKNOWN_COMMAND,
	       is_redis_command(parser->protocol, name)
		       ? "this is a Redis command, but this connection uses the line protocol: 'put KEY VALUE' writes and 'get KEY' reads "
			 "(see 'help'). To use Redis commands, open a new connection and begin with one in uppercase, such as SET KEY VALUE"
		       : "the first word is not a command (commands are lowercase); try 'help'");
}

/* Returns true if the line has curly quotes or non-breaking spaces, as pasted from a word processor or a web page. The parser treats
 * them as letters, so the error message gets a hint. */
static bool is_typographic(const uint8_t *text, size_t len)
{
	for (size_t k = 1; k < len && k < TYPOGRAPHIC_MAX; k++) {
		if (text[k] < 0x80)
			continue;
		bool is_punctuation = k >= 2 && text[k - 2] == 0xe2 && text[k - 1] == 0x80;
		if (is_punctuation ? (text[k] >= 0x9c && text[k] <= 0x9e) || text[k] == 0xaf : text[k - 1] == 0xc2 && text[k] == 0xa0)
			return true; /* a curly quote (U+201C to U+201E) or a non-breaking space (U+202F, U+00A0) */
	}
	return false;
}

static int read_line(struct line_protocol *protocol, uint8_t *text, size_t len, struct codec_input *ret_input)
{
	struct parser parser = {.protocol = protocol, .text = text, .len = len, .input = ret_input, .call = &ret_input->call};
	if (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0) /* some editors begin a file with a byte order mark */
		parser.at = 3;
	if (len > parser.at && text[len - 1] == '\r')
		parser.len--;
	ret_input->call = (struct request_call){.kind = REQUEST_READ};
	struct line_word name = next(&parser);
	if (name.data != NULL)
		parse_command(&parser, &name);
	if (!parser.failed)
		return name.data == NULL ? CODEC_EMPTY : ret_input->call.kind == REQUEST_LOCAL ? CODEC_ANSWERED : CODEC_CALL;
	ret_input->problem.typographic = ret_input->problem.error != LINE_E_TOO_BIG && is_typographic(text, len);
	return CODEC_PROBLEM;
}

static int read_input(struct codec_state *codec_state, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	raft_assert(codec_state->scanned <= len);
	const uint8_t *newline = memchr(bytes + codec_state->scanned, '\n', len - codec_state->scanned);
	size_t size = newline == NULL ? len : (size_t)(newline - bytes);
	bool skipped = codec_state->skipping;
	bool too_big = size > LINE_SIZE_MAX && !skipped;
	codec_state->skipping = newline == NULL && (skipped || too_big);
	codec_state->scanned = newline == NULL && !codec_state->skipping ? (uint32_t)len : 0;
	if (newline != NULL)
		ret_input->consumed = size + 1;
	else if (codec_state->skipping)
		ret_input->consumed = len;
	if (too_big) {
		ret_input->problem = (struct line_problem){.error = LINE_E_TOO_BIG,
							   .text = "the line is longer than 4198464 bytes and was skipped; a key has at "
								   "most 1024 bytes, and a value at most 1048576"};
		return CODEC_PROBLEM;
	}
	if (newline == NULL)
		return CODEC_MORE;
	return skipped ? CODEC_EMPTY : read_line(codec_state->codec->arg, bytes, size, ret_input);
}

static void skip(struct codec_state *codec_state, uint8_t *bytes, size_t len)
{
	(void)bytes; /* the bytes received so far contain no newline, so they need no scan */
	(void)len;
	codec_state->skipping = true;
	codec_state->scanned = 0;
}

/* Replies ---------------------------------------------------------------------------------------------- */

static inline void put_text(struct output *output, const char *text)
{
	output_add(output, text, strlen(text));
}

/* Writes `text`, `number` and the character `after`, for example "OK 17\n". */
static inline void put_number(struct output *output, const char *text, uint64_t number, char after)
{
	size_t size = strlen(text);
	uint8_t *buf = output_reserve(output, size + LINE_U64_SIZE_MAX + 1);
	if (buf == NULL)
		return;
	memcpy(buf, text, size); /* NOLINT(bugprone-not-null-terminated-result): the number follows */
	size += line_write_u64(buf + size, number);
	buf[size++] = (uint8_t)after;
	output_use(output, size);
}

/* Writes a word, quoted if necessary, and then the character `after`. */
static void put_word(struct output *output, const uint8_t *data, size_t size, char after)
{
	bool plain = line_is_plain(data, size);
	size_t written = plain ? size : line_written_size(data, size);
	uint8_t *buf = output_reserve(output, written + 1);
	if (buf == NULL)
		return;
	if (plain)
		put_bytes(buf, data, size);
	else
		(void)line_write_word(buf, data, size);
	buf[written] = (uint8_t)after;
	output_use(output, written + 1);
}

/* Writes "KEY 17 name value", with the key as the client knows it. */
static void put_item(const struct codec_state *codec_state, struct output *output, const char *text, struct kv_item item, bool has_value)
{
	size_t key_size = item.key_size;
	key_space_strip(codec_state->space, &item.key, &key_size);
	put_number(output, text, item.revision, ' ');
	put_word(output, item.key, key_size, has_value ? ' ' : '\n');
	if (has_value)
		put_word(output, item.value, item.value_size, '\n');
}

static void put_count(struct output *output, uint64_t revision, uint64_t count)
{
	put_number(output, "COUNT ", revision, ' ');
	put_number(output, "", count, '\n');
}

#define ITEM_TEXT_EXTRA 8U /* by which "KEY", a usual revision and the separators may exceed the header of an item */

static void put_page(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_range_page page;
	struct kv_item item = {0};
	bool valid = kv_range_page_decode(answer->data, answer->size, &page), more = page.more;
	raft_assert(valid); /* the engine has already validated this page */
	if ((answer->form & KV_RANGE_COUNT) != 0) {
		put_count(output, answer->number, page.count);
		return;
	}
	/* The lines take about as many bytes as the items. Reserving them at once saves copying the buffer each time it doubles. */
	(void)output_reserve(output, page.items_size + (page.count * ITEM_TEXT_EXTRA));
	while (kv_range_item_decode(&page, &item))
		put_item(codec_state, output, "KEY ", item, (answer->form & KV_RANGE_KEYS) == 0);
	item.revision = answer->number;
	if (more)
		put_item(codec_state, output, "MORE ", item, false);
	else
		put_number(output, "OK ", answer->number, '\n');
}

/* Writes "ERR partial step 65, 66: …", which lists the operations of a transaction that the store skipped while it executed the others. */
static void put_skipped(struct output *output, struct kv_steps steps, struct kv_results results, unsigned n_skipped)
{
	const char *text = "ERR partial step ";
	struct kv_step step;
	struct kv_result result;
	for (unsigned number = 1; kv_steps_next(&steps, &step); number++) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result) || result.status != KV_STEP_LIMIT)
			continue;
		put_number(output, text, number, --n_skipped > 0 ? ',' : ':');
		text = " ";
	}
	put_text(output, " not executed; all other operations were. A transaction changes at most 64 MiB of values, old and new, and "
			 "returns at most 1 MiB; use several transactions\n");
}

/* Writes the reply to a `txn`: one line for each `get` operation, and then a final line with the outcome. */
static void put_steps(const struct codec_state *codec_state, struct output *output, const struct answer *answer,
		      const struct kv_results all_results)
{
	const struct kv_steps all_steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_steps steps = all_steps;
	struct kv_results results = all_results;
	struct kv_step step;
	struct kv_result result;
	unsigned n_skipped = 0;
	while (kv_steps_next(&steps, &step)) {
		if (step.operation == KV_STEP_CHECK || !kv_results_next(&results, &result))
			continue;
		const struct kv_item item = {.key = step.key,
					     .key_size = step.key_size,
					     .value = result.value,
					     .value_size = result.value_size,
					     .revision = result.revision};
		if (result.status == KV_STEP_LIMIT)
			n_skipped++;
		else if (step.operation == KV_STEP_GET)
			put_item(codec_state, output, "KEY ", item, result.has_value);
	}
	if (n_skipped > 0)
		put_skipped(output, all_steps, all_results, n_skipped);
	else
		put_number(output, "OK ", answer->number, '\n');
}

static void put_ttl(struct output *output, const struct kv_result *result, uint64_t now_ms)
{
	uint64_t deadline = (uint64_t)result->number;
	put_number(output, "TTL ", result->revision, ' ');
	if (deadline == 0)
		put_text(output, "never\n");
	else
		put_number(output, "", deadline > now_ms ? deadline - now_ms : 0, '\n');
}

static void put_results(const struct codec_state *codec_state, struct output *output, const struct answer *answer)
{
	struct kv_results all_results;
	bool valid = kv_results_decode(answer->data, answer->size, &all_results);
	raft_assert(valid); /* the engine has already validated these results */
	struct kv_results results = all_results;
	struct kv_result result = {0};
	(void)kv_results_next(&results, &result);
	if (answer->kind == ANSWER_CHECK_FAILED) {
		const struct kv_step check = answer_step(answer, result.number);
		put_item(codec_state, output, "MISMATCH ",
			 (struct kv_item){.key = check.key, .key_size = check.key_size, .revision = result.revision}, false);
		return;
	}
	switch ((enum form)answer->form) { /* no default, so that the compiler warns of a forgotten form */
	case FORM_STEPS:
		put_steps(codec_state, output, answer, all_results);
		break;
	case FORM_DELETED:
		put_count(output, answer->number, answer->total);
		break;
	case FORM_WRITE:
	case FORM_TTL:
		if (result.revision == 0)
			put_text(output, "NOT_FOUND\n");
		else if (answer->form == FORM_WRITE)
			put_number(output, "OK ", result.revision, '\n');
		else
			put_ttl(output, &result, results.time_ms);
		break;
	}
}

static void put_problem(struct output *output, const struct line_problem *problem)
{
	put_text(output, "ERR ");
	put_text(output, line_error_name(problem->error));
	if (problem->step > 0)
		put_number(output, " step ", problem->step, ':');
	put_text(output, " ");
	put_text(output, problem->text);
	if (problem->typographic)
		put_text(output, ". The line contains curly quotes or non-breaking spaces, as pasted from a word processor or a web page; "
				 "replace them with plain ones");
	put_text(output, "\n");
}

static void write_answer(struct codec_state *codec_state, const struct answer *answer, struct output *output)
{
	switch (answer->kind) {
	case ANSWER_OK:
		put_number(output, "OK ", answer->number, '\n');
		break;
	case ANSWER_MISMATCH:
		put_number(output, "MISMATCH ", answer->number, '\n');
		break;
	case ANSWER_NOT_FOUND:
		put_text(output, "NOT_FOUND\n");
		break;
	case ANSWER_VALUE:
		if (answer->request_kind == REQUEST_HOLD)
			put_number(output, "HELD ", answer->number, ' ');
		else
			put_number(output, "VALUE ", answer->number, ' ');
		put_word(output, answer->data, answer->size, '\n');
		break;
	case ANSWER_RESULTS:
	case ANSWER_CHECK_FAILED:
		put_results(codec_state, output, answer);
		break;
	case ANSWER_PAGE:
		put_page(codec_state, output, answer);
		break;
	case ANSWER_PROBLEM:
		put_problem(output, answer->problem);
		break;
	case ANSWER_TEXT:
		output_add(output, answer->data, answer->size);
		break;
	case ANSWER_NONE:
		raft_assert(answer->kind != ANSWER_NONE);
	}
}

/* Formats a change for a watch. TTL changes and published messages are omitted. */
static void write_change(struct codec_state *codec_state, uint8_t form, const struct kv_event *event, uint64_t at, struct output *output)
{
	static const char *const kinds[] = {[KV_EVENT_PUT] = "PUT ", [KV_EVENT_DELETE] = "DELETE ", [KV_EVENT_EXPIRE] = "EXPIRE "};
	(void)form;
	if (event == NULL)
		put_number(output, "AT ", at, '\n');
	else if (event->kind <= KV_EVENT_EXPIRE)
		put_item(codec_state, output, kinds[event->kind],
			 (struct kv_item){.key = event->key,
					  .key_size = event->key_size,
					  .value = event->value,
					  .value_size = event->value_size,
					  .revision = event->index},
			 event->kind == KV_EVENT_PUT);
}

void line_protocol_init(struct line_protocol *protocol)
{
	*protocol = (struct line_protocol){
		.codec = {.arg = protocol,
			  .read = read_input,
			  .skip = skip,
			  .write = write_answer,
			  .change = write_change,
			  .unfinished = "the last line has no newline and was not executed"},
	};
}

void line_protocol_fini(struct line_protocol *protocol)
{
	memory_free(protocol->steps);
}
