/* The codec of the line protocol. commands.def has the commands, and raft-kv-line-protocol(7) is the specification. */
#include "kv/client/line/line_protocol.h"

#include "common/base/assert.h"
#include "common/base/utf8.h"
#include "kv/client/base/key_space.h"
#include "common/base/byte_slice.h"
#include "kv/client/line/operations.h"
#include "kv/client/line/txn.h"
#include "kv/protocol/request.h"

#include <string.h>

#define PUT_WORDS_MAX (2U * (unsigned)sizeof PUT_OPTION_LETTERS) /* two words for each option, the key and the value */
#define LEASE_KEYS_PER_PAGE 1000
#define APPS_WORK 256u	   /* The reply to `apps` is short, but every byte of the table is validated for it. */
#define DIAGNOSE_WORK 256u /* The reply may describe 64 clients. */

/* Reading words ---------------------------------------------------------------------------------------- */

/* Reads the rest of the line, which must have fewer than `capacity` words, and returns their number. */
static unsigned read_words(struct parser *parser, struct bytes *ret_words, unsigned capacity)
{
	unsigned n = 0;
	while ((ret_words[n] = next(parser)).data != NULL)
		if (++n == capacity) {
			reject_if(parser, line_result_text(LINE_WORDS));
			break;
		}
	return n;
}

/* Reads n arguments, which `option` may precede unless it is NULL. Only the number of words shows whether the option is there, so a key
 * may look like an option. Returns the first argument, or NULL after an error. */
static const struct bytes *read_arguments(struct parser *parser, struct bytes words[LINE_WORDS_MAX], unsigned n, const char *option)
{
	unsigned found = read_words(parser, words, LINE_WORDS_MAX);
	if (found != n && (option == NULL || found != n + 1 || !line_word_is(&words[0], option)))
		reject_if(parser, parser->usage);
	return parser->failed ? NULL : &words[found - n];
}

/* Commands with one key -------------------------------------------------------------------------------- */

static void make_write(struct parser *parser, enum kv_operation operation, struct bytes key, struct bytes value)
{
	parser->call->kind = REQUEST_WRITE;
	parser->call->operation = (uint8_t)operation;
	parser->call->key = as_key(parser, key);
	parser->call->value = as_value(parser, value);
}

/* The last two words are the key and the value, so a key may look like an option. */
static void add_put_request(struct parser *parser, struct kv_step step, const struct bytes *words, unsigned n)
{
	bool is_valid = n >= 2 && n % 2 == 0;
	for (unsigned k = 0; k + 2 < n; k += 2)
		is_valid = is_valid && line_is_put_option(&words[k]);
	if (!is_valid) {
		reject_if(parser, n < LINE_WORDS_MAX ? parser->usage : line_result_text(LINE_WORDS));
		return;
	}
	for (unsigned k = 0; k + 2 < n; k += 2)
		line_read_put_option(parser, &step, words[k], words[k + 1]);
	line_add_put(parser, step, as_key(parser, words[n - 2]), words[n - 1], FORM_WRITE);
}

static void parse_put(struct parser *parser)
{
	struct bytes words[PUT_WORDS_MAX + 1];
	unsigned n = read_words(parser, words, PUT_WORDS_MAX + 1);
	if (n == 2)
		make_write(parser, KV_PUT, words[0], words[1]);
	else
		add_put_request(parser, PUT_STEP, words, n);
}

static void parse_update(struct parser *parser)
{
	struct bytes words[PUT_WORDS_MAX + 1];
	add_put_request(parser, UPDATE_STEP, words, read_words(parser, words, PUT_WORDS_MAX + 1));
}

static void parse_inspect(struct parser *parser)
{
	struct bytes word = need(parser);
	if (line_word_is(&word, "-s")) {
		parser->call->kind = REQUEST_STALE;
		word = need(parser);
	}
	line_add_step(parser, (struct kv_step){.operation = KV_STEP_INSPECT, .flags = KV_STEP_VALUE}, as_name(parser, word), FORM_INSPECT);
}

static void parse_get(struct parser *parser)
{
	struct bytes words[LINE_WORDS_MAX];
	const struct bytes *key = read_arguments(parser, words, 1, "-s");
	if (key == NULL)
		return;
	parser->call->kind = key == words ? REQUEST_READ : REQUEST_STALE;
	parser->call->type = KV_REQUEST_GET;
	parser->call->key = as_key(parser, *key);
}

