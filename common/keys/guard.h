/*
 * Decides which keys may use an endpoint. ZeroMQ's thread checks each new connection, and the thread that owns the guard checks each
 * frame.
 *
 * The owner's thread also replaces the keyring after a change, and collects rejected connections in order to log them.
 */
#ifndef RAFT_KV_COMMON_KEYS_GUARD_H
#define RAFT_KV_COMMON_KEYS_GUARD_H

#include "common/keys/view.h"

#define KEY_ADDRESS_SIZE 48u

struct key_guard;

struct key_refused {
	struct key key;
	char address[KEY_ADDRESS_SIZE];
	bool has_line; /* the rejected key is in the keyring, but with a role that this endpoint does not serve */
};

/* Creates a guard. `roles` is a bit mask of the accepted roles, with the bit (1 << role) for each key_role. Takes ownership of `ring`,
 * even on failure. Returns NULL if out of memory. */
struct key_guard *key_guard_new(struct keyring *ring, unsigned roles);
struct key_guard *key_guard_free(struct key_guard *guard); /* Accepts NULL. Always returns NULL. */

/* Functions for the thread that owns the guard --------------------------------------------------------------- */
/* Replaces the keyring and takes ownership of `ring`. If out of memory, frees `ring`, keeps the old keyring and returns false. */
bool key_guard_set(struct key_guard *guard, struct keyring *ring);
const struct keyring *key_guard_ring(const struct key_guard *guard);
/* Returns the keyring's entry for `key`, or NULL if the key may not use the guarded endpoint. The pointer is valid until the next
 * key_guard_set. */
const struct key_line *key_guard_find(const struct key_guard *guard, const struct key *key);
/* Fetches the next rejected connection to log. Returns false if there is none. The rate of these reports is limited (LIMITER_REJECTIONS).
 */
bool key_guard_take_refused(struct key_guard *guard, uint64_t now_us, struct key_refused *ret);

/* Records the time and the client's IP address as the last use of a credential. `line` must come from key_guard_find. */
void key_guard_note_use(struct key_guard *guard, const struct key_line *line, const char *address);
/* Returns when and from where a credential was last used. Both fields are 0 if it was not used since key_guard_new. */
struct key_use key_guard_last_use(struct key_guard *guard, const struct key *key);

/* Returns true if the key may connect to the guarded endpoint. `arg` is the guard. Any thread may call this function. */
bool key_guard_allows(void *arg, const struct key *key, const char *address);

#endif
