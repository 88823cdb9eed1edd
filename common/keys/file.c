/* Parses the file authorized_keys. README.md has the grammar. */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"
#include "common/base/utf8.h"
#include "common/config/config.h"
#include "common/config/mistake.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINE_MAX_BYTES 1000u

struct key_file_reading {
	struct config_mistakes mistakes;
	struct keyring *ring;
	unsigned line;
	struct key_line noted; /* host and time from the last "#:added" line, which describes the key in the next line */
	/* The start of a key, as quoted in the last "#:added" line. It does not match the key in the next line if a user has deleted the
	 * line that "#:added" described. */
	struct bytes noted_prefix;
};

static void mistake(struct key_file_reading *reading, const char *what, struct bytes word)
{
	char text[CONFIG_QUOTED_MAX], quoted[CONFIG_QUOTED_MAX];
	size_t len = word.size < sizeof(text) - 1 ? word.size : sizeof(text) - 1;

	memcpy(text, word.data, len);
	text[len] = '\0';
	config_mistake(&reading->mistakes, reading->line, NULL, NULL, "'%s': %s", config_quote(text, quoted), what);
}

static bool read_role(struct key_file_reading *reading, struct bytes word, enum key_role *ret)
{
	for (size_t k = 0; k < KEY_ROLES; k++) {
		const char *name = key_role_name((enum key_role)k);
		if (strlen(name) != word.size || strncasecmp(name, (const char *)word.data, word.size) != 0)
			continue;
		*ret = (enum key_role)k;
		return true;
	}
	mistake(reading, "a line must begin with cluster, member, client or operator", word);
	return false;
}

static bool parse_number(struct bytes word, uint64_t min, uint64_t max, uint64_t *ret)
{
	char digits[24] = "";

	if (word.size < sizeof(digits))
		memcpy(digits, word.data, word.size);
	return config_parse_u64(digits, min, max, ret);
}

static bool read_id(struct key_file_reading *reading, struct bytes word, uint64_t *ret)
{
	if (parse_number(word, 1, INT64_MAX, ret))
		return true;
	mistake(reading, "the member's id is missing; expected: member 1 KEY", word);
	return false;
}

static bool read_key(struct key_file_reading *reading, struct bytes word, struct key *ret)
{
	static const struct key zero;
	const char *why = key_decode((const char *)word.data, word.size, ret);

	if (word.size == 0)
		why = "the key is missing; expected: ROLE KEY COMMENT";
	else if (why == NULL && key_equal(ret, &zero))
		why = "this is a placeholder, not a key";
	if (why == NULL)
		return true;
	mistake(reading, why, word);
	return false;
}

/* Copies the text after the key, without surrounding blanks and without a leading '#'. */
static void read_comment(struct bytes rest, char ret[KEY_COMMENT_MAX + 1])
{
	struct bytes word = key_next_word(&rest);
	size_t len = 0;

	if (word.size > 0 && word.data[0] == '#') {
		rest = (struct bytes){word.data + 1, word.size - 1 + rest.size};
		word = key_next_word(&rest);
	}
	for (; word.size > 0; word = key_next_word(&rest)) {
		if (len > 0 && len < KEY_COMMENT_MAX)
			ret[len++] = ' ';
		for (size_t k = 0; k < word.size && len < KEY_COMMENT_MAX; k++) {
			unsigned char c = word.data[k];
			ret[len++] = (char)(c < 0x20 || c == 0x7f ? '?' : c);
		}
	}
	ret[len] = '\0';
}

static void keep_line(struct key_file_reading *reading, const struct key_line *line)
{
	int r = keyring_add(reading->ring, line);

	if (r == -EEXIST)
		config_mistake(&reading->mistakes, line->line, NULL, NULL, "line %u has the same key; each key may appear only once",
			       keyring_find(reading->ring, &line->key)->line);
	else if (r == -E2BIG)
		config_mistake(&reading->mistakes, line->line, NULL, NULL, "there are %u cluster keys already: the old one and the new one",
			       KEYRING_CLUSTER_KEYS_MAX);
	else if (r != 0)
		config_mistake(&reading->mistakes, line->line, NULL, NULL, "not enough memory to read it");
}

/* Parses the "#:copy" and "#:added" comments that raftctl writes into authorized_keys. Older releases skip these comments. A malformed
 * one is treated as an ordinary comment. */