static void parse_delete(struct parser *parser)
{
	struct bytes words[LINE_WORDS_MAX];
	const unsigned n = read_words(parser, words, LINE_WORDS_MAX);
	const bool is_confirmed = n == 3 && line_word_is(&words[1], "--yes");
	if (n == 1) {
		make_write(parser, KV_DELETE, words[0], (struct bytes){0});
	} else if ((n != 2 && !is_confirmed) || !line_word_is(&words[0], "-p")) {
		reject_if(parser, parser->usage);
	} else if (words[n - 1].size == 0 && !is_confirmed) {
		reject_if(parser, LINE_EMPTY_PREFIX_TEXT);
	} else {
		parser->call->repeats = true;
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_CLEAR, .first = KV_REMOVED_KEYS_MAX},
			      as_bound(parser, words[n - 1]), FORM_DELETED);
	}
}

static void parse_cas(struct parser *parser)
{
	struct bytes words[LINE_WORDS_MAX];
	if (read_arguments(parser, words, 3, NULL) == NULL)
		return;
	if (!line_read_u64(&words[1], &parser->call->expected))
		reject_if(parser, "the revision is not a number from 0 to 2^64-1; use the number that get or put has returned");
	make_write(parser, KV_CAS, words[0], words[2]);
}

static void parse_expire(struct parser *parser)
{
	line_read_expire(parser, FORM_WRITE);
}

static void parse_ttl(struct parser *parser)
{
	line_add_step(parser, (struct kv_step){.operation = KV_STEP_GET}, as_key(parser, after_options(parser, need(parser), NULL)),
		      FORM_TTL);
}

static void parse_hold(struct parser *parser)
{
	struct bytes word = need(parser);
	for (unsigned k = 0; k < 2 && (line_word_is(&word, "-w") || line_word_is(&word, "-t")); k++) {
		struct bytes time = need(parser);
		if (line_word_is(&word, "-t"))
			parser->call->ttl_ms = read_duration(parser, time);
		else if (!line_word_is(&time, "0"))
			parser->call->expected = read_duration(parser, time);
		word = need(parser);
	}
	word = as_name(parser, word);
	make_write(parser, KV_PUT, word, need(parser));
	parser->call->kind = REQUEST_HOLD;
}

static void parse_release(struct parser *parser)
{
	make_write(parser, KV_DELETE, after_options(parser, need(parser), UNKNOWN_OPTION_TEXT), (struct bytes){0});
	parser->call->kind = REQUEST_HOLD;
}

/* Ranges and watches ----------------------------------------------------------------------------------- */

static struct kv_subfolders read_subfolders(struct parser *parser)
{
	const struct bytes number = need(parser), separator = need(parser);
	uint64_t offset = 0;
	if (!line_read_u64(&number, &offset) || offset > KV_KEY_SIZE_MAX || separator.size == 0 || separator.size > KV_SEPARATOR_SIZE_MAX)
		reject_if(parser, "-g needs an OFFSET from 0 to 1024, and a SEPARATOR of 1 to 255 bytes");
	return (struct kv_subfolders){.offset = (uint16_t)offset, .separator_size = (uint8_t)separator.size, .separator = separator.data};
}

