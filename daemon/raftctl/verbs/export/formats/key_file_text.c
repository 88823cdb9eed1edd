/*
 * The text format of export and import: one `put [-t TTL] [-f FLAGS] [-i 0] KEY VALUE` per line, quoted as in the line protocol, and
 * comments after #. `raftctl dump` writes the same lines, and `hold` lines for locks, which an import skips unless the key outlives its
 * holder.
 *
 * An export ends with a closing line, so that a truncated file is noticed. That line repeats the header, so a filter such as grep keeps
 * both or neither, and their order does not matter. Version 0.6 ended the header after the revision, and wrote neither flags nor a closing
 * line.
 */
#include "common/base/minmax.h"
#include "common/base/utf8.h"
#include "common/host/fail.h"
#include "daemon/raftctl/verbs/export/formats/key_file.h"
#include "kv/client/blocking/quoting.h"

#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#define CLOSING_WORD "(end)"
#define REVERT_WORD "(revert)" /* This word counts only in a header. */

struct text_parser {
	struct key_file *file;
	bool lists_flags; /* A line without -f has the flags 0. */
	bool has_plain_header, has_revert_header;
	size_t n_locks;
};

static void write_origin(FILE *out, const struct export_origin *origin, const char *suffix)
{
	(void)fputs(KEY_FILE_HEADER, out);
	ctl_add_word(out, origin->prefix.data, origin->prefix.size);
	(void)fprintf(out, " at revision %" PRIu64 " of cluster %016" PRIx64 "%s\n", origin->revision, origin->cluster, suffix);
}

void key_file_write_header(FILE *out, const struct export_origin *origin)
{
	write_origin(out, origin, origin->reverts ? " " REVERT_WORD : "");
}

void key_file_write_end(FILE *out, const struct export_origin *origin)
{
	write_origin(out, origin, " " CLOSING_WORD);
}

void key_file_write_line(FILE *out, const struct file_key *key)
{
	(void)fputs("put", out);
	if (key->deadline != KV_DEADLINE_NONE)
		(void)fprintf(out, key->deadline == KV_DEADLINE_AT ? " -t @%" PRIu64 : " -t %" PRIu64 "ms", key->time);
	if (key->flags != 0)
		(void)fprintf(out, " -f %" PRIu64, key->flags);
	if (key->is_lock)
		(void)fputs(" -i 0", out);
	ctl_add_word(out, key->key.data, key->key.size);
	ctl_add_word(out, key->value.data, key->value.size);
	(void)fputc('\n', out);
}

/* The line protocol separates words only by spaces, but people also align columns with tabs. */
static void replace_tabs_outside_quotes(uint8_t *text, size_t len)
{
	bool quoted = false;
	if (memchr(text, '\t', len) == NULL)
		return;
	for (size_t k = 0; k < len; k++) {
		if (quoted && text[k] == '\\')
			k++;
		else if (text[k] == '"')
			quoted = !quoted;
		else if (!quoted && text[k] == '\t')
			text[k] = ' ';
	}
}

static bool is_command(const struct bytes *word, const char *name)
{
	return word->size == strlen(name) && strncasecmp((const char *)word->data, name, word->size) == 0;
}

/* Reads two words into key->key and key->value, and skips the spaces after them. Returns what is wrong, or NULL. */
static const char *read_pair(uint8_t *text, size_t len, size_t *at, struct file_key *key)
{
	int r = line_next_word(text, len, at, &key->key);
	if (r == LINE_OK)
		r = line_next_word(text, len, at, &key->value);
	if (r != LINE_OK)
		return line_result_text(r);
	if (key->value.data == NULL)
		return "the key or the value is missing; write put [-t TTL] [-f FLAGS] KEY VALUE, and \"\" for an empty value";
	while (*at < len && text[*at] == ' ')
		(*at)++;
	return NULL;
}

/* Parses the words after `put` or `hold -m detach`. The last pair of words is never an option, because a key can be named -t. Returns what
 * is wrong, or NULL.
 */
