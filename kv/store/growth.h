/*
 * How much a command can add to the state, at most. A leader asks this before it accepts a write: ../daemon/admission.h.
 *
 * The size of a command says little about it: 45 bytes can make a value of a mebibyte.
 */
#ifndef KV_GROWTH_H
#define KV_GROWTH_H

#include "kv/store/store.h"

struct kv_amount {
	uint64_t keys;	/* as in struct kv_usage */
	uint64_t bytes; /* as in struct kv_usage */
	/* As kv_store_memory. Each new key counts with its share of nodes that are a quarter full.
	 * kv_split_memory adds the nodes that are fuller already. */
	uint64_t memory;
};

struct kv_growth {
	struct kv_amount most;
	uint64_t slots; /* new keys in the tree and in its indexes */
	/* The command asks for more room: a new key, a longer name or value, a deadline or a lease where there is none. False for a number that
	 * may gain digits, although `most` counts them. */
	bool enlarges;
	bool moves; /* the command renames a key: the old name may look taken to later writes, and is free */
	uint64_t largest; /* it makes no value grow beyond this size */
};

/* The growth of the keys that begin with the prefix, which may be empty.
 * store NULL: the bound holds in every state, and no key is looked up. With a store it is lower, and holds if the command is applied next. */
struct kv_growth kv_command_growth(const struct kv_store *store, const struct kv_command *command,
				   const uint8_t *prefix, size_t prefix_size);
/* As without a store, but the bound holds only after commands whose `largest`, for the same prefix, is at most `largest_before`. Only the keys
 * that are copied or moved are looked up. */
struct kv_growth kv_command_growth_after(const struct kv_store *store, uint64_t largest_before,
					 const struct kv_command *command, const uint8_t *prefix, size_t prefix_size);

/* The number of keys in the tree and in its indexes. */
uint64_t kv_store_slots(const struct kv_store *store);
/* What new keys can add beyond kv_amount.memory in a store with used_slots: each of them may split nodes that earlier keys have filled. */
uint64_t kv_split_memory(uint64_t used_slots, uint64_t new_slots);

/* Whether the store has applied this request of a session before. It then has no effect. */
bool kv_store_has_applied(const struct kv_store *store, const struct kv_command *command);

#endif
