/*
 * Searches for a serial order of the transactions that explains what all clients saw of all keys.
 *
 * Writes with a known revision are placed in revision order. A read is placed as soon as it fits, because a later position is never
 * better. The search branches only on writes without a known revision, writes with an unknown outcome, and expiries of keys. It tries
 * the last two kinds only where another transaction needs them. This code must not know where transactions come from.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_ORDER_H
#define RAFT_KV_TESTS_LINEARIZABILITY_ORDER_H

#include "tests/linearizability/plan.h"

#include <stdio.h>

struct lin_order {
	enum lin_verdict verdict;
	uint64_t states;
	size_t n_placed; /* number of completed transactions in the longest order found */
};

/* To explain a violation, pass a `file`. The search then stops at the first dead end at which it has placed `explain` completed
 * transactions, and prints why it is stuck. */
struct lin_order lin_order_search(const struct lin_plan *plan, size_t states_max, size_t explain, FILE *file);

#endif
