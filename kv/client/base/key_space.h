/*
 * A key space is a connection's namespace: the key prefix that it can access, and whether it may write.
 *
 * The client does not see the prefix. request_new adds it to every key of a request, and the codec strips it from the keys of replies. All
 * code between these two sees whole keys, with the prefix. The space of all keys has no prefix, and costs nothing.
 */
#ifndef RAFT_KV_KV_CLIENT_BASE_KEY_SPACE_H
#define RAFT_KV_KV_CLIENT_BASE_KEY_SPACE_H

#include "kv/client/base/call.h"
#include "common/base/assert.h"
#include "common/base/bytes.h"
#include "kv/format/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KEY_SPACE_TOO_LARGE_TEXT "the transaction is larger than 1 MiB; nothing was written. Split it into several transactions"

struct key_space {
	const uint8_t *prefix; /* The caller owns these bytes. */
	size_t prefix_size;
	/* The space of a Redis database above 0 belongs to the space of the connection, whose rights and channels it shares. */
	const struct key_space *parent;
	bool may_write;		 /* This is not set in a space with a parent. */
	const char *name;	 /* the name of the socket's section in raft.conf; "" for the main socket */
	char too_long[160];	 /* the error text for a key that becomes too long when the prefix is added */
	char generation_key[64]; /* the whole key that the request `generation` reads */
};
extern const struct key_space key_space_all;

/* `name` and `prefix` must live as long as `space`. The prefix has at most KV_KEY_SIZE_MAX - 1 bytes. */
void key_space_init(struct key_space *space, const char *name, const uint8_t *prefix, size_t prefix_size, bool may_write);

/* Initialises the space of a database of `parent`, whose keys lie in `folder`. Both must live as long as `space`. */
void key_space_init_database(struct key_space *space, const struct key_space *parent, const char *folder);

/* Returns the space of the connection, which is that of database 0. */
static inline const struct key_space *key_space_home(const struct key_space *space)
{
	return space->parent != NULL ? space->parent : space;
}

/* Returns true if both spaces have the same prefix. */
bool key_space_is_same(const struct key_space *a, const struct key_space *b);

/* Returns true if a connection with this space may make the call. request_new relies on this check. */
bool key_space_allows(const struct key_space *space, const struct request_call *call, struct line_problem *ret_problem)
	__attribute__((warn_unused_result));

/* Writes the space's prefix and then `key` to `buf`, which must hold KV_KEY_SIZE_MAX bytes. Returns the size of the prefixed key. */
static inline size_t key_space_add(const struct key_space *space, const uint8_t *key, size_t size, uint8_t *buf)
{
	raft_assert(space->prefix_size + size <= KV_KEY_SIZE_MAX);
	put_bytes(buf, space->prefix, space->prefix_size);
	put_bytes(buf + space->prefix_size, key, size);
	return space->prefix_size + size;
}

/* Strips the prefix from a key of a reply. */
static inline void key_space_strip(const struct key_space *space, const uint8_t **key, size_t *size)
{
	*key += space->prefix_size;
	*size -= space->prefix_size;
}

/* Storage for one operation or range whose keys have the prefix added. */
struct key_space_whole {
	union {
		struct kv_step step;
		struct kv_range range;
	};
	uint8_t keys[3][KV_KEY_SIZE_MAX];
};
/* key_space_step and key_space_range return a copy of the operation or range, stored in *whole, whose keys have the space's prefix. If the
 * space has no prefix, they return the original. */
const struct kv_step *key_space_step(const struct key_space *space, const struct kv_step *step, struct key_space_whole *whole);
const struct kv_range *key_space_range(const struct key_space *space, const struct kv_range *range, struct key_space_whole *whole);
/* Returns the encoded size of the operations, with the prefix added to their keys. */
size_t key_space_steps_size(const struct key_space *space, const struct kv_step *steps, size_t n_steps);

#endif
