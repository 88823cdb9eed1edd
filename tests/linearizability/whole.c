/* Collects all single-key and multi-key operations of a history, and runs the search for a serial order on them. */
#include "tests/linearizability/whole.h"

#include "tests/linearizability/order.h"

#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

struct lin_whole {
	void *tree; /* tsearch(3) tree of the key names */
	struct lin_name **names;
	size_t n_names, names_capacity;
	struct lin_transaction **transactions;
	size_t n_transactions, transactions_capacity;
};

struct lin_whole *lin_whole_new(void)
{
	return lin_alloc(1, sizeof(struct lin_whole));
}

struct lin_whole *lin_whole_free(struct lin_whole *whole)
{
	if (whole == NULL)
		return NULL;
	for (size_t k = 0; k < whole->n_transactions; k++)
		lin_transaction_free(whole->transactions[k]);
	free(whole->transactions);
	free(whole->names);
	tdestroy(whole->tree, free);
	free(whole);
	return NULL;
}

static int compare_names(const void *a, const void *b)
{
	const struct lin_name *x = a;
	const struct lin_name *y = b;
	if (x->bytes.size != y->bytes.size)
		return x->bytes.size < y->bytes.size ? -1 : 1;
	return memcmp(x->bytes.data, y->bytes.data, x->bytes.size);
}

static struct lin_name *name_get(void *arg, struct lin_bytes bytes)
{
	struct lin_whole *whole = arg;
	struct lin_name wanted = {.bytes = bytes};
	struct lin_name **found = tfind(&wanted, &whole->tree, compare_names);
	if (found != NULL)
		return *found;
	struct lin_name *name = lin_alloc(1, sizeof *name + bytes.size);
	memcpy(name + 1, bytes.data, bytes.size);
	name->bytes = (struct lin_bytes){.data = name + 1, .size = bytes.size};
	void *node = tsearch(name, &whole->tree, compare_names);
	assert(node != NULL);
	whole->names = lin_grow(whole->names, whole->n_names, &whole->names_capacity, sizeof(struct lin_name *));
	whole->names[whole->n_names++] = name;
	return name;
}

struct lin_transaction *lin_whole_invoke(struct lin_whole *whole, const struct lin_steps *call, uint64_t position)
{
	struct lin_transaction *transaction = lin_transaction_new(call, position, name_get, whole);
	whole->transactions =
		lin_grow(whole->transactions, whole->n_transactions, &whole->transactions_capacity, sizeof(struct lin_transaction *));
	whole->transactions[whole->n_transactions++] = transaction;
	return transaction;
}

void lin_whole_return(struct lin_whole *whole, struct lin_transaction *transaction, const struct lin_answer *answer, uint64_t position)
{
	lin_transaction_return(transaction, answer, position, name_get, whole);
}

/* Checking --------------------------------------------------------------------------------------------------------------- */

static int compare_calls(const void *a, const void *b)
{
	const struct lin_transaction *const *x = a;
	const struct lin_transaction *const *y = b;
	return (*x)->called < (*y)->called ? -1 : (*x)->called > (*y)->called;
}

/* All operations of the history as transactions, sorted by call time. */
struct collection {
	struct lin_transaction **all;
	size_t n;
	struct lin_transaction **made; /* owned; transactions converted from single-key operations */
	size_t n_made;
	struct lin_plan *plan;
};

static struct collection collect(struct lin_whole *whole, const struct lin_checker *checker)
{
	struct collection collection = {0};
	size_t n = whole->n_transactions;
	for (size_t k = 0; k < checker->n_keys; k++)
		collection.n_made += checker->keys[k]->recent.count;
	collection.all = lin_alloc(n + collection.n_made, sizeof(struct lin_transaction *));
	collection.made = lin_alloc(collection.n_made, sizeof(struct lin_transaction *));
	if (n > 0)
		memcpy(collection.all, whole->transactions, n * sizeof(struct lin_transaction *));
	size_t made = 0;
	for (size_t k = 0; k < checker->n_keys; k++) {
		const struct lin_key *key = checker->keys[k];
		struct lin_name *name = name_get(whole, key->name);
		assert(key->forgotten == 0);
		for (size_t j = 0; j < key->recent.count; j++)
			collection.all[n++] = collection.made[made++] = lin_transaction_of(key->recent.items[j], name);
	}
	qsort(collection.all, n, sizeof(struct lin_transaction *), compare_calls);
	collection.n = n;
	collection.plan = lin_plan_new(collection.all, n, whole->names, whole->n_names);
	return collection;
}

static void collection_fini(struct collection *collection)
{
	lin_plan_free(collection->plan);
	for (size_t k = 0; k < collection->n_made; k++)
		lin_transaction_free(collection->made[k]);
	free(collection->made);
	free(collection->all);
}

enum lin_verdict lin_whole_check(struct lin_whole *whole, const struct lin_checker *checker, uint64_t *states)
{
	struct collection collection = collect(whole, checker);
	enum lin_verdict verdict = LIN_VIOLATION;
	if (collection.plan->impossible == NULL) {
		struct lin_order order = lin_order_search(collection.plan, checker->options.states_max, 0, NULL);
		*states += order.states;
		verdict = order.verdict;
	}
	collection_fini(&collection);
	return verdict;
}

void lin_whole_explain(struct lin_whole *whole, const struct lin_checker *checker, FILE *file)
{
	struct collection collection = collect(whole, checker);
	const struct lin_plan *plan = collection.plan;
	if (plan->impossible != NULL) {
		fprintf(file, "  %s:\n", plan->impossible);
		for (size_t k = 0; k < 2 && plan->witnesses[k] != NULL; k++) {
			fputs("      ", file);
			lin_write_transaction(plan->witnesses[k], file);
			fputc('\n', file);
		}
	} else {
		size_t states_max = checker->options.states_max;
		struct lin_order order = lin_order_search(plan, states_max, 0, NULL);
		(void)lin_order_search(plan, states_max, order.n_placed, file);
	}
	collection_fini(&collection);
}
