/*
 * Checks a history that contains transactions across all its keys together. Only checker.c and explain.c use this header.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_WHOLE_H
#define RAFT_KV_TESTS_LINEARIZABILITY_WHOLE_H

#include "tests/linearizability/checker.h"
#include "tests/linearizability/transaction.h"

struct lin_whole *lin_whole_new(void);
struct lin_whole *lin_whole_free(struct lin_whole *whole); /* returns NULL */

struct lin_transaction *lin_whole_invoke(struct lin_whole *whole, const struct lin_steps *call, uint64_t position);
void lin_whole_return(struct lin_whole *whole, struct lin_transaction *transaction, const struct lin_answer *answer, uint64_t position);

/* Checks whether a serial order explains all operations recorded so far. Adds the number of visited search states to `*states`. */
enum lin_verdict lin_whole_check(struct lin_whole *whole, const struct lin_checker *checker, uint64_t *states);
/* Repeats the search after a violation, and prints an explanation. */
void lin_whole_explain(struct lin_whole *whole, const struct lin_checker *checker, FILE *file);

#endif
