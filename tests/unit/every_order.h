/* Judges a small history by trying every order of its operations. */
#ifndef TESTS_EVERY_ORDER_H
#define TESTS_EVERY_ORDER_H

#include "tests/unit/histories.h"

#define EVERY_ORDER_OPS_MAX 6u

/* One of them explains what all clients saw. */
bool every_order_explains(const struct history_op *ops, size_t n);

#endif