/* Reads the options and the first key of scan, range and count. `flags` is KV_RANGE_COUNT for count. */
static struct kv_range *read_range(struct parser *parser, uint8_t flags)
{
	struct kv_range *range = &parser->protocol->range;
	struct bytes word, last = {0};
	struct kv_subfolders subfolders = {0};
	bool counts = flags == KV_RANGE_COUNT;
	for (word = need(parser);; word = need(parser)) {
		if (line_word_is(&word, "-s"))
			flags |= KV_GET_STALE;
		else if (!counts && line_word_is(&word, "-k"))
			flags |= KV_RANGE_KEYS;
		else if (!counts && line_word_is(&word, "-x"))
			flags |= KV_RANGE_DETAILS;
		else if (!counts && line_word_is(&word, "-l"))
			flags |= KV_RANGE_DETAILS | KV_RANGE_LEASED;
		else if (!counts && line_word_is(&word, "-d"))
			parser->wants_databases = true;
		else if (!counts && line_word_is(&word, "-a"))
			last = as_bound(parser, need(parser));
		else if (!counts && line_word_is(&word, "-g"))
			subfolders = read_subfolders(parser);
		else
			break;
		parser->input->work++;
	}
	word = after_options(parser, word,
			     counts ? "the only option is -s; write -- before a prefix that begins with a minus sign"
				    : "the options are -d, -s, -k, -x, -l, -a LAST and -g OFFSET SEPARATOR; write -- before a key that "
				      "begins with a minus sign");
	word = as_bound(parser, word);
	*range = (struct kv_range){.flags = flags, .end = parser->protocol->range_end, .subfolders = subfolders};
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

/* Narrows a range of whole keys to the Redis databases of the connection. A connection without a prefix may read all databases. */
static void clip_to_databases(struct parser *parser, struct kv_range *range)
{
	const struct key_space *home = parser->space;
	struct line_protocol *protocol = parser->protocol;
	const bool has_databases = kv_prefix_has_databases(home->prefix, home->prefix_size);
	struct bytes from = bytes_of(KV_DATABASES_FOLDER), end = from;
	if (has_databases && home->prefix_size > 0)
		from = (struct bytes){protocol->databases_from,
				      kv_all_databases_folder(home->prefix, home->prefix_size, (char *)protocol->databases_from)};
	if (has_databases)
		end = (struct bytes){protocol->databases_end, kv_prefix_end(from.data, from.size, protocol->databases_end)};
	if (line_compare(&(struct bytes){range->from, range->from_size}, &from) < 0) {
		range->from = from.data;
		range->from_size = from.size;
	}
	if (range->end_size == 0 || line_compare(&(struct bytes){range->end, range->end_size}, &end) > 0) {
		range->end = end.data;
		range->end_size = end.size;
	}
	parser->call->reply_type = parser->call->space = &key_space_all;
}

/* Reads the limit of scan and range, and applies their option -d. */
static void finish_range(struct parser *parser, struct kv_range *range)
{
	struct bytes word = next(parser);
	uint64_t limit = 0;
	if (word.data != NULL && (!line_read_u64(&word, &limit) || limit == 0 || limit > UINT32_MAX))
		reject_if(parser, "LIMIT must be a number from 1 to 4294967295, and options must come before the other arguments");
	range->limit = (uint32_t)limit;
	if (parser->wants_databases && !parser->failed)
		clip_to_databases(parser, range);
}

static void parse_scan(struct parser *parser)
{
	finish_range(parser, read_range(parser, 0));
}

static void parse_range(struct parser *parser)
{
	struct kv_range *range = read_range(parser, 0);
	struct bytes end = as_bound(parser, need(parser));
	range->end = end.data;
	range->end_size = end.size;
	finish_range(parser, range);
}

static void parse_count(struct parser *parser)
{
	(void)read_range(parser, KV_RANGE_COUNT);
}

static void parse_watch(struct parser *parser)
{
	struct request_call *call = parser->call;
	struct bytes word = need(parser);
	for (unsigned k = 0; k < 2 && (line_word_is(&word, "-i") || line_word_is(&word, "-x")); k++) {
		call->type |= line_word_is(&word, "-i") ? WATCH_CALL_LIST : WATCH_CALL_DETAILS;
		word = need(parser);
	}
	call->form = call->type & WATCH_CALL_DETAILS;
	word = after_options(parser, word, "the options are -i and -x; write -- before a prefix that begins with a minus sign");
	parser->protocol->range = (struct kv_range){.from = word.data, .from_size = as_bound(parser, word).size};
	call->kind = REQUEST_WATCH;
	call->range = &parser->protocol->range;
	word = next(parser);
	if (word.data == NULL)
		return;
	if ((call->type & WATCH_CALL_LIST) != 0)
		reject_if(parser, "-i starts with the existing keys, so it cannot be combined with AFTER");
	if (!line_read_u64(&word, &call->expected) || call->expected > KV_REVISION_MAX)
		reject_if(parser, "AFTER must be a revision (a whole number), and options must come before the other arguments");
	call->type |= WATCH_CALL_AFTER;
}

/* Client leases ---------------------------------------------------------------------------------------- */

static void read_lease_keys(struct parser *parser)
{
	struct kv_step step = {.operation = KV_STEP_KEYS, .flags = KV_STEP_VALUE, .first = LEASE_KEYS_PER_PAGE};
	struct bytes word = need(parser);
	if (line_word_is(&word, "-a")) {
		word = as_key(parser, need(parser));
		step.argument = word.data;
		step.argument_size = (uint32_t)word.size;
		word = need(parser);
	}
	set_anchor(&step, as_name(parser, word));
	line_add_step(parser, step, (struct bytes){0}, FORM_LEASE_KEYS);
}

static void read_lease_lock(struct parser *parser)
{
	struct kv_step step = {.operation = KV_STEP_SET, .condition = KV_IF_LOCKABLE, .flags = KV_STEP_VALUE | KV_SET_IF_CHANGED};
	struct bytes name = as_name(parser, need(parser)), key = as_key(parser, need(parser));
	set_anchor(&step, name);
	line_add_step(parser, (struct kv_step){.operation = KV_STEP_CHECK, .condition = KV_IF_ALIVE}, name, FORM_LOCK);
	line_add_put(parser, step, key, need(parser), FORM_LOCK);
}

static void parse_lease(struct parser *parser)
{
	struct bytes verb = need(parser);
	if (line_word_is(&verb, "ttl")) {
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_INSPECT, .condition = KV_IF_ALIVE},
			      as_name(parser, need(parser)), FORM_LEASE_TTL);
	} else if (line_word_is(&verb, "keys")) {
		read_lease_keys(parser);
	} else if (line_word_is(&verb, "lock")) {
		read_lease_lock(parser);
	} else if (line_word_is(&verb, "list")) {
		parser->usage = "usage: lease list [-s] [-a LAST] PREFIX; \"\" as PREFIX means all leases";
		(void)read_range(parser, KV_RANGE_DETAILS | KV_RANGE_LEASED);
		parser->call->form |= FORM_ONLY_ANCHORS;
		reject_if(parser, parser->wants_databases ? parser->usage : NULL);
	} else {
		line_read_lease_change(parser, &verb);
	}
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

