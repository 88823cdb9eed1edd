/* A linked list of the calls and returns of a history, in time order. */
#include "tests/linearizability/timeline.h"

#include "tests/linearizability/register.h"

#include <stdlib.h>

struct moment {
	uint64_t time;
	size_t operation;
	bool is_call;
};

static int compare_moments(const void *a, const void *b)
{
	const struct moment *x = a;
	const struct moment *y = b;
	return x->time < y->time ? -1 : x->time > y->time;
}

struct lin_entry *lin_entries_new(const struct lin_span *spans, size_t n_operations, size_t *ret_calls)
{
	size_t n = 2 * n_operations;
	struct moment *moments = lin_alloc(n, sizeof *moments);
	struct lin_entry *entries = lin_alloc(n + 1, sizeof *entries);
	for (size_t k = 0; k < n_operations; k++) {
		moments[2 * k] = (struct moment){spans[k].called, k, true};
		moments[2 * k + 1] = (struct moment){spans[k].returned, k, false};
	}
	qsort(moments, n, sizeof *moments, compare_moments);
	for (size_t k = 0; k < n; k++) {
		struct moment *moment = &moments[k];
		entries[k + 1] = (struct lin_entry){.operation = moment->operation, .previous = k, .next = k + 2};
		if (moment->is_call)
			ret_calls[moment->operation] = k + 1;
		else
			entries[ret_calls[moment->operation]].match = k + 1;
	}
	entries[0].next = n > 0 ? 1 : 0;
	entries[0].previous = n;
	if (n > 0)
		entries[n].next = 0;
	free(moments);
	return entries;
}

void lin_entry_remove(struct lin_entry *entries, size_t k)
{
	entries[entries[k].previous].next = entries[k].next;
	entries[entries[k].next].previous = entries[k].previous;
}

void lin_entry_restore(struct lin_entry *entries, size_t k)
{
	entries[entries[k].previous].next = k;
	entries[entries[k].next].previous = k;
}
