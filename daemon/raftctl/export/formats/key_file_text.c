/*
 * The text format of export and import: one `put [-t TTL] KEY VALUE` per line, quoted as in the line protocol, and comments after #.
 * `raftctl dump` writes the same lines, and `hold` lines for locks, which an import skips.
 */
#include "daemon/raftctl/export/formats/key_file.h"

#include "daemon/raftctl/raftctl.h"

#include <inttypes.h>
#include <strings.h>

void key_file_write_line(FILE *out, const struct file_key *key)
{
	(void)fputs("put", out);
	if (key->deadline != KV_DEADLINE_NONE)
		(void)fprintf(out, key->deadline == KV_DEADLINE_AT ? " -t @%" PRIu64 : " -t %" PRIu64 "ms", key->time);
	ctl_add_word(out, key->key.data, key->key.size);
	ctl_add_word(out, key->value.data, key->value.size);
	(void)fputc('\n', out);
}

/* An export escapes all bytes that are not UTF-8, so such bytes show that an editor has saved the file in another encoding. */
static bool is_utf8(const uint8_t *text, size_t len)
{
	for (size_t at = 0, size; at < len; at += size)
		if ((size = text[at] < 0x80 ? 1 : line_utf8_length(text + at, len - at)) == 0)
			return false;
	return true;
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

/* Parses the words after `put`. Returns what is wrong, or NULL. */
static const char *parse_put(uint8_t *text, size_t len, size_t at, struct file_key *key)
{
	struct line_word words[4];
	unsigned n = 0, wanted = 2;
	for (; n < wanted; n++) {
		int r = line_next_word(text, len, &at, &words[n]);
		if (r != LINE_OK)
			return line_result_text(r);
		if (words[n].data == NULL)
			return "the key or the value is missing; write put [-t TTL] KEY VALUE, and \"\" for an empty value";
		while (at < len && text[at] == ' ')
			at++;
		if (n == 1 && at < len && line_word_is(&words[0], "-t"))
			wanted = 4;
	}
	/* A comment needs a space after its #, so that a value like `issue #5` without quotes is not cut off silently. */
	if (at < len && (text[at] != '#' || (at + 1 < len && text[at + 1] != ' ')))
		return "there are too many words; write a value with spaces in plain double quotes, and a comment after \"# \"";
	key->key = words[n - 2];
	key->value = words[n - 1];
	return n == 4 ? line_read_ttl(&words[1], &key->deadline, &key->time) : NULL;
}

static int parse_line(struct key_file *file, uint8_t *text, size_t len, uint32_t number, size_t *n_locks)
{
	struct file_key key = {.line = number};
	struct line_word command;
	size_t at = len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; /* Concatenated files have several byte-order marks. */
	replace_tabs_outside_quotes(text, len);
	while (at < len && text[at] == ' ')
		at++;
	if (at == len || text[at] == '#')
		return CTL_OK;
	if (!is_utf8(text, len))
		return key_file_reject(file, &key,
				       "the line is not valid UTF-8. Save the file as UTF-8, or write bytes in quotes as \\xHH");
	int r = line_next_word(text, len, &at, &command);
	if (r != LINE_OK)
		return key_file_reject(file, &key, "%s", line_result_text(r));
	if (is_command(&command, "hold")) {
		(*n_locks)++;
		return CTL_OK;
	}
	if (is_command(&command, "delete"))
		return key_file_reject(file, &key, "a file only lists keys. To delete a key, remove its line and add --delete PREFIX");
	if (!is_command(&command, "put"))
		return key_file_reject(file, &key,
				       "a line must be put [-t TTL] KEY VALUE, or a comment that begins with #; JSON must have nothing "
				       "before its first bracket");
	const char *problem = parse_put(text, len, at, &key);
	return problem != NULL ? key_file_reject(file, &key, "%s", problem) : key_file_add(file, &key);
}

int key_file_parse_text(struct key_file *file)
{
	uint8_t *text = file->text;
	size_t n_locks = 0;
	int code = CTL_OK;
	uint32_t number = 1;
	for (size_t start = 0; code == CTL_OK && start < file->size; number++) {
		size_t end = start;
		while (end < file->size && text[end] != '\n' && text[end] != '\r')
			end++;
		size_t next = end + (end + 1 < file->size && text[end] == '\r' && text[end + 1] == '\n' ? 2 : 1);
		code = parse_line(file, text + start, end - start, number, &n_locks);
		start = next;
	}
	if (code == CTL_OK && n_locks > 0)
		ctl_note("skipping locks (hold lines), which belong to their clients: %zu", n_locks);
	return code;
}
