/* A list of keys in memory. See keys.h. */
#include "daemon/keys/keys_internal.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define PLACES_MIN 16u

/* Open addressing: a place holds the number of a line plus 1, or 0. At most half of the places are taken. */
struct keyring {
	struct key_line *lines; /* room for n_places / 2 */
	size_t n_lines;
	uint32_t *places;
	size_t n_places; /* a power of two */
	unsigned n_cluster_keys;
	struct key_stamp stamp;
	uint64_t file_time_s;
};

static const char *const role_names[] = {
	[KEY_CLUSTER] = "cluster",
	[KEY_MEMBER] = "member",
	[KEY_CLIENT] = "client",
	[KEY_OPERATOR] = "operator",
};

const char *key_role_name(enum key_role role)
{
	raft_assert((size_t)role < KEY_ROLES);
	return role_names[role];
}

const char *key_host(const struct key_line *line)
{
	return line->host[0] != '\0' ? line->host : line->comment;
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

bool keyring_has(const struct keyring *ring, const struct key *key, enum key_role role, uint64_t member)
{
	const struct key_line *line = keyring_find(ring, key);

	return line != NULL && line->role == role && line->member == member;
}

size_t keyring_count(const struct keyring *ring, enum key_role role, uint64_t member)
{
	size_t n = 0;

	for (size_t k = 0; k < ring->n_lines; k++)
		n += ring->lines[k].role == role && ring->lines[k].member == member;
	return n;
}

struct key_stamp keyring_stamp(const struct keyring *ring)
{
	return ring->stamp;
}

uint64_t keyring_file_time_s(const struct keyring *ring)
{
	return ring->file_time_s;
}

/* Making --------------------------------------------------------------------------------------------------- */

void keyring_set_stamp(struct keyring *ring, struct key_stamp stamp)
{
	ring->stamp = stamp;
}

void keyring_set_file_time(struct keyring *ring, uint64_t time_s)
{
	ring->file_time_s = time_s;
}

/* False: no memory, and the list is as before. */
static bool grow(struct keyring *ring, size_t n_places)
{
	struct key_line *lines = realloc(ring->lines, n_places / 2 * sizeof(*lines));

	if (lines == NULL)
		return false;
	ring->lines = lines;
	uint32_t *places = calloc(n_places, sizeof(*places));
	if (places == NULL)
		return false;
	free(ring->places);
	ring->places = places;
	ring->n_places = n_places;
	for (size_t k = 0; k < ring->n_lines; k++)
		places[find_place(ring, &lines[k].key)] = (uint32_t)k + 1;
	return true;
}

struct keyring *keyring_new(struct key_stamp stamp)
{
	struct keyring *ring = calloc(1, sizeof(*ring));

	if (ring == NULL)
		return NULL;
	ring->stamp = stamp;
	return grow(ring, PLACES_MIN) ? ring : keyring_free(ring);
}

int keyring_add(struct keyring *ring, const struct key_line *line)
{
	if (keyring_find(ring, &line->key) != NULL)
		return -EEXIST;
	if (line->role == KEY_CLUSTER && ring->n_cluster_keys == KEYRING_CLUSTER_KEYS_MAX)
		return -E2BIG;
	if (ring->n_lines == ring->n_places / 2 && !grow(ring, 2 * ring->n_places))
		return -ENOMEM;
	size_t place = find_place(ring, &line->key);
	ring->n_cluster_keys += line->role == KEY_CLUSTER;
	ring->lines[ring->n_lines++] = *line;
	ring->places[place] = (uint32_t)ring->n_lines;
	return 0;
}

struct keyring *keyring_copy(const struct keyring *ring)
{
	struct keyring *copy = keyring_new(ring->stamp);

	for (size_t k = 0; copy != NULL && k < ring->n_lines; k++)
		if (keyring_add(copy, &ring->lines[k]) != 0)
			copy = keyring_free(copy);
	if (copy != NULL)
		copy->file_time_s = ring->file_time_s;
	return copy;
}
