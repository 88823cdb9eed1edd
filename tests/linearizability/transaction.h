/*
 * Represents an operation as a list of rules, each a condition on keys or a change to a key. Multi-step operations are recorded in this
 * form. Single-key operations are converted to it if the history also has multi-step operations.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_TRANSACTION_H
#define RAFT_KV_TESTS_LINEARIZABILITY_TRANSACTION_H

#include "tests/linearizability/register.h"

enum lin_rule_kind {
	LIN_RULE_UNREAD, /* a read without a reply, which matches any state */
	LIN_RULE_ABSENT,
	LIN_RULE_PRESENT, /* the key exists, and has the rule's value and revision if these are known */
	LIN_RULE_UNLESS,  /* at least one of the next `lin_rule.number` rules does not hold */
	LIN_RULE_COUNT,	  /* exactly `lin_rule.number` keys exist in the range */
	LIN_RULE_TTL,	  /* the key's expiry time is at most `lin_rule.time`; LIN_NEVER means that the key has no TTL */
	LIN_RULE_PUT,
	LIN_RULE_REMOVE, /* deletes the key, if it exists */
	LIN_RULE_EXPIRE, /* sets the key's expiry time, if the key exists */
};

/* A key that occurs in the history. lin_plan_new() assigns the ids in bytewise order of the keys. */
struct lin_name {
	struct lin_bytes bytes; /* owned */
	uint32_t id;
};

struct lin_range {
	struct lin_bytes from, end; /* the range's bounds, whose bytes this struct owns; an empty `end` means no upper bound */
	uint32_t first, after;	    /* the range as key ids, with `after` exclusive; set by lin_plan_new() */
};

struct lin_rule {
	enum lin_rule_kind kind;
	/* A put and the reads that saw it share this number; 0: none. lin_plan_new() finds those reads by the put's revision, or by its
	 * value if that is unique. */
	uint32_t version;
	uint32_t only_version; /* For a put whose value no other put writes to the same key, holds the put's version number. */
	struct lin_name *name;
	struct lin_range *range; /* owned */
	uint64_t value;		 /* hash of the value */
	uint64_t revision;	 /* LIN_REVISION_NONE if unknown */
	uint64_t time;		 /* the earliest time at which the key may expire, or LIN_NEVER */
	uint64_t number;
	struct lin_bytes text; /* the value, kept for explanations; the transaction owns the bytes */
};

struct lin_transaction {
	struct lin_rule *rules; /* owned */
	size_t n_rules;
	char *call_text, *answer_text; /* owned */
	uint64_t client, call_time, return_time;
	uint64_t called, returned; /* positions in the history; `returned` is LIN_NEVER while the outcome is unknown */
	enum lin_outcome outcome;  /* LIN_UNKNOWN until the transaction returns */
	bool writes;		   /* at least one rule may change a key */
	uint64_t revision;	   /* the revision that the transaction wrote or read at, or LIN_REVISION_NONE */
	/* The following fields are used by lin_plan_new() and by the search. */
	uint32_t index;		/* index in lin_plan.known or lin_plan.unknown */
	uint64_t place;		/* a write's revision, taken from its reply or from a read that saw the write */
	size_t turn;		/* For a read that reported a revision, holds the read's index in lin_plan.told. */
	uint64_t keys, changes; /* bit sets of the keys that the transaction uses, and that it may change */
	XXH128_hash_t mark;	/* hash of the transaction; a set of transactions is identified by the sum of these hashes */
};

/* Returns the key ids from `first` to `after` - 1 as a 64-bit set. Ids that are equal modulo 64 share a bit. */
uint64_t lin_key_set(uint32_t first, uint32_t after);

/* Looks up a key name, and creates it if it is missing. */
typedef struct lin_name *lin_find_name(void *names, struct lin_bytes bytes);

struct lin_transaction *lin_transaction_new(const struct lin_steps *call, uint64_t called, lin_find_name *find, void *names);
/* Returns true if the pending transaction can have a reply of this form. */
bool lin_transaction_fits(const struct lin_transaction *transaction, const struct lin_answer *answer);
void lin_transaction_return(struct lin_transaction *transaction, const struct lin_answer *answer, uint64_t returned, lin_find_name *find,
			    void *names);
/* Converts a single-key operation into a transaction. The operation must outlive the transaction. */
struct lin_transaction *lin_transaction_of(const struct lin_operation *operation, struct lin_name *name);
struct lin_transaction *lin_transaction_free(struct lin_transaction *transaction); /* returns NULL */

/* Prints the transaction in a human-readable form. */
void lin_write_transaction(const struct lin_transaction *transaction, FILE *file);

#endif
