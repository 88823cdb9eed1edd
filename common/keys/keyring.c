/* A list of keys in memory, with a hash index. */
#include "common/keys/keys_internal.h"

#include "common/base/assert.h"
#include "common/base/hash.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SLOTS_MIN 16u

/* `slots` is a hash table with open addressing, at most half full. A slot holds an index into `lines` plus 1, or 0 if empty. */
struct keyring {
	struct key_line *lines; /* has capacity for n_slots / 2 lines */
	size_t n_lines;
	uint32_t *slots;
	size_t n_slots; /* the length of `slots`; a power of two */
	unsigned n_cluster_keys;
	struct key_stamp stamp;
	uint64_t file_time_s;
};

static const char *const role_names[] = {
	[KEY_CLUSTER] = "cluster",
	[KEY_MEMBER] = "member",
	[KEY_CLIENT] = "client",
	[KEY_OPERATOR] = "operator",
	[KEY_MEMBER_INVITATION] = "member invitation",
	[KEY_CLIENT_INVITATION] = "client invitation",
};

const char *key_role_name(enum key_role role)
{
	raft_assert((size_t)role < sizeof(role_names) / sizeof(role_names[0]));
	return role_names[role];
}

const char *key_host(const struct key_line *line)
{
	return line->host[0] != '\0' ? line->host : line->comment;
}

/* Look-up -------------------------------------------------------------------------------------------------- */

/* Returns the slot where probing starts. A client can send any bytes as keys, so the hash has a seed that the client does not know. */
static size_t first_slot(const struct keyring *ring, const struct key *key)
{
	return (size_t)hash_seeded(key->bytes, sizeof(key->bytes), (uintptr_t)ring) & (ring->n_slots - 1);
}

/* Returns the slot that holds this key, or the empty slot where the key would be inserted. */
static size_t find_slot(const struct keyring *ring, const struct key *key)
{
	size_t slot = first_slot(ring, key);

	while (ring->slots[slot] != 0 && !key_equal(&ring->lines[ring->slots[slot] - 1].key, key))
		slot = (slot + 1) & (ring->n_slots - 1);
	return slot;
}

const struct key_line *keyring_find(const struct keyring *ring, const struct key *key)
{
	raft_assert(ring != NULL && key != NULL);
	uint32_t number = ring->slots[find_slot(ring, key)];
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
		free(ring->slots);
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

/* Construction --------------------------------------------------------------------------------------------- */

void keyring_set_stamp(struct keyring *ring, struct key_stamp stamp)
{
	ring->stamp = stamp;
}

void keyring_set_file_time(struct keyring *ring, uint64_t time_s)
{
	ring->file_time_s = time_s;
}

/* Returns false and leaves the contents unchanged if out of memory. */
static bool grow(struct keyring *ring, size_t n_slots)
{
	struct key_line *lines = realloc(ring->lines, n_slots / 2 * sizeof(*lines));

	if (lines == NULL)
		return false;
	ring->lines = lines;
	uint32_t *slots = calloc(n_slots, sizeof(*slots));
	if (slots == NULL)
		return false;
	free(ring->slots);
	ring->slots = slots;
	ring->n_slots = n_slots;
	for (size_t k = 0; k < ring->n_lines; k++)
		slots[find_slot(ring, &lines[k].key)] = (uint32_t)k + 1;
	return true;
}

struct keyring *keyring_new(struct key_stamp stamp)
{
	struct keyring *ring = calloc(1, sizeof(*ring));

	if (ring == NULL)
		return NULL;
	ring->stamp = stamp;
	return grow(ring, SLOTS_MIN) ? ring : keyring_free(ring);
}

int keyring_add(struct keyring *ring, const struct key_line *line)
{
	if (keyring_find(ring, &line->key) != NULL)
		return -EEXIST;
	if (line->role == KEY_CLUSTER && ring->n_cluster_keys == KEYRING_CLUSTER_KEYS_MAX)
		return -E2BIG;
	if (ring->n_lines == ring->n_slots / 2 && !grow(ring, 2 * ring->n_slots))
		return -ENOMEM;
	size_t slot = find_slot(ring, &line->key);
	raft_assert(ring->lines != NULL);
	ring->n_cluster_keys += line->role == KEY_CLUSTER;
	ring->lines[ring->n_lines++] = *line;
	ring->slots[slot] = (uint32_t)ring->n_lines;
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
