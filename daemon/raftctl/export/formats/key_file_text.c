/*
 * The text format of export and import: one `put [-t TTL] [-f FLAGS] KEY VALUE` per line, quoted as in the line protocol, and comments
 * after #. `raftctl dump` writes the same lines, and `hold` lines for locks, which an import skips unless the key outlives its holder.
 *
 * The header of an export announces a closing line, so that a truncated file is noticed. Version 0.6 ended the header after the revision,
 * and wrote neither flags nor a closing line.
 */
#include "common/base/minmax.h"
#include "daemon/raftctl/export/formats/encoding.h"
#include "daemon/raftctl/raftctl.h"

#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#define HEADER "# raftctl export of"
#define CLOSING_LINE "# end of export"

struct text_parser {
	struct key_file *file;
	bool lists_flags; /* A line without -f has the flags 0. */
	size_t n_locks;
};

void key_file_write_header(FILE *out, const struct export_origin *origin)
{
	(void)fputs(HEADER, out);
	ctl_add_word(out, origin->prefix.data, origin->prefix.size);
	(void)fprintf(out, " at revision %" PRIu64 " of cluster %016" PRIx64 " (ends with a closing line)\n", origin->revision,
		      origin->cluster);
}

void key_file_write_end(FILE *out)
{
	(void)fputs(CLOSING_LINE "\n", out);
}

void key_file_write_line(FILE *out, const struct file_key *key)
{
	(void)fputs("put", out);
	if (key->deadline != KV_DEADLINE_NONE)
		(void)fprintf(out, key->deadline == KV_DEADLINE_AT ? " -t @%" PRIu64 : " -t %" PRIu64 "ms", key->time);
	if (key->flags != 0)
		(void)fprintf(out, " -f %" PRIu64, key->flags);
	ctl_add_word(out, key->key.data, key->key.size);
	ctl_add_word(out, key->value.data, key->value.size);
	(void)fputc('\n', out);
}

/* The line protocol separates words only by spaces, but people also align columns with tabs. */
static void replace_tabs_outside_quotes(uint8_t *text, size_t len)
{
	bool quoted = false;
	for (size_t k = 0; k < len; k++) {
		if (quoted && text[k] == '\\')
			k++;
		else if (text[k] == '"')
			quoted = !quoted;
		else if (!quoted && text[k] == '\t')
			text[k] = ' ';
	}
}

static bool is_command(const struct line_word *word, const char *name)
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
		} else if ((line_word_is(&key->key, "-i") && line_read_u64(&key->value, &(uint64_t){0})) ||
			   (is_lock && line_word_is(&key->key, "-o"))) {
			continue; /* A dump has the lock index and the holder, which an import resets as every plain put does. */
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

/* Returns true if a closing line follows before the next header does. */
static bool is_closed(const struct key_file *file, const uint8_t *from)
{
	for (; (from = memchr(from, '\n', (size_t)(file->text + file->size - from))) != NULL; from++) {
		if (skip_phrase(from, &(size_t){1}, CLOSING_LINE))
			return true;
		if (skip_phrase(from, &(size_t){1}, HEADER))
			return false;
	}
	return false;
}

static int reject_truncated(const struct key_file *file)
{
	return key_file_reject(file, NULL,
			       "the export is truncated: its closing line \"" CLOSING_LINE
			       "\" is missing. Export or copy it again. If you shortened it on purpose, add that line");
}

/* Concatenated exports count as being as old as the oldest one. */
static int parse_comment(struct text_parser *parser, uint8_t *text, size_t len, size_t at)
{
	struct key_file *file = parser->file;
	struct export_origin origin = {0};
	struct line_word revision = {0};
	if (len == file->size && memcmp(text, HEADER, min_u64(len, strlen(HEADER))) == 0)
		return reject_truncated(file);
	if (!skip_phrase(text, &at, HEADER) || line_next_word(text, len, &at, &origin.prefix) != LINE_OK ||
	    !skip_phrase(text, &at, "at revision") || line_next_word(text, len, &at, &revision) != LINE_OK ||
	    !line_read_u64(&revision, &origin.revision))
		return CTL_OK;
	parser->lists_flags = skip_phrase(text, &at, "of cluster");
	if (parser->lists_flags && !is_closed(file, text + len))
		return reject_truncated(file);
	if (!parser->lists_flags && file->text[file->size - 1] != '\n')
		return key_file_reject(file, NULL,
				       "the export seems truncated, because its last line has no line break. If it is complete, add one");
	if (parser->lists_flags)
		origin.cluster = strtoull((const char *)text + at, NULL, 16);
	if (!file->is_export || origin.revision < file->origin.revision)
		file->origin = origin;
	file->is_export = true;
	return CTL_OK;
}

static int parse_line(struct text_parser *parser, uint8_t *text, size_t len, uint32_t number)
{
	struct key_file *file = parser->file;
	struct file_key key = {.line = number};
	struct line_word command;
	size_t at = len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; /* Concatenated files have several byte-order marks. */
	replace_tabs_outside_quotes(text, len);
	while (at < len && text[at] == ' ')
		at++;
	if (at == len)
		return CTL_OK;
	if (text[at] == '#')
		return parse_comment(parser, text, len, at);
	/* An export escapes all bytes that are not UTF-8, so such bytes show that an editor has saved the file in another encoding. */
	if (!encoding_is_utf8(text, len))
		return key_file_reject(file, &key,
				       "the line is not valid UTF-8. Save the file as UTF-8, or write bytes in quotes as \\xHH");
	bool has_equals_sign = memchr(text, '=', len) != NULL;
	int r = line_next_word(text, len, &at, &command);
	if (r != LINE_OK && !has_equals_sign)
		return key_file_reject(file, &key, "%s", line_result_text(r));
	if (r != LINE_OK)
		command = word_of_text("");
	bool is_lock = is_command(&command, "hold");
	if (is_lock && !skip_phrase(text, &at, "-m detach")) {
		parser->n_locks++;
		return CTL_OK;
	}
	if (is_command(&command, "delete"))
		return key_file_reject(file, &key, "a file only lists keys. To delete a key, remove its line and add --delete PREFIX");
	if (!is_lock && !is_command(&command, "put"))
		return key_file_reject(file, &key, "a line must be put [-t TTL] [-f FLAGS] KEY VALUE, or a comment that begins with #. %s",
				       has_equals_sign ? "For a .env file, import with --format env --prefix PREFIX"
						       : "JSON must have nothing before its first bracket");
	const char *problem = parse_put(text, len, at, is_lock, &key);
	key.has_flags |= parser->lists_flags;
	return problem != NULL ? key_file_reject(file, &key, "%s", problem) : key_file_add(file, &key);
}

int key_file_parse_text(struct key_file *file)
{
	struct text_parser parser = {.file = file};
	int code = CTL_OK;
	uint32_t number = 1;
	file->has_ttls = true;
	for (size_t start = 0, len; code == CTL_OK && start < file->size; start += len + 1) {
		uint8_t *text = file->text + start, *end = memchr(text, '\n', file->size - start);
		len = end != NULL ? (size_t)(end - text) : file->size - start;
		code = parse_line(&parser, text, len, number++);
	}
	if (code == CTL_OK && parser.n_locks > 0)
		ctl_note("skipping locks (hold lines), which belong to their clients: %zu", parser.n_locks);
	return code;
}
