/*
 * Who may connect to an endpoint now. Two threads ask: ZeroMQ's, for every connection, and the owner, for every frame.
 *
 * The owner replaces the list when it has changed. It also takes the refused connections, to report them.
 */
#ifndef RAFT_KV_KEYS_GUARD_H
#define RAFT_KV_KEYS_GUARD_H

#include "daemon/keys/keys.h"

#define KEY_ADDRESS_SIZE 48u

struct key_guard;

struct key_refused {
	struct key key;
	char address[KEY_ADDRESS_SIZE];
	bool has_line; /* the key is in the list, with a role that this endpoint does not serve */
};

/* roles: a bit 1 << enum key_role for each role that the endpoint serves. Takes the ring. NULL: no memory, and the ring is freed. */
struct key_guard *key_guard_new(struct keyring *ring, unsigned roles);
struct key_guard *key_guard_free(struct key_guard *guard); /* returns NULL; NULL is fine */

/* For the owner's thread only. */
/* Takes the ring. False: no memory; the ring is freed, and the list of before stays. */
bool key_guard_set(struct key_guard *guard, struct keyring *ring);
const struct keyring *key_guard_ring(const struct key_guard *guard);
/* The line of a key that may use the endpoint, or NULL. Valid until the next key_guard_set. */
const struct key_line *key_guard_find(const struct key_guard *guard, const struct key *key);
/* A refused connection that is to be reported (reports.h). False: there is none. */
bool key_guard_take_refused(struct key_guard *guard, uint64_t now_us, struct key_refused *ret);

/* Notes that the key of a line of key_guard_find was used, at time_s. */
void key_guard_note_use(struct key_guard *guard, const struct key_line *line, uint64_t time_s);
/* When the key last opened a connection or was noted, in seconds since 1970; 0: not since the guard was made. */
uint64_t key_guard_last_use_s(struct key_guard *guard, const struct key *key);

/* For any thread. arg is the guard. */
bool key_guard_allows(void *arg, const struct key *key, const char *address);

#endif