static const char *parse_put(uint8_t *text, size_t len, size_t at, bool is_lock, struct file_key *key)
{
	const char *problem = NULL;
	while (problem == NULL && (problem = read_pair(text, len, &at, key)) == NULL && at < len) {
		if (line_word_is(&key->key, "-t") && key->deadline == KV_DEADLINE_NONE) {
			problem = line_read_ttl(&key->value, &key->deadline, &key->time);
		} else if (line_word_is(&key->key, "-f") && !key->has_flags) {
			key->has_flags = line_read_u64(&key->value, &key->flags);
			problem = key->has_flags ? NULL : "the flags after -f must be a whole number from 0 to 18446744073709551615";
		} else if (line_word_is(&key->key, "-i") && line_read_u64(&key->value, &(uint64_t){0})) {
			key->is_lock = true; /* A dump has the real index, which an import resets as a put through HTTP does. */
		} else if (is_lock && line_word_is(&key->key, "-o")) {
			continue; /* An import brings no holder back. */
		} else if (text[at] == '#' && (at + 1 == len || text[at + 1] == ' ')) {
			break; /* A comment needs that space, so that a value like `issue #5` without quotes is not cut off silently. */
		} else {
			problem = "there are too many words; write a value with spaces in plain double quotes, and a comment after \"# \"";
		}
	}
	return problem;
}

/* Skips the words of `phrase` if the text continues with them, in any case and with any spacing. */
static bool skip_phrase(const uint8_t *text, size_t *at, const char *phrase)
{
	const char *next = (const char *)text + *at;
	for (size_t len; *phrase != '\0'; phrase += len + (phrase[len] == ' '), next += len) {
		len = strcspn(phrase, " ");
		next += strspn(next, " \t");
		if (strncasecmp(next, phrase, len) != 0)
			return false;
	}
	*at = (size_t)(next - (const char *)text);
	return true;
}

/* Concatenated files have several byte-order marks. */
static size_t skip_indentation(const uint8_t *text, size_t len)
{
	size_t at = utf8_mark_size(text, len);
	return at + strspn((const char *)text + at, " \t");
}

static size_t line_length(const struct key_file *file, size_t start)
{
	const uint8_t *end = memchr(file->text + start, '\n', file->size - start);
	return (end != NULL ? (size_t)(end - file->text) : file->size) - start;
}

enum marker { MARKER_NONE, MARKER_OLD_HEADER, MARKER_HEADER, MARKER_CLOSING, MARKERS };

/* Recognises a header or a closing line, and reads its revision and cluster. It works on a copy, because words are decoded in place. */
static enum marker read_marker(const uint8_t *line, size_t len, struct export_origin *ret_origin)
{
	uint8_t text[2 * LINE_QUOTED_SIZE_MAX(KV_KEY_SIZE_MAX)];
	struct bytes word = {0};
	size_t at = skip_indentation(line, len);
	char *end;
	if (len >= sizeof text || !skip_phrase(line, &at, KEY_FILE_HEADER))
		return MARKER_NONE;
	memcpy(text, line, len);
	text[len] = '\0';
	replace_tabs_outside_quotes(text, len);
	if (line_next_word(text, len, &at, &word) != LINE_OK || !skip_phrase(text, &at, "at revision") ||
	    line_next_word(text, len, &at, &word) != LINE_OK || !line_read_u64(&word, &ret_origin->revision))
		return MARKER_NONE;
	if (!skip_phrase(text, &at, "of cluster"))
		return MARKER_OLD_HEADER;
	ret_origin->cluster = strtoull((const char *)text + at, &end, 16);
	at = (size_t)((uint8_t *)end - text);
	ret_origin->reverts = skip_phrase(text, &at, REVERT_WORD);
	return skip_phrase(text, &at, CLOSING_WORD) ? MARKER_CLOSING : MARKER_HEADER;
}

/* Returns true if the line has only the words that an export prints at once, perhaps followed by the header of another export. */
static bool is_killed_export(const uint8_t *line, size_t len)
{
	const size_t size = strlen(KEY_FILE_HEADER);
	return len >= size && memcmp(line, KEY_FILE_HEADER, size) == 0 && (len == size || line[size] == '#');
}

/* This check comes first, because a line that was cut would otherwise be reported as a syntax error. */
static int check_complete(const struct key_file *file)
{
	size_t counts[MARKERS] = {0}, last = 0, len = 0;
	bool has_killed_export = false;
	for (size_t start = 0; start < file->size; start += len + 1) {
		last = start;
		len = line_length(file, start);
		has_killed_export |= is_killed_export(file->text + start, len);
		counts[read_marker(file->text + start, len, &(struct export_origin){0})]++;
	}
	bool ends_in_header = len == file->size && memcmp(file->text, KEY_FILE_HEADER, min_u64(len, strlen(KEY_FILE_HEADER))) == 0;
	if (ends_in_header || has_killed_export || counts[MARKER_HEADER] > counts[MARKER_CLOSING])
		return key_file_reject(
			file, NULL,
			"the export is truncated: its closing line, which ends with " CLOSING_WORD
			", is missing. Export or copy it again. If you shortened it on purpose, end it with a copy of its first "
			"line, and append " CLOSING_WORD " to that copy");
	/* Version 0.6 began each further line with "put", so any other last line is the user's. */
	if (counts[MARKER_OLD_HEADER] > 0 && last + len == file->size && file->text[last] == 'p')
		return key_file_reject(file, NULL,
				       "the export seems truncated, because its last line has no line break. If it is complete, add one");
	return CTL_OK;
}