static void read_note(struct key_file_reading *reading, struct bytes first, struct bytes rest)
{
	struct key_stamp stamp;

	if (bytes_equal(first, bytes_of("#:copy")) && parse_number(key_next_word(&rest), 0, UINT64_MAX, &stamp.identity) &&
	    parse_number(key_next_word(&rest), 0, UINT64_MAX, &stamp.version))
		keyring_set_stamp(reading->ring, stamp);
	if (!bytes_equal(first, bytes_of("#:added")))
		return;
	reading->noted_prefix = key_next_word(&rest);
	if (reading->noted_prefix.size == KEY_PREFIX_LEN && parse_number(key_next_word(&rest), 0, UINT64_MAX, &reading->noted.added_s)) {
		reading->noted.line = reading->line;
		read_comment(rest, reading->noted.host);
	}
}

static void add_note(const struct key_file_reading *reading, struct key_line *line)
{
	char text[KEY_TEXT_SIZE];

	if (reading->noted.line == 0 || reading->noted.line + 1 != line->line ||
	    memcmp(key_format(&line->key, text), reading->noted_prefix.data, KEY_PREFIX_LEN) != 0)
		return;
	line->added_s = reading->noted.added_s;
	memcpy(line->host, reading->noted.host, sizeof(line->host));
}

static void read_line(struct key_file_reading *reading, struct bytes text)
{
	struct key_line line = {.line = reading->line};

	if (text.size > LINE_MAX_BYTES) {
		config_mistake(&reading->mistakes, reading->line, NULL, NULL, "the line has %zu bytes, at most %u are allowed", text.size,
			       LINE_MAX_BYTES);
		return;
	}
	struct bytes word = key_next_word(&text);
	if (word.size == 0 || word.data[0] == '#') {
		read_note(reading, word, text);
		return;
	}
	if (!read_role(reading, word, &line.role))
		return;
	if (line.role == KEY_MEMBER && !read_id(reading, key_next_word(&text), &line.member))
		return;
	if (!read_key(reading, key_next_word(&text), &line.key))
		return;
	read_comment(text, line.comment);
	add_note(reading, &line);
	keep_line(reading, &line);
}

static void read_text(struct key_file_reading *reading, struct bytes text)
{
	struct bytes line;

	raft_assert(text.data != NULL);
	reading->ring = keyring_new((struct key_stamp){0});
	if (reading->ring == NULL) {
		config_mistake(&reading->mistakes, 0, NULL, NULL, "not enough memory to read it");
		return;
	}
	while (key_next_line(&text, &line)) {
		reading->line++;
		read_line(reading, line);
	}
	if (reading->mistakes.count == 0 && keyring_count(reading->ring, KEY_CLUSTER, 0) == 0)
		config_mistake(&reading->mistakes, 0, NULL, NULL, "the cluster's public key is missing; expected a line: cluster KEY");
}

int keyring_read(const char *path, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
{
	struct key_file_reading reading = {.mistakes = {.path = path, .report = report, .arg = arg}};
	struct stat file = {0};
	char *bytes = NULL;

	raft_assert(path != NULL && ret != NULL && report != NULL);
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	ssize_t len = fd < 0 ? -errno : key_read_file(fd, KEYRING_FILE_SIZE_MAX, &bytes);
	if (fd >= 0) {
		(void)fstat(fd, &file); /* If fstat fails, the file's modification time stays unknown. */
		(void)close(fd);
	}
	if (len < 0)
		config_mistake(&reading.mistakes, 0, NULL, NULL, "cannot read it: %s", key_explain((int)len));
	else
		read_text(&reading, (struct bytes){(const uint8_t *)bytes, (size_t)len});
	free(bytes);
	if (reading.ring != NULL)
		keyring_set_file_time(reading.ring, (uint64_t)file.st_mtime);
	if (reading.mistakes.count == 0)
		*ret = reading.ring;
	else
		(void)keyring_free(reading.ring);
	return reading.mistakes.count;
}

int keyring_parse(const char *name, const char *text, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
{
	struct key_file_reading reading = {.mistakes = {.path = name, .report = report, .arg = arg}};

	read_text(&reading, bytes_of(text + utf8_mark_size(text, strlen(text))));
	if (reading.mistakes.count == 0)
		*ret = reading.ring;
	else
		(void)keyring_free(reading.ring);
	return reading.mistakes.count;
}
