/*
 * A model of all keys of the store, with an undo log. It checks a transaction's conditions and applies its changes. This code must not
 * know how the search for a serial order works.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_STORE_H
#define RAFT_KV_TESTS_LINEARIZABILITY_STORE_H

#include "tests/linearizability/transaction.h"

struct lin_cell {
	uint64_t value;	   /* hash of the value; 0: the key does not exist */
	uint64_t revision; /* the key's revision, or LIN_REVISION_NONE if no client learned it */
	uint64_t due;	   /* the earliest time at which the key may expire, or LIN_NEVER */
	uint32_t version;  /* a number that identifies this write of the key; 0 if no read saw the write */
};

struct lin_change {
	uint32_t id;
	struct lin_cell before;
};

struct lin_store {
	struct lin_cell *cells; /* the state of each key, indexed by key id */
	size_t n_cells;
	uint32_t *sums;	   /* a Fenwick tree that counts the existing keys by id */
	uint32_t *waiting; /* The number of unplaced reads of each version of a key. The key must not change until this number is 0. */
	size_t n_versions;
	struct lin_change *changes; /* the undo log */
	size_t n_changes, changes_capacity;
	XXH128_hash_t hash; /* sum of the hashes of all cells */
};

enum lin_effect { LIN_BLOCKED, LIN_UNCHANGED, LIN_CHANGED };

/* The kinds of change that can unblock a transaction. */
enum lin_need_kind {
	LIN_NEED_NOTHING, /* the transaction stays blocked, whichever write with an unknown revision is placed before it */
	LIN_NEED_GONE,	  /* the key must not exist */
	LIN_NEED_VALUE,	  /* the transaction needs the key to hold the value `lin_need.value`; 0 there means any value */
	LIN_NEED_FEWER,	  /* the transaction needs the key range to hold fewer than `lin_need.value` keys */
	LIN_NEED_MORE,
	LIN_NEED_CHANGE, /* the transaction needs a change to the key that no other LIN_NEED_* kind describes */
};
struct lin_need {
	enum lin_need_kind kind;
	uint32_t first, after; /* the range of key ids; `after` is exclusive */
	uint64_t value;
	const struct lin_rule *rule; /* the rule that blocks the transaction */
};

void lin_store_init(struct lin_store *store, size_t n_cells, size_t n_versions);
void lin_store_fini(struct lin_store *store);

/*
 * Applies the transaction, and gives `revision` to the keys that it writes. A blocked transaction changes nothing. If `fate_known` is
 * set, the state must match all results that the client saw. Otherwise only the transaction's conditions must hold, and a key with an
 * unknown revision matches any revision.
 */
enum lin_effect lin_store_apply(struct lin_store *store, const struct lin_transaction *transaction, bool fate_known, uint64_t revision,
				struct lin_need *ret_need) __attribute__((warn_unused_result));
/* Deletes an existing key. Returns false if an unplaced read must still see the key. */
bool lin_store_expire(struct lin_store *store, uint32_t id);
/* Undoes changes until the undo log has `n_changes` entries. */
void lin_store_undo(struct lin_store *store, size_t n_changes);

/* lin_store_await() marks each key version that the transaction saw, so that the key cannot change before the transaction is placed in
 * the serial order. lin_store_settle() removes these marks. */
void lin_store_await(struct lin_store *store, const struct lin_transaction *transaction);
void lin_store_settle(struct lin_store *store, const struct lin_transaction *transaction);

/* Counts the existing keys with first <= id < after. */
uint64_t lin_store_count(const struct lin_store *store, uint32_t first, uint32_t after);

#endif
