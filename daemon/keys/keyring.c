/* The file authorized_keys. See keys.h; README.md has the grammar. */
#include "daemon/keys/keys_internal.h"

#include "daemon/base/assert.h"
#include "daemon/config/config.h"
#include "daemon/config/mistake.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define LINE_MAX_BYTES 1000u

/* Open addressing: a place holds the number of a line plus 1, or 0. At most half of the places are taken. */
struct keyring {
	struct key_line *lines;
	size_t n_lines;
	uint32_t *places;
	size_t n_places; /* a power of two */
	unsigned n_cluster_keys;
};

struct reading {
	struct config_mistakes mistakes;
	struct keyring *ring;
	size_t lines_max;
	unsigned line;
};

static const char *const role_names[] = {
	[KEY_CLUSTER] = "cluster",
	[KEY_MEMBER] = "member",
	[KEY_CLIENT] = "client",
	[KEY_OPERATOR] = "operator",
};
#define N_ROLES (sizeof(role_names) / sizeof(role_names[0]))

const char *key_role_name(enum key_role role)
{
	raft_assert((size_t)role < N_ROLES);
	return role_names[role];
}

/* Look-up -------------------------------------------------------------------------------------------------- */

/* Where the search for a key begins. The bytes of a key are spread evenly already. */
static size_t first_place(const struct keyring *ring, const struct key *key)
{
	uint64_t bytes;

	memcpy(&bytes, key->bytes, sizeof(bytes));
	return (size_t)(bytes * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (ring->n_places - 1);
}

/* The place that has this key, or the free one where it belongs. */
static size_t find_place(const struct keyring *ring, const struct key *key)
{
	size_t place = first_place(ring, key);

	while (ring->places[place] != 0 && !key_equal(&ring->lines[ring->places[place] - 1].key, key))
		place = (place + 1) & (ring->n_places - 1);
	return place;
}

const struct key_line *keyring_find(const struct keyring *ring, const struct key *key)
{
	raft_assert(ring != NULL && key != NULL);
	uint32_t number = ring->places[find_place(ring, key)];
	return number != 0 ? &ring->lines[number - 1] : NULL;
}

size_t keyring_size(const struct keyring *ring)
{
	return ring->n_lines;
}

const struct key_line *keyring_at(const struct keyring *ring, size_t k)
{
	raft_assert(k < ring->n_lines);
	return &ring->lines[k];
}

unsigned keyring_cluster_keys(const struct keyring *ring, struct key ret[KEYRING_CLUSTER_KEYS_MAX])
{
	unsigned n = 0;

	for (size_t k = 0; k < ring->n_lines && n < ring->n_cluster_keys; k++)
		if (ring->lines[k].role == KEY_CLUSTER)
			ret[n++] = ring->lines[k].key;
	raft_assert(n == ring->n_cluster_keys && n >= 1);
	return n;
}

struct keyring *keyring_free(struct keyring *ring)
{
	if (ring != NULL) {
		free(ring->lines);
		free(ring->places);
		free(ring);
	}
	return NULL;
}

/* Reading -------------------------------------------------------------------------------------------------- */

static void mistake(struct reading *reading, const char *what, struct key_span word)
{
	char text[CONFIG_QUOTED_MAX], quoted[CONFIG_QUOTED_MAX];
	size_t len = word.len < sizeof(text) - 1 ? word.len : sizeof(text) - 1;

	memcpy(text, word.at, len);
	text[len] = '\0';
	config_mistake(&reading->mistakes, reading->line, NULL, NULL, "'%s': %s", config_quote(text, quoted), what);
}

static bool read_role(struct reading *reading, struct key_span word, enum key_role *ret)
{
	for (size_t k = 0; k < N_ROLES; k++) {
		if (strlen(role_names[k]) != word.len || strncasecmp(role_names[k], word.at, word.len) != 0)
			continue;
		*ret = (enum key_role)k;
		return true;
	}
	mistake(reading, "a line begins with cluster, member, client or operator", word);
	return false;
}

static bool read_id(struct reading *reading, struct key_span word, uint64_t *ret)
{
	char text[24] = "";

	if (word.len < sizeof(text))
		memcpy(text, word.at, word.len);
	if (config_parse_u64(text, 1, INT64_MAX, ret))
		return true;
	mistake(reading, "the member's id is missing; wanted is: member 1 KEY", word);
	return false;
}

static bool read_key(struct reading *reading, struct key_span word, struct key *ret)
{
	static const struct key zero;
	const char *why = key_decode(word.at, word.len, ret);

	if (word.len == 0)
		why = "the key is missing; wanted is: ROLE KEY COMMENT";
	else if (why == NULL && key_equal(ret, &zero))
		why = "this stands for a key and is none; raftctl key new makes one";
	if (why == NULL)
		return true;
	mistake(reading, why, word);
	return false;
}

/* What follows the key, without the blanks around it and a '#' before it. */
static void read_comment(struct key_span rest, char ret[KEY_COMMENT_MAX + 1])
{
	struct key_span at = rest;
	struct key_span word = key_next_word(&at);
	size_t len = 0;

	if (word.len > 0 && word.at[0] == '#') {
		rest = (struct key_span){word.at + 1, rest.len - (size_t)(word.at + 1 - rest.at)};
		at = rest;
		word = key_next_word(&at);
	}
	for (; word.len > 0; word = key_next_word(&at)) {
		if (len > 0 && len < KEY_COMMENT_MAX)
			ret[len++] = ' ';
		for (size_t k = 0; k < word.len && len < KEY_COMMENT_MAX; k++) {
			unsigned char c = (unsigned char)word.at[k];
			ret[len++] = (char)(c < 0x20 || c == 0x7f ? '?' : c);
		}
	}
	ret[len] = '\0';
}

static void keep_line(struct reading *reading, const struct key_line *line)
{
	struct keyring *ring = reading->ring;
	size_t place = find_place(ring, &line->key);

	if (ring->places[place] != 0) {
		config_mistake(&reading->mistakes, line->line, NULL, NULL,
			       "line %u has the same key; a key stands in one line",
			       ring->lines[ring->places[place] - 1].line);
		return;
	}
	if (line->role == KEY_CLUSTER && ring->n_cluster_keys == KEYRING_CLUSTER_KEYS_MAX) {
		config_mistake(&reading->mistakes, line->line, NULL, NULL,
			       "there are %u cluster keys already: the old one and the new one",
			       KEYRING_CLUSTER_KEYS_MAX);
		return;
	}
	raft_assert(ring->n_lines < reading->lines_max);
	ring->n_cluster_keys += line->role == KEY_CLUSTER;
	ring->lines[ring->n_lines++] = *line;
	ring->places[place] = (uint32_t)ring->n_lines;
}

static void read_line(struct reading *reading, struct key_span text)
{
	struct key_line line = {.line = reading->line};

	if (text.len > LINE_MAX_BYTES) {
		config_mistake(&reading->mistakes, reading->line, NULL, NULL,
			       "the line has %zu bytes, at most %u are allowed", text.len, LINE_MAX_BYTES);
		return;
	}
	struct key_span word = key_next_word(&text);
	if (word.len == 0 || word.at[0] == '#')
		return;
	if (!read_role(reading, word, &line.role))
		return;
	if (line.role == KEY_MEMBER && !read_id(reading, key_next_word(&text), &line.member))
		return;
	if (!read_key(reading, key_next_word(&text), &line.key))
		return;
	read_comment(text, line.comment);
	keep_line(reading, &line);
}

/* Room for the keys of a file of this size. The shortest line has a role, a blank, a key without '=' and an end. */
static struct keyring *new_ring(struct reading *reading, size_t size)
{
	struct keyring *ring = calloc(1, sizeof(*ring));

	if (ring == NULL)
		return NULL;
	reading->lines_max = size / (sizeof("client") + KEY_TEXT_SIZE - 2) + 1;
	ring->n_places = 16;
	while (ring->n_places < 2 * reading->lines_max)
		ring->n_places *= 2;
	ring->lines = calloc(reading->lines_max, sizeof(*ring->lines));
	ring->places = calloc(ring->n_places, sizeof(*ring->places));
	return ring->lines != NULL && ring->places != NULL ? ring : keyring_free(ring);
}

static void read_text(struct reading *reading, struct key_span text)
{
	struct key_span line;

	raft_assert(text.at != NULL);
	/* Saved in UTF-16 no line can be read: one mistake, not one a line. */
	if (text.len >= 2 && (memcmp(text.at, "\xff\xfe", 2) == 0 || memcmp(text.at, "\xfe\xff", 2) == 0 ||
			      (text.at[0] == '\0') != (text.at[1] == '\0'))) {
		config_mistake(&reading->mistakes, 0, NULL, NULL, "the file is in UTF-16: save it as UTF-8");
		return;
	}
	reading->ring = new_ring(reading, text.len);
	if (reading->ring == NULL) {
		config_mistake(&reading->mistakes, 0, NULL, NULL, "not enough memory to read it");
		return;
	}
	text = key_skip_mark(text);
	while (key_next_line(&text, &line)) {
		reading->line++;
		read_line(reading, line);
	}
	if (reading->mistakes.count == 0 && reading->ring->n_cluster_keys == 0)
		config_mistake(&reading->mistakes, 0, NULL, NULL,
			       "the cluster's public key is missing; wanted is a line: cluster KEY");
}

int keyring_read(const char *path, struct keyring **ret, void (*report)(void *arg, const char *line), void *arg)
{
	struct reading reading = {.mistakes = {.path = path, .report = report, .arg = arg}};
	char *bytes = NULL;

	raft_assert(path != NULL && ret != NULL && report != NULL);
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	ssize_t len = fd < 0 ? -errno : key_read_file(fd, KEYRING_FILE_SIZE_MAX, &bytes);
	if (fd >= 0)
		(void)close(fd); /* nothing was written */
	if (len < 0)
		config_mistake(&reading.mistakes, 0, NULL, NULL, "cannot read it: %s", key_explain((int)len));
	else
		read_text(&reading, (struct key_span){bytes, (size_t)len});
	free(bytes);
	if (reading.mistakes.count == 0)
		*ret = reading.ring;
	else
		(void)keyring_free(reading.ring); /* always NULL */
	return reading.mistakes.count;
}

int keyring_parse(const char *name, const char *text, struct keyring **ret, void (*report)(void *arg, const char *line),
		  void *arg)
{
	struct reading reading = {.mistakes = {.path = name, .report = report, .arg = arg}};

	read_text(&reading, (struct key_span){text, strlen(text)});
	if (reading.mistakes.count == 0)
		*ret = reading.ring;
	else
		(void)keyring_free(reading.ring); /* always NULL */
	return reading.mistakes.count;
}
