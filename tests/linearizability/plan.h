/*
 * Analyses a history before the search for a serial order. The plan lists the keys and the revisions that clients saw, and matches these
 * revisions with writes where possible. This code must not know how the search works.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_PLAN_H
#define RAFT_KV_TESTS_LINEARIZABILITY_PLAN_H

#include "tests/linearizability/transaction.h"

/* An event with a known revision. It is either the write that produced the revision, or all reads of the store at that revision. */
struct lin_told {
	uint64_t revision;
	size_t n_reads;			     /* number of reads of the store at this revision; 0 if this event is a write */
	struct lin_transaction *transaction; /* NULL if several writes may have produced the revision */
	/* The slice of lin_plan.seen that lists the reads that saw this write. */
	size_t first_seen, n_seen;
};

/* Records that a read saw a key with a certain revision. */
struct lin_seen {
	uint64_t revision;
	uint32_t id;
	uint32_t version;
	uint64_t value; /* hash of the value; 0 if the read returned no value */
	struct lin_rule *rule;
	const struct lin_transaction *reader;
};

/* A write whose client did not learn the revision. */
struct lin_untold {
	uint32_t id;
	uint64_t value;
	struct lin_transaction *transaction;
};

struct lin_plan {
	struct lin_transaction **known; /* transactions with a known outcome, sorted by call time */
	size_t n_known;
	struct lin_transaction **unknown; /* writes with an unknown outcome, sorted by call time */
	size_t n_unknown;
	struct lin_told *told; /* the events with a known revision, sorted by revision; a write comes before the reads of its revision */
	size_t n_told;
	struct lin_seen *seen; /* the key revisions that reads saw, sorted by revision, key and value */
	size_t n_seen;
	size_t n_versions;
	struct lin_untold *untold; /* the puts whose revision the writing client did not learn, sorted by key and value */
	size_t n_untold;
	size_t n_names;
	bool reads_values; /* some read returned a value without its revision */
	/* If not NULL, the reason why no serial order can exist. `witnesses` holds the transactions that prove it. */
	const char *impossible;
	const struct lin_transaction *witnesses[2];
};

/* `transactions` must be sorted by call time. `names` is sorted in place. Transactions and names must outlive the plan. */
struct lin_plan *lin_plan_new(struct lin_transaction **transactions, size_t n_transactions, struct lin_name **names, size_t n_names);
struct lin_plan *lin_plan_free(struct lin_plan *plan); /* returns NULL */

/* Returns true if the transaction could have produced `told->revision`: it writes every key and value that any read saw with that
 * revision. */
bool lin_writes_what_was_seen(const struct lin_plan *plan, const struct lin_told *told, const struct lin_transaction *transaction);
/* Gives each put of the transaction a version number, which makes the search place the reads of that put before the key changes again.
 * `told` is NULL if no client saw the transaction's revision. */
void lin_name_versions(const struct lin_plan *plan, const struct lin_told *told, struct lin_transaction *transaction);

#endif