/* Decodes the prefix of a header or a closing line in place. */
static struct bytes read_prefix(uint8_t *text, size_t len)
{
	struct bytes prefix = {0};
	size_t at = skip_indentation(text, len);
	replace_tabs_outside_quotes(text, len);
	return skip_phrase(text, &at, KEY_FILE_HEADER) && line_next_word(text, len, &at, &prefix) == LINE_OK ? prefix : (struct bytes){0};
}

/* Concatenated exports count as being as old as the oldest one, and revert only if each of them is meant to. */
static void parse_comment(struct text_parser *parser, uint8_t *text, size_t len)
{
	struct key_file *file = parser->file;
	struct export_origin origin = {0};
	enum marker marker = read_marker(text, len, &origin);
	if (marker == MARKER_NONE)
		return;
	origin.prefix = read_prefix(text, len);
	parser->lists_flags = marker != MARKER_OLD_HEADER;
	if (!file->is_export || origin.revision < file->origin.revision)
		file->origin = origin;
	parser->has_revert_header |= origin.reverts && marker != MARKER_CLOSING;
	parser->has_plain_header |= !origin.reverts && marker != MARKER_CLOSING;
	file->origin.reverts = parser->has_revert_header && !parser->has_plain_header;
	file->is_export = true;
}

static int parse_line(struct text_parser *parser, uint8_t *text, size_t len, uint32_t number)
{
	struct key_file *file = parser->file;
	struct file_key key = {.line = number};
	struct bytes command;
	size_t at = skip_indentation(text, len);
	if (at == len || text[at] == '#') {
		parse_comment(parser, text, len);
		return CTL_OK;
	}
	replace_tabs_outside_quotes(text, len);
	/* An export escapes all bytes that are not UTF-8, so such bytes show that an editor has saved the file in another encoding. */
	if (!utf8_is_valid(text, len))
		return key_file_reject(file, &key,
				       "the line is not valid UTF-8. Save the file as UTF-8, or write bytes in quotes as \\xHH");
	bool has_equals_sign = memchr(text, '=', len) != NULL;
	int r = line_next_word(text, len, &at, &command);
	if (r != LINE_OK && !has_equals_sign)
		return key_file_reject(file, &key, "%s", line_result_text(r));
	if (r != LINE_OK)
		command = bytes_of("");
	bool is_lock = is_command(&command, "hold");
	if (is_lock && !skip_phrase(text, &at, "-m detach")) {
		parser->n_locks++;
		return CTL_OK;
	}
	if (is_command(&command, "delete"))
		return key_file_reject(file, &key, "a file only lists keys. Remove this line, and use 'raftctl delete KEY'");
	if (!is_lock && !is_command(&command, "put"))
		return key_file_reject(file, &key, "a line must be put [-t TTL] [-f FLAGS] KEY VALUE, or a comment that begins with #. %s",
				       has_equals_sign
					       ? "For a .env file, import with --format env --prefix PREFIX"
					       : "JSON must have nothing before its first bracket, except comments with --format json");
	const char *problem = parse_put(text, len, at, is_lock, &key);
	key.has_flags |= parser->lists_flags;
	return problem != NULL ? key_file_reject(file, &key, "%s", problem) : key_file_add(file, &key);
}

int key_file_parse_text(struct key_file *file)
{
	struct text_parser parser = {.file = file};
	CTL_TRY(check_complete(file));
	uint32_t number = 1;
	file->has_ttls = true;
	for (size_t start = 0, len; start < file->size; start += len + 1) {
		len = line_length(file, start);
		CTL_TRY(parse_line(&parser, file->text + start, len, number++));
	}
	if (parser.n_locks > 0)
		ctl_note("skipping locks (hold lines), which belong to their clients: %zu", parser.n_locks);
	return CTL_OK;
}
