/*
 * Computes an upper bound for how much a command can grow the store. The leader checks this before it accepts a write
 * (daemon/admission.h).
 *
 * The size of the command itself is no guide, because a 45-byte step can create a value of 1 MiB.
 */
#ifndef RAFT_KV_KV_STORE_GROWTH_H
#define RAFT_KV_KV_STORE_GROWTH_H

#include "kv/store/store.h"

struct kv_amount {
	uint64_t keys;
	uint64_t bytes; /* record bytes, counted as in struct kv_usage */
	/* Heap bytes, counted as by kv_store_memory(). This includes each new key's share of a tree node, assuming that the node is only
	 * a quarter full. Splits of nearly full nodes need more, which kv_split_memory() returns. */
	uint64_t memory;
};

struct kv_growth {
	struct kv_amount most;
	uint64_t slots; /* number of new entries in the key tree and in the deadline and lease indexes */
	/* True if the command adds a key, a deadline or a lease, or makes a key or value longer. An increment that only lengthens a
	 * number does not set this flag, although `most` includes the extra digits. */
	bool enlarges;
	bool moves; /* the command renames a key, so a later write to the old name may create a new key */
	uint64_t largest; /* upper bound for the size of any value that the command enlarges */
};

/* Returns an upper bound for the growth of the keys with the given prefix, which may be empty. If `store` is NULL, the bound holds in
 * every state. With a store the bound is tighter, but holds only if this command is applied next. */
struct kv_growth kv_command_growth(const struct kv_store *store, const struct kv_command *command,
				   const uint8_t *prefix, size_t prefix_size);
/* Like kv_command_growth() with a NULL store, but the bound is tighter, because the sources of COPY and MOVE are looked up in `store`.
 * `largest_before` must be the maximum of kv_growth.largest over all commands in flight, for the same prefix. */
struct kv_growth kv_command_growth_after(const struct kv_store *store, uint64_t largest_before,
					 const struct kv_command *command, const uint8_t *prefix, size_t prefix_size);

/* Returns the total number of entries in the key tree and in the deadline and lease indexes. */
uint64_t kv_store_slots(const struct kv_store *store);
/* Returns the extra memory, beyond kv_amount.memory, that `new_slots` insertions may need for splitting nodes that are already nearly
 * full. */
uint64_t kv_split_memory(uint64_t used_slots, uint64_t new_slots);

/* Returns true if the command is a retry of a request that the store has already applied, so that it will have no effect. */
bool kv_store_has_applied(const struct kv_store *store, const struct kv_command *command);

#endif