static bool is_main_socket(const struct parser *parser)
{
	return parser->space->name[0] == '\0';
}

static void parse_apps(struct parser *parser)
{
	struct bytes words[LINE_WORDS_MAX];
	if (read_arguments(parser, words, 0, "-x") != words)
		parser->call->form = FORM_INSPECT;
	if (!is_main_socket(parser))
		reject(parser, LINE_E_DENIED,
		       "only the main socket lists the applications; 'whoami' shows the application of this connection");
	parser->call->type = READ_CALL_APPS;
	parser->input->work += APPS_WORK;
}

static void parse_generation(struct parser *parser)
{
	struct bytes words[LINE_WORDS_MAX];
	const struct bytes *end = read_arguments(parser, words, 0, "-s");
	const char *key = parser->space->generation_key;
	parser->call->kind = end == words ? REQUEST_READ : REQUEST_STALE;
	parser->call->type = KV_REQUEST_GET;
	parser->call->key = bytes_of(key);
	parser->call->space = &key_space_all;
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
#define COMMAND(name, parse, usage, help) help
#include "kv/client/line/commands.def"
#undef COMMAND
		    "# put words with spaces \"in double quotes\"; the escapes are \\\" \\\\ \\n \\r \\t \\xHH\n"
		    "# errors: ERR CODE TEXT. After ERR unknown, the write may have been applied, or may still be applied\n"
		    "OK\n");
}

static void parse_ping(struct parser *parser)
{
	answer_text(parser, "PONG\n");
}

static void parse_diagnose(struct parser *parser)
{
	const struct line_protocol *protocol = parser->protocol;
	if (!is_main_socket(parser)) {
		reject(parser, LINE_E_DENIED, "only the main socket describes the bridge and its clients");
		return;
	}
	answer_text(parser, protocol->diagnose != NULL ? protocol->diagnose(protocol->diagnose_arg) : "OK\n");
	parser->input->work += DIAGNOSE_WORK;
}

