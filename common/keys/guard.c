#include "common/keys/guard.h"

#include "common/base/assert.h"
#include "common/service/limiter.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

struct key_guard {
	unsigned roles;
	pthread_mutex_t mutex; /* Only the thread that owns the guard writes `ring`, so that thread may read it without the mutex. */
	struct keyring *ring;
	struct key_use *uses; /* Each key of `ring` has an element, whose fields both threads access atomically. */
	bool any_refused;
	struct key_refused refused;
	struct limiter reports; /* the rejected keys that were logged recently, in base64 */
	uint64_t polled_us;	/* the time of the last key_guard_take_refused */
};

struct key_guard *key_guard_new(struct keyring *ring, unsigned roles)
{
	struct key_guard *guard = calloc(1, sizeof(*guard));

	raft_assert(ring != NULL && roles != 0);
	if (guard == NULL) {
		(void)keyring_free(ring);
		return NULL;
	}
	guard->roles = roles;
	(void)pthread_mutex_init(&guard->mutex, NULL); /* pthread_mutex_init() cannot fail with glibc. */
	return key_guard_set(guard, ring) ? guard : key_guard_free(guard);
}

struct key_guard *key_guard_free(struct key_guard *guard)
{
	if (guard == NULL)
		return NULL;
	(void)keyring_free(guard->ring);
	free(guard->uses);
	(void)pthread_mutex_destroy(&guard->mutex);
	free(guard);
	return NULL;
}

static struct key_use *use_of(const struct key_guard *guard, const struct key_line *line)
{
	return &guard->uses[line - keyring_at(guard->ring, 0)];
}

void key_guard_note_use(struct key_guard *guard, const struct key_line *line, const char *address)
{
	__atomic_store_n(&use_of(guard, line)->time_s, (uint64_t)time(NULL), __ATOMIC_RELAXED);
	__atomic_store_n(&use_of(guard, line)->source, key_source_of(address), __ATOMIC_RELAXED);
}

struct key_use key_guard_last_use(struct key_guard *guard, const struct key *key)
{
	const struct key_line *line = guard->ring != NULL ? keyring_find(guard->ring, key) : NULL;

	if (line == NULL)
		return (struct key_use){0};
	return (struct key_use){.time_s = __atomic_load_n(&use_of(guard, line)->time_s, __ATOMIC_RELAXED),
				.source = __atomic_load_n(&use_of(guard, line)->source, __ATOMIC_RELAXED)};
}

bool key_guard_set(struct key_guard *guard, struct keyring *ring)
{
	struct keyring *old = guard->ring;

	raft_assert(ring != NULL && ring != old);
	struct key_use *uses = calloc(keyring_size(ring) + 1, sizeof(*uses));
	if (uses == NULL) {
		(void)keyring_free(ring);
		return false;
	}
	(void)pthread_mutex_lock(&guard->mutex);
	for (size_t k = 0; k < keyring_size(ring); k++)
		uses[k] = key_guard_last_use(guard, &keyring_at(ring, k)->key);
	free(guard->uses);
	guard->uses = uses;
	guard->ring = ring;
	/* Forget which keys were logged as rejected, so that they are logged again if the new list also rejects them. */
	guard->reports = (struct limiter){.policy = LIMITER_REJECTIONS};
	(void)pthread_mutex_unlock(&guard->mutex);
	(void)keyring_free(old);
	return true;
}

const struct keyring *key_guard_ring(const struct key_guard *guard)
{
	return guard->ring;
}

const struct key_line *key_guard_find(const struct key_guard *guard, const struct key *key)
{
	const struct key_line *line = keyring_find(guard->ring, key);

	return line != NULL && (guard->roles >> line->role & 1u) != 0 ? line : NULL;
}

bool key_guard_take_refused(struct key_guard *guard, uint64_t now_us, struct key_refused *ret)
{
	char text[KEY_TEXT_SIZE];

	(void)pthread_mutex_lock(&guard->mutex);
	guard->polled_us = now_us;
	bool any = guard->any_refused && limiter_admit(&guard->reports, key_format(&guard->refused.key, text), 0, now_us) != NULL;
	if (any)
		*ret = guard->refused;
	guard->any_refused = false;
	(void)pthread_mutex_unlock(&guard->mutex);
	return any;
}

bool key_guard_allows(void *arg, const struct key *key, const char *address)
{
	struct key_guard *guard = arg;
	char text[KEY_TEXT_SIZE];

	(void)pthread_mutex_lock(&guard->mutex);
	const struct key_line *line = key_guard_find(guard, key);
	bool allowed = line != NULL;
	if (allowed)
		key_guard_note_use(guard, line, address);
	if (!allowed && !limiter_has(&guard->reports, key_format(key, text), 0, guard->polled_us)) {
		guard->any_refused = true;
		guard->refused.key = *key;
		guard->refused.has_line = keyring_find(guard->ring, key) != NULL;
		(void)snprintf(guard->refused.address, sizeof(guard->refused.address), "%s", address);
	}
	(void)pthread_mutex_unlock(&guard->mutex);
	return allowed;
}
