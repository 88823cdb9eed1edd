/* Reads the words of a request. Only the files of the line codec include this header. */
#ifndef RAFT_KV_KV_CLIENT_LINE_PARSER_H
#define RAFT_KV_KV_CLIENT_LINE_PARSER_H

#include "kv/client/line/line_protocol.h"
#include "kv/format/transaction.h"

_Static_assert(KV_KEY_SIZE_MAX == 1024 && KV_VALUE_SIZE_MAX == 1048576 && LINE_SIZE_MAX == 4198464 && KV_STEPS_MAX == 4096 &&
		       KV_STEPS_SIZE_MAX >= 1048576 && KV_TOUCHED_SIZE_MAX == 64 * 1048576 && KV_RETURNED_SIZE_MAX >= 1048576 &&
		       KV_HOLDER_SIZE_MAX == 36 && KV_CLIENT_LEASES_MAX == 32768 && KV_APP_LEASES_MAX == 8192 &&
		       KV_LEASE_DELAYS_MAX == 65536 && KV_CLIENT_LEASE_MAX_MS == 49 * 3600000 && KV_LEASE_DELAY_MAX_MS == 60000 &&
		       KV_REMOVED_KEYS_MAX == 1000,
	       "the texts in this folder name the limits");

/* Only the first error in a line is reported. After it the parser returns no more words, so the commands' functions need not check each
 * call. */
struct parser {
	struct line_protocol *protocol;
	const struct key_space *space;
	uint8_t *text;
	size_t len, at;
	const char *usage; /* the usage text of the command or operation that is being parsed */
	struct codec_input *input;
	struct request_call *call;
	bool wants_databases; /* The option -d asks scan or range for the keys of the Redis databases 1 to 15. */
	bool failed;
};

static inline void reject(struct parser *parser, enum line_error error, const char *text)
{
	if (!parser->failed)
		parser->input->problem = (struct line_problem){.error = error, .text = text};
	parser->failed = true;
	parser->at = parser->len;
}

/* Rejects the line as a bad request, unless `error_text` is NULL. */
static inline void reject_if(struct parser *parser, const char *error_text)
{
	if (error_text != NULL)
		reject(parser, LINE_E_BAD_REQUEST, error_text);
}

/* Returns the next word. At the end of the line, the word's data are NULL. */
static inline struct bytes next(struct parser *parser)
{
	struct bytes word;
	if (parser->at == parser->len)
		return (struct bytes){0};
	int r = line_next_word(parser->text, parser->len, &parser->at, &word);
	if (r != LINE_OK)
		reject_if(parser, line_result_text(r));
	else if (word.data != NULL && parser->text[parser->at - 1] == '"')
		/* Charge extra work for a quoted word, because its escapes had to be decoded. */
		parser->input->work += (uint32_t)(parser->text + parser->at - word.data) / 128;
	return word;
}

static inline struct bytes need(struct parser *parser)
{
	struct bytes word = next(parser);
	if (word.data == NULL)
		reject_if(parser, parser->usage);
	return word;
}

static inline void need_end(struct parser *parser)
{
	if (next(parser).data != NULL)
		reject_if(parser, parser->usage);
}

/* Returns the first word after the options, and skips "--". Without "--", a word that begins with a minus sign is rejected with the text
 * `unknown_option`, unless that is NULL. */
static inline struct bytes after_options(struct parser *parser, struct bytes word, const char *unknown_option)
{
	if (line_word_is(&word, "--"))
		return need(parser);
	if (word.size > 0 && word.data[0] == '-')
		reject_if(parser, unknown_option);
	return word;
}

/* An empty prefix usually comes from an unset variable, so a deletion rejects it. */
#define LINE_EMPTY_PREFIX_TEXT "an empty prefix means all keys; nothing was deleted. To delete them all, send delete -p --yes \"\""

/* Checks the length of a prefix or of a range's bound, and returns the word. Unlike a key, the word may be empty. */
static inline struct bytes as_bound(struct parser *parser, struct bytes word)
{
	if (word.size > KV_KEY_SIZE_MAX)
		reject(parser, LINE_E_TOO_BIG, "the key is longer than 1024 bytes; shorten it");
	return word;
}

static inline struct bytes as_key(struct parser *parser, struct bytes word)
{
	if (word.size == 0)
		reject_if(parser, "the key is empty; a key has 1 to 1024 bytes");
	return as_bound(parser, word);
}

static inline struct bytes as_value(struct parser *parser, struct bytes word)
{
	if (word.size > KV_VALUE_SIZE_MAX)
		reject(parser, LINE_E_TOO_BIG, "the value is longer than 1048576 bytes; split it over several keys");
	return word;
}

#define UNKNOWN_OPTION_TEXT "unknown option; write -- before a key that begins with a minus sign"

/* Returns a key or a lease's name that follows the options. `word` is the first word that is not a known option. */
static inline struct bytes as_name(struct parser *parser, struct bytes word)
{
	return as_key(parser, after_options(parser, word, UNKNOWN_OPTION_TEXT));
}

/* Reads a duration. An absolute time is not accepted, because the request may wait or be repeated. */
static inline uint64_t read_duration(struct parser *parser, struct bytes word)
{
	uint8_t deadline = KV_DEADLINE_AFTER;
	uint64_t ms = 0;
	reject_if(parser, line_read_ttl(&word, &deadline, &ms));
	if (deadline != KV_DEADLINE_AFTER)
		reject_if(parser, parser->usage);
	return ms;
}

#endif
