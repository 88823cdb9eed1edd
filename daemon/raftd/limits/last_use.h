/*
 * A lossy table that remembers the log index at which each key of a cache was last used. An index is comparable with the revision of a key,
 * which is the time of its last write.
 *
 * A key's hash selects a small bucket, in which a new key replaces the least recently used one.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_LAST_USE_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_LAST_USE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zero-initialise. */
struct last_use {
	uint64_t *slots;
	size_t n_slots; /* a power of two, or 0 */
};

/* Fits the table to caches of this total size. It forgets everything if its size changes. Returns false, and changes nothing, if memory
 * runs out. */
bool last_use_resize(struct last_use *table, uint64_t cache_bytes) __attribute__((warn_unused_result));
void last_use_fini(struct last_use *table);

/* These functions identify a key by its hash_bytes. The table must have slots. */
void last_use_record(struct last_use *table, uint64_t hash, uint64_t index);
uint64_t last_use_find(const struct last_use *table, uint64_t hash); /* Returns the recorded index, or 0 if the key is not in the table. */

#endif
