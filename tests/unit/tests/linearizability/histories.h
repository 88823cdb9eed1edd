/*
 * Generates random client histories of a correct store, to test the linearizability checker. They include transactions, ranges and key
 * deadlines. A history can be corrupted before it is checked.
 */
#ifndef RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_HISTORIES_H
#define RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_HISTORIES_H

#include "tests/linearizability/linearizability.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define HISTORIES_KEYS_MAX 64u
#define HISTORIES_STEPS_MAX 4u

/* Keys are numbers below HISTORIES_KEYS_MAX. Values are numbers, and 0 means absent. A range is [key, end). */
struct history_step {
	enum lin_step_kind kind;
	unsigned key, end;
	uint64_t value, revision, ttl;
};

struct history_seen {
	unsigned key;
	uint64_t value, revision; /* both are 0 if the key does not exist */
};

struct history_op {
	struct history_step steps[HISTORIES_STEPS_MAX];
	struct history_seen seen[HISTORIES_KEYS_MAX];
	size_t n_steps, n_seen;
	uint64_t called, returned; /* logical times; returned is UINT64_MAX if no answer came */
	uint64_t revision, number;
	enum lin_outcome outcome;
	unsigned client;
	unsigned key; /* if a condition of the operation failed, the key that the condition tested */
	bool more;
	bool plain; /* a single-key operation, fed with lin_invoke() */
};

struct history_shape {
	unsigned clients, keys, values;
	bool revisions;
	unsigned unknown; /* percent of writes whose answer is lost */
	unsigned unknown_max;
	unsigned ttl; /* percent of puts with a deadline */
};

/* Seeds the generator from which all random choices in the histories are drawn. */
void histories_seed(uint64_t seed);
uint64_t histories_random(uint64_t bound);

/*
 * Simulates clients of a correct store. Each operation is called, takes effect and returns at random moments. A write whose answer is
 * lost may take effect at any later time, or never.
 */
void histories_draw(struct history_op *ops, size_t n, const struct history_shape *shape);
void histories_spoil(struct history_op *ops, size_t n); /* Makes a random change to the history, which may break linearizability. */
void histories_conceal(struct history_op *op);		/* removes the revisions from the answer */
bool histories_writes(const struct history_op *op);

/* Returns a new checker that was fed all calls and returns in time order. */
struct lin_checker *histories_feed(const struct history_op *ops, size_t n, const struct lin_options *options);
enum lin_verdict histories_judge(const struct history_op *ops, size_t n, const struct lin_options *options);

#endif
