/* Checks a small history for linearizability by trying every order of its operations. */
#ifndef RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_EVERY_ORDER_H
#define RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_EVERY_ORDER_H

#include "tests/unit/tests/linearizability/histories.h"

#define EVERY_ORDER_OPS_MAX 6u

/* Returns true if some order of the operations explains all results that the clients saw. */
bool every_order_explains(const struct history_op *ops, size_t n);

#endif
