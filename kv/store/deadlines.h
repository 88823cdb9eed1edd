/*
 * An index of the keys that have a TTL, used to find the keys that expire next. A key's "deadline" is its expiry time.
 *
 * The index is a separate tree. Each index key is the big-endian deadline followed by the store's key, so all members sort alike. The index
 * is not part of snapshots, because it can be rebuilt from the records.
 *
 * This code knows nothing of commands, of the current time, or of how keys are removed.
 */
#ifndef RAFT_KV_KV_STORE_DEADLINES_H
#define RAFT_KV_KV_STORE_DEADLINES_H

#include "kv/format/limits.h"
#include "kv/store/tree/expected.h"
#include "kv/store/tree/tree.h"

#define KV_INDEX_KEY_SIZE_MAX (8u + KV_KEY_SIZE_MAX)

/* An offset that is added to all stored deadlines, so that moving them all takes constant time. It is reset when the last deadline is
 * removed. */
struct kv_shift {
	int64_t ms;
	/* True once the deadlines have been moved. The flag stays true even if the offset returns to 0, because stored deadlines may
	 * still exceed KV_TIME_MAX. */
	bool exists;
};

struct kv_deadlines {
	struct kv_tree tree;
	uint64_t count;
	struct kv_shift shift;
};

/* Converts a stored deadline to the real deadline, clamped to the range 1 to KV_TIME_MAX. 0 (no deadline) stays 0. */
uint64_t kv_shift_add(struct kv_shift shift, uint64_t stored);
/* Stored deadlines differ from real times by `shift`. Returns the largest stored deadline that is due at the real time `time`, or 0 if
 * none can be due. */
uint64_t kv_shift_remove(struct kv_shift shift, uint64_t time);
void kv_deadlines_move(struct kv_deadlines *deadlines, int64_t step_ms);

/* The pair of deadline and key must be absent for kv_deadlines_add(), and present for kv_deadlines_remove(). */
void kv_deadlines_add(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
void kv_deadlines_remove(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
/* One key with its deadline. kv_deadlines_build() sorts an array of these structs, and builds the deadline index of a loaded snapshot
 * from the array. If memory runs out, kv_deadlines_build() returns false and leaves the index empty. */
struct kv_due {
	uint64_t deadline;
	const struct kv_record *record;
};
bool kv_deadlines_build(struct kv_deadlines *deadlines, struct kv_due *due, size_t n) __attribute__((warn_unused_result));
/* Returns the earliest deadline, or UINT64_MAX if there is none. */
uint64_t kv_deadlines_next(const struct kv_deadlines *deadlines);
/* Counts the keys whose deadline is at most `time`, without visiting them. */
uint64_t kv_deadlines_count_due(const struct kv_deadlines *deadlines, uint64_t time);
#define KV_DUE_KEYS_MAX KV_EXPECTED_MAX
struct kv_due_key {
	size_t size;
	uint8_t bytes[KV_KEY_SIZE_MAX];
};
/* Copies the first keys whose deadline is at most `time`, and returns their count. It starts at the stored deadline `from`. */
unsigned kv_deadlines_list(const struct kv_deadlines *deadlines, uint64_t from, uint64_t time, struct kv_due_key ret_keys[KV_DUE_KEYS_MAX]);
bool kv_deadlines_has(const struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
void kv_deadlines_fini(struct kv_deadlines *deadlines);

#endif
