/* The keys of a listing, ordered by their names. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_KEY_SET_H
#define RAFT_KV_BRIDGE_HTTP_STORE_KEY_SET_H

#include "bridge/link/link.h"

struct listed_key {
	struct bytes name; /* This is the key, or its beginning if the key stands for a whole subfolder. */
	uint64_t revision, flags, lock_index;
	uint32_t value_size;
	uint16_t key_size;
	uint8_t holder_size;
	bool is_deleted; /* The key stood for a subfolder, which may or may not have other keys. */
	bool is_removed; /* The key is no longer in the set, but keeps its place in the array. */
	uint8_t bytes[]; /* The key is followed by the value and the holder. */
};

/* The pages of a scan arrive in order, so their keys are appended to an array. Only keys that changes add go into a search tree. */
struct key_set {
	struct listed_key **scanned;
	unsigned n_scanned, capacity;
	void *others;
	unsigned n_keys;
	size_t size; /* This is the memory that the keys take. */
};

struct listed_key *key_set_find(const struct key_set *set, struct bytes name);
/* Copies the key of a line, and names it by its first `name_size` bytes. It replaces a key with the same name. */
void key_set_put(struct key_set *set, const struct reply_line *line, size_t name_size, bool with_value);
void key_set_remove(struct key_set *set, struct listed_key *key);
void key_set_visit(const struct key_set *set, void (*visit)(void *arg, const struct listed_key *key), void *arg);
void key_set_clear(struct key_set *set);

static inline struct bytes listed_value(const struct listed_key *key)
{
	return (struct bytes){key->bytes + key->key_size, key->value_size};
}

static inline struct bytes listed_holder(const struct listed_key *key)
{
	return (struct bytes){key->bytes + key->key_size + key->value_size, key->holder_size};
}

#endif
