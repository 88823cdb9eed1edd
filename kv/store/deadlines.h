/*
 * The ordered index of deadlines: which keys are due next. Only keys that have a deadline are in it.
 *
 * It is a tree of its own. Each of its keys is a deadline, as a big-endian number, and the key that has it. So the order is
 * that of deadlines, and bytewise among keys that share one: the same on every member. The index follows from the records, and
 * no snapshot has it.
 *
 * Knows nothing of commands, of the present time, and of what becomes of a key that is due.
 */
#ifndef KV_DEADLINES_H
#define KV_DEADLINES_H

#include "kv/store/limits.h"
#include "kv/store/tree.h"

/* All deadlines move at once by changing one number. Records and the index hold deadlines without it. It ends with the last deadline. */
struct kv_shift {
	int64_t ms;
	bool exists; /* also when moves have cancelled each other: records may still hold deadlines above KV_TIME_MAX */
};

struct kv_deadlines {
	struct kv_tree tree;
	uint64_t count;
	struct kv_shift shift;
};

/* The deadline that a record's number stands for, within 1 to KV_TIME_MAX. 0 stays 0. */
uint64_t kv_shift_add(struct kv_shift shift, uint64_t stored);
/* The largest number in a record that is due at this time; 0: none is. */
uint64_t kv_shift_remove(struct kv_shift shift, uint64_t time);
void kv_deadlines_move(struct kv_deadlines *deadlines, int64_t step_ms);

/* The pair is not there yet / is there. */
void kv_deadlines_add(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
void kv_deadlines_remove(struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
/* The index of a state that was loaded, from its records that have a deadline, in any order. Sorts them. False: no memory, and the index
 * is still empty. */
struct kv_due {
	uint64_t deadline;
	const struct kv_record *record;
};
bool kv_deadlines_build(struct kv_deadlines *deadlines, struct kv_due *due, size_t n)
	__attribute__((warn_unused_result));
/* The earliest deadline, but for the first `skip` keys; UINT64_MAX: there is none. */
uint64_t kv_deadlines_next(const struct kv_deadlines *deadlines, unsigned skip);
/* Copies the keys that are due first, in order: those with a deadline up to `time`, at most KV_DUE_KEYS_MAX. Returns how many. */
#define KV_DUE_KEYS_MAX 16u
struct kv_due_key {
	size_t size;
	uint8_t bytes[KV_KEY_SIZE_MAX];
};
unsigned kv_deadlines_list(const struct kv_deadlines *deadlines, uint64_t time,
			   struct kv_due_key ret_keys[KV_DUE_KEYS_MAX]);
/* The same for the keys of one deadline. */
unsigned kv_deadlines_list_at(const struct kv_deadlines *deadlines, uint64_t deadline,
			      struct kv_due_key ret_keys[KV_DUE_KEYS_MAX]);
bool kv_deadlines_has(const struct kv_deadlines *deadlines, uint64_t deadline, const uint8_t *key, size_t key_size);
void kv_deadlines_fini(struct kv_deadlines *deadlines);

#endif
