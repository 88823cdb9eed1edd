/* The state of the search for a serial order. order.c runs the search, and dead_end.c explains a failure. */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_ORDER_INTERNAL_H
#define RAFT_KV_TESTS_LINEARIZABILITY_ORDER_INTERNAL_H

#include "tests/linearizability/fingerprints.h"
#include "tests/linearizability/order.h"
#include "tests/linearizability/store.h"
#include "tests/linearizability/timeline.h"

/* The kinds of event that the search can append to the order. It tries them from top to bottom. */
enum stage {
	STAGE_TOLD,	     /* the write with the next revision */
	STAGE_GUESS_KNOWN,   /* a completed write that may have produced the next revision */
	STAGE_GUESS_UNKNOWN, /* a write with an unknown outcome that may have produced the next revision */
	STAGE_KNOWN,	     /* a completed write whose revision no client saw */
	STAGE_EXPIRY,	     /* the expiry of a key, if a blocked transaction needs it */
	STAGE_UNKNOWN,	     /* a single-key write with an unknown outcome, if a blocked transaction needs it */
	STAGE_UNKNOWN_MORE,  /* a multi-key write with an unknown outcome, if a blocked transaction needs it */
	STAGE_END,
	STAGE_READ, /* a read; reads are placed without branching */
};

/* Identifies the alternative that the search tried last at the current position. */
struct cursor {
	enum stage stage;
	/* The search's progress within the current stage: a flag, the index of a timeline entry, or the number of candidates tried,
	 * depending on the stage. */
	size_t index;
	uint32_t id; /* the next key whose expiry will be tried, as an offset in the current key range */
};

/*
 * Records which keys caused failures at a branching point of the search, as bit sets (see lin_key_set()). An alternative can help only
 * if it changes at least one of these keys.
 */
struct place {
	uint64_t stuck;	 /* keys that block the write with the next revision; 0 if that write was tried */
	uint64_t failed; /* bit set of the keys that made the alternatives tried at this branching point fail */
	/* The keys known to cause failures when the current pass over the alternatives began. Another pass follows if this set has
	 * grown. */
	uint64_t pass;
	/* Only alternatives that change a key in `failed` can help, so the search does not compute which keys block the next write. */
	bool narrow;
	bool entered;
};

struct step {
	struct cursor cursor;
	struct place place;
	XXH128_hash_t state; /* fingerprint of the search state after this step */
	size_t n_changes;
	struct lin_transaction *transaction; /* the transaction that this step placed; NULL if the step is the expiry of a key */
	uint32_t expired;		     /* id of the expired key, if `transaction` is NULL */
	size_t next_told;
};

struct search {
	const struct lin_plan *plan;
	struct lin_entry *entries;
	size_t *calls;
	struct lin_store store;
	struct step *steps;
	size_t n_steps, steps_capacity, n_placed;
	size_t next_told; /* index in plan->told of the next event with a known revision that must be placed */
	size_t *reads;	  /* number of unplaced reads for each element of plan->told */
	bool *placed;	  /* true for each element of plan->unknown that is already in the order */
	struct cursor cursor;
	struct place place;
	XXH128_hash_t state;	       /* fingerprint of the most recently visited search state */
	struct lin_transaction *front; /* the unplaced transaction that returned earliest */
	struct lin_need *needs;	       /* the changes that the blocked transactions are waiting for */
	size_t n_needs, needs_capacity;
	bool has_needs; /* the list of changes that blocked transactions wait for is up to date */
	struct lin_fingerprints visited;
	XXH128_hash_t set; /* hash of the set of transactions that are already in the serial order */
	struct lin_order result;
	bool thorough; /* disables pruning, so that seemingly useless alternatives are tried too */
	size_t explain;
	FILE *file;
};

static inline struct lin_transaction *known_at(const struct search *search, size_t entry)
{
	return search->plan->known[search->entries[entry].operation];
}

static inline bool is_call(const struct search *search, size_t entry)
{
	return search->entries[entry].match != 0;
}

static inline const struct lin_told *next_told(const struct search *search)
{
	return search->next_told == search->plan->n_told ? NULL : &search->plan->told[search->next_told];
}

static inline bool reads_state(const struct lin_transaction *transaction)
{
	return !transaction->writes && transaction->revision != LIN_REVISION_NONE;
}

/* Returns true if all transactions with a lower revision are already placed, or if this transaction has no revision. */
static inline bool has_turn(const struct search *search, const struct lin_transaction *transaction)
{
	const struct lin_told *next = next_told(search);
	if (reads_state(transaction))
		return transaction->turn == search->next_told;
	return transaction->place == LIN_REVISION_NONE || (next != NULL && next->transaction == transaction);
}

/* Prints the most recently placed transactions, and why no transaction can follow them. */
void lin_write_dead_end(struct search *search, FILE *file);

#endif