static void parse_whoami(struct parser *parser)
{
	const struct key_space *space = parser->space;
	const char *cluster = parser->protocol->cluster_name != NULL ? parser->protocol->cluster_name : "";
	const struct bytes words[] = {{(const uint8_t *)"IDENTITY", strlen("IDENTITY")},
				      {(const uint8_t *)cluster, strlen(cluster)},
				      {(const uint8_t *)space->name, strlen(space->name)},
				      {space->prefix, space->prefix_size}};
	uint8_t *reply = parser->protocol->identity;
	size_t size = 0;
	for (size_t k = 0; k < sizeof words / sizeof *words; k++) {
		raft_assert(size + line_written_size(words[k].data, words[k].size) + sizeof "\n" <= sizeof parser->protocol->identity);
		size += line_write_word(reply + size, words[k].data, words[k].size);
		reply[size++] = ' ';
	}
	memcpy(reply + size - 1, "\n", sizeof "\n");
	answer_text(parser, (const char *)reply);
}

static void parse_quit(struct parser *parser)
{
	need_end(parser);
	answer_text(parser, "BYE\n");
	parser->input->last = !parser->failed;
}

/* Lines ------------------------------------------------------------------------------------------------ */

/* Returns true if `name` is a Redis command, in upper or lower case. The error message then explains how to use Redis's protocol. */
static bool is_redis_command(const struct line_protocol *protocol, const struct bytes *name)
{
	uint8_t capitals[16];
	if (name->size > sizeof capitals || protocol->is_redis_name == NULL)
		return false;
	for (size_t k = 0; k < name->size; k++)
		capitals[k] = name->data[k] >= 'a' && name->data[k] <= 'z' ? name->data[k] & 0x5f : name->data[k];
	return protocol->is_redis_name(capitals, name->size, false);
}

static void parse_command(struct parser *parser, const struct bytes *name)
{
	static const struct {
		struct bytes name;
		void (*parse)(struct parser *parser);
		const char *usage;
	} commands[] = {
#define COMMAND(name, parse, usage, help) {{(const uint8_t *)(name), sizeof(name) - 1}, parse, usage},
#include "kv/client/line/commands.def"
#undef COMMAND
	};
	struct bytes rest[LINE_WORDS_MAX];
	for (size_t k = 0; k < sizeof commands / sizeof commands[0]; k++) {
		if (name->size != commands[k].name.size || name->data[0] != commands[k].name.data[0] ||
		    memcmp(name->data, commands[k].name.data, name->size) != 0)
			continue;
		parser->usage = commands[k].usage;
		commands[k].parse(parser);
		need_end(parser);
		return;
	}
	(void)read_words(parser, rest, LINE_WORDS_MAX);
	reject(parser, LINE_E_UNKNOWN_COMMAND,
	       is_redis_command(parser->protocol, name)
		       ? "this is a Redis command, but this connection uses the line protocol: 'put KEY VALUE' writes and 'get KEY' reads "
			 "(see 'help'). To use Redis commands, open a new connection and begin with one in uppercase, such as SET KEY VALUE"
		       : "the first word is not a command (commands are lowercase); try 'help'");
}

static int read_line(const struct codec_state *codec_state, uint8_t *text, size_t len, struct codec_input *ret_input)
{
	struct parser parser = {.protocol = codec_state->codec->arg,
				.space = codec_state->space,
				.text = text,
				.len = len,
				.at = utf8_mark_size(text, len),
				.input = ret_input,
				.call = &ret_input->call};
	if (len > parser.at && text[len - 1] == '\r')
		parser.len--;
	ret_input->call = (struct request_call){.kind = REQUEST_READ};
	struct bytes name = next(&parser);
	if (name.data != NULL)
		parse_command(&parser, &name);
	if (!parser.failed)
		return name.data == NULL ? CODEC_EMPTY : ret_input->call.kind == REQUEST_LOCAL ? CODEC_ANSWERED : CODEC_CALL;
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
	return skipped ? CODEC_EMPTY : read_line(codec_state, bytes, size, ret_input);
}

static void skip(struct codec_state *codec_state, uint8_t *bytes, size_t len)
{
	(void)bytes; /* the bytes received so far contain no newline, so they need no scan */
	(void)len;
	codec_state->skipping = true;
	codec_state->scanned = 0;
}

void line_protocol_init(struct line_protocol *protocol)
{
	*protocol = (struct line_protocol){
		.codec = {.arg = protocol,
			  .read = read_input,
			  .skip = skip,
			  .write = line_write_answer,
			  .change = line_write_change,
			  .unfinished = "the last line has no newline and was not executed"},
	};
}

void line_protocol_fini(struct line_protocol *protocol)
{
	memory_free(protocol->steps);
}
