/*
 * The calls and returns of completed operations in time order, as Lowe's doubly linked list. Placing an operation unlinks its call and
 * its return. The candidates for the next position are the calls before the first remaining return.
 */
#ifndef RAFT_KV_TESTS_LINEARIZABILITY_TIMELINE_H
#define RAFT_KV_TESTS_LINEARIZABILITY_TIMELINE_H

#include <stddef.h>
#include <stdint.h>

/* A call or a return of an operation, as a node of a doubly linked list. The nodes are in an array, whose element 0 is the list's head. */
struct lin_entry {
	size_t operation;
	size_t match; /* for a call, the index of its return; for a return, 0 */
	size_t previous, next;
};

/* The positions of an operation's call and return in the history. All positions are distinct. */
struct lin_span {
	uint64_t called, returned;
};

/* Builds the list, which the caller must free. `ret_calls` receives the index of each operation's call entry. */
struct lin_entry *lin_entries_new(const struct lin_span *spans, size_t n, size_t *ret_calls);
void lin_entry_remove(struct lin_entry *entries, size_t k);
/* Entries must be restored in the reverse order of their removal. */
void lin_entry_restore(struct lin_entry *entries, size_t k);

#endif
