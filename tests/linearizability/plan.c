/* Sorts and indexes a history to prepare the search for a serial order. Start reading at lin_plan_new(). */
#include "tests/linearizability/plan.h"

#include <stdlib.h>
#include <string.h>

/* Sorts an array. Unlike qsort(), this accepts a NULL `base` if `n` is 0. */
static void sort(void *base, size_t n, size_t size, int (*compare)(const void *, const void *))
{
	if (n > 1)
		qsort(base, n, size, compare);
}

static int compare_numbers(uint64_t a, uint64_t b)
{
	return a < b ? -1 : a > b;
}

static void impossible(struct lin_plan *plan, const char *why, const struct lin_transaction *first, const struct lin_transaction *second)
{
	if (plan->impossible != NULL)
		return;
	plan->impossible = why;
	plan->witnesses[0] = first;
	plan->witnesses[1] = second;
}

/* Names ----------------------------------------------------------------------------------------------------------------- */

static int compare_bytes(struct lin_bytes a, struct lin_bytes b)
{
	size_t size = a.size < b.size ? a.size : b.size;
	int order = size == 0 ? 0 : memcmp(a.data, b.data, size);
	return order != 0 ? order : compare_numbers(a.size, b.size);
}

static int compare_names(const void *a, const void *b)
{
	const struct lin_name *const *x = a;
	const struct lin_name *const *y = b;
	return compare_bytes((*x)->bytes, (*y)->bytes);
}

/* Returns the index of the first name that is greater than or equal to `bytes`. */
static uint32_t first_id(struct lin_name *const *names, size_t n, struct lin_bytes bytes)
{
	size_t low = 0;
	while (low < n) {
		size_t middle = low + (n - low) / 2;
		if (compare_bytes(names[middle]->bytes, bytes) < 0)
			low = middle + 1;
		else
			n = middle;
	}
	return (uint32_t)low;
}

static void number_names(struct lin_name **names, size_t n_names, struct lin_transaction **transactions, size_t n)
{
	sort(names, n_names, sizeof(struct lin_name *), compare_names);
	for (size_t k = 0; k < n_names; k++)
		names[k]->id = (uint32_t)k;
	for (size_t k = 0; k < n; k++)
		for (size_t j = 0; j < transactions[k]->n_rules; j++) {
			struct lin_range *range = transactions[k]->rules[j].range;
			if (range == NULL)
				continue;
			range->first = first_id(names, n_names, range->from);
			range->after = range->end.size == 0 ? (uint32_t)n_names : first_id(names, n_names, range->end);
		}
}

/* Transactions ---------------------------------------------------------------------------------------------------------- */

/* Returns a hash that identifies the transaction. Identical writes with an unknown outcome get equal hashes, because they are
 * interchangeable. */
static XXH128_hash_t mark_of(const struct lin_transaction *transaction)
{
	if (transaction->outcome != LIN_UNKNOWN)
		return XXH3_128bits(&transaction->called, sizeof transaction->called);
	XXH128_hash_t mark = {0};
	for (size_t k = 0; k < transaction->n_rules; k++) {
		const struct lin_rule *rule = &transaction->rules[k];
		uint64_t parts[] = {mark.low64, mark.high64, (uint64_t)rule->kind, rule->name->id, rule->value, rule->revision, rule->time};
		mark = XXH3_128bits(parts, sizeof parts);
	}
	return mark;
}

static void collect_keys(struct lin_transaction *transaction)
{
	transaction->keys = transaction->changes = 0;
	for (size_t k = 0; k < transaction->n_rules; k++) {
		struct lin_rule *rule = &transaction->rules[k];
		uint64_t keys = 0;
		rule->version = rule->only_version = 0; /* an earlier check of this history may have set these fields */
		if (rule->range != NULL)
			keys = lin_key_set(rule->range->first, rule->range->after);
		else if (rule->name != NULL)
			keys = lin_key_set(rule->name->id, rule->name->id + 1);
		transaction->keys |= keys;
		if (rule->kind >= LIN_RULE_PUT)
			transaction->changes |= keys;
	}
}

/* Splits the transactions by known and unknown outcome. Failed operations and reads without a reply are dropped. */
static void sort_by_fate(struct lin_plan *plan, struct lin_transaction **transactions, size_t n)
{
	plan->known = lin_alloc(n, sizeof(struct lin_transaction *));
	plan->unknown = lin_alloc(n, sizeof(struct lin_transaction *));
	for (size_t k = 0; k < n; k++) {
		struct lin_transaction *transaction = transactions[k];
		bool is_known = transaction->outcome != LIN_UNKNOWN;
		if (transaction->outcome == LIN_FAILED || (!is_known && !transaction->writes))
			continue;
		transaction->index = (uint32_t)(is_known ? plan->n_known : plan->n_unknown);
		transaction->place = is_known && transaction->writes ? transaction->revision : LIN_REVISION_NONE;
		transaction->mark = mark_of(transaction);
		collect_keys(transaction);
		if (is_known)
			plan->known[plan->n_known++] = transaction;
		else
			plan->unknown[plan->n_unknown++] = transaction;
	}
}

/* Revisions ------------------------------------------------------------------------------------------------------------- */

static int compare_told(const void *a, const void *b)
{
	const struct lin_told *x = a;
	const struct lin_told *y = b;
	int order = compare_numbers(x->revision, y->revision);
	return order != 0 ? order : compare_numbers(x->n_reads, y->n_reads);
}

static void list_told(struct lin_plan *plan)
{
	plan->told = lin_alloc(2 * plan->n_known + plan->n_seen, sizeof *plan->told);
	for (size_t k = 0; k < plan->n_known; k++)
		if (plan->known[k]->place != LIN_REVISION_NONE)
			plan->told[plan->n_told++] = (struct lin_told){.revision = plan->known[k]->place, .transaction = plan->known[k]};
	sort(plan->told, plan->n_told, sizeof *plan->told, compare_told);
	for (size_t k = 1; k < plan->n_told; k++)
		if (plan->told[k].revision == plan->told[k - 1].revision)
			impossible(plan, "two writes have the same revision", plan->told[k - 1].transaction, plan->told[k].transaction);
}

static int compare_seen(const void *a, const void *b)
{
	const struct lin_seen *x = a;
	const struct lin_seen *y = b;
	if (x->revision != y->revision)
		return compare_numbers(x->revision, y->revision);
	if (x->id != y->id)
		return compare_numbers(x->id, y->id);
	return compare_numbers(x->value, y->value);
}

/* If rule `k` observed a key's revision, adds that revision to plan->seen. Failed conditions are skipped. Returns the index of the next
 * rule. */
static size_t see_rule(struct lin_plan *plan, struct lin_transaction *reader, size_t k, bool count_only)
{
	struct lin_rule *rule = &reader->rules[k];
	if (rule->kind == LIN_RULE_UNLESS)
		return k + 1 + rule->number;
	if (rule->kind == LIN_RULE_PRESENT && rule->revision != LIN_REVISION_NONE) {
		if (!count_only)
			plan->seen[plan->n_seen] = (struct lin_seen){
				.revision = rule->revision, .id = rule->name->id, .value = rule->value, .rule = rule, .reader = reader};
		plan->n_seen++;
	}
	return k + 1;
}

static void list_seen(struct lin_plan *plan)
{
	for (int pass = 0; pass < 2; pass++) {
		if (pass == 1)
			plan->seen = lin_alloc(plan->n_seen, sizeof *plan->seen);
		plan->n_seen = 0;
		for (size_t k = 0; k < plan->n_known; k++)
			for (size_t j = 0; j < plan->known[k]->n_rules;)
				j = see_rule(plan, plan->known[k], j, pass == 0);
	}
	sort(plan->seen, plan->n_seen, sizeof *plan->seen, compare_seen);
	for (size_t k = 0; k < plan->n_seen; k++) {
		struct lin_seen *seen = &plan->seen[k];
		if (k == 0 || seen->revision != seen[-1].revision || seen->id != seen[-1].id)
			plan->n_versions++;
		seen->version = seen->rule->version = (uint32_t)plan->n_versions;
	}
}

/* Writes whose client did not learn the revision ------------------------------------------------------------------------ */

static int compare_untold(const void *a, const void *b)
{
	const struct lin_untold *x = a;
	const struct lin_untold *y = b;
	if (x->id != y->id)
		return compare_numbers(x->id, y->id);
	if (x->value != y->value)
		return compare_numbers(x->value, y->value);
	return compare_numbers(x->transaction->called, y->transaction->called);
}

static void list_untold_of(struct lin_plan *plan, struct lin_transaction *transaction, bool count_only)
{
	if (transaction->place != LIN_REVISION_NONE)
		return;
	for (size_t k = 0; k < transaction->n_rules; k++) {
		if (transaction->rules[k].kind != LIN_RULE_PUT)
			continue;
		if (!count_only)
			plan->untold[plan->n_untold] = (struct lin_untold){
				.id = transaction->rules[k].name->id, .value = transaction->rules[k].value, .transaction = transaction};
		plan->n_untold++;
	}
}

static void list_untold(struct lin_plan *plan)
{
	for (int pass = 0; pass < 2; pass++) {
		if (pass == 1)
			plan->untold = lin_alloc(plan->n_untold, sizeof *plan->untold);
		plan->n_untold = 0;
		for (size_t k = 0; k < plan->n_known; k++)
			list_untold_of(plan, plan->known[k], pass == 0);
		for (size_t k = 0; k < plan->n_unknown; k++)
			list_untold_of(plan, plan->unknown[k], pass == 0);
	}
	sort(plan->untold, plan->n_untold, sizeof *plan->untold, compare_untold);
}

/* Returns the hash of the last value that the transaction writes to the key. Returns 0 if the key is not written, or is deleted. */
static uint64_t value_written(const struct lin_transaction *transaction, uint32_t id)
{
	uint64_t value = 0;
	for (size_t k = 0; k < transaction->n_rules; k++)
		if (transaction->rules[k].kind >= LIN_RULE_PUT && transaction->rules[k].kind != LIN_RULE_EXPIRE &&
		    transaction->rules[k].name->id == id)
			value = transaction->rules[k].value;
	return value;
}

bool lin_writes_what_was_seen(const struct lin_plan *plan, const struct lin_told *told, const struct lin_transaction *transaction)
{
	for (size_t k = 0; k < told->n_seen; k++) {
		const struct lin_seen *seen = &plan->seen[told->first_seen + k];
		uint64_t value = value_written(transaction, seen->id);
		if (seen->reader != transaction && (value == 0 || (seen->value != 0 && seen->value != value)))
			return false;
	}
	return true;
}

void lin_name_versions(const struct lin_plan *plan, const struct lin_told *told, struct lin_transaction *transaction)
{
	for (size_t k = 0; k < transaction->n_rules; k++) {
		struct lin_rule *rule = &transaction->rules[k];
		if (rule->kind != LIN_RULE_PUT)
			continue;
		rule->version = rule->only_version;
		for (size_t j = 0; told != NULL && j < told->n_seen && rule->version == 0; j++)
			if (plan->seen[told->first_seen + j].id == rule->name->id)
				rule->version = plan->seen[told->first_seen + j].version;
	}
}

/* Returns the index of the first element of plan->untold that writes `value` to the key. A `value` of 0 matches any value. */
static size_t first_untold(const struct lin_plan *plan, uint32_t id, uint64_t value)
{
	size_t low = 0;
	size_t high = plan->n_untold;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		const struct lin_untold *untold = &plan->untold[middle];
		if (untold->id < id || (untold->id == id && untold->value < value))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Counts the writes that may have produced `told->revision`, and stops counting at 2. Stores one such write in `*ret_one`. */
static size_t find_writers(const struct lin_plan *plan, const struct lin_told *told, struct lin_transaction **ret_one)
{
	/* Prefer a read that returned a value, because the value narrows the search. */
	const struct lin_seen *seen = &plan->seen[told->first_seen];
	for (size_t k = 1; k < told->n_seen && seen->value == 0; k++)
		seen = &plan->seen[told->first_seen + k];
	uint64_t seen_by = LIN_NEVER;
	for (size_t k = 0; k < told->n_seen; k++)
		if (plan->seen[told->first_seen + k].reader->returned < seen_by)
			seen_by = plan->seen[told->first_seen + k].reader->returned;
	size_t found = 0;
	for (size_t k = first_untold(plan, seen->id, seen->value); k < plan->n_untold && found < 2; k++) {
		const struct lin_untold *untold = &plan->untold[k];
		if (untold->id != seen->id || (seen->value != 0 && untold->value != seen->value))
			break;
		if (untold->transaction->place != LIN_REVISION_NONE || untold->transaction->called > seen_by ||
		    untold->transaction == *ret_one || !lin_writes_what_was_seen(plan, told, untold->transaction))
			continue;
		*ret_one = untold->transaction;
		found++;
	}
	return found;
}

/* Adds a revision that is known only from a read. If exactly one write can have produced it, that write gets the revision. */
static void add_told(struct lin_plan *plan, struct lin_told told)
{
	size_t found = find_writers(plan, &told, &told.transaction);
	if (found == 0)
		impossible(plan, "nobody can have written what this saw", plan->seen[told.first_seen].reader, NULL);
	if (found == 1) {
		told.transaction->place = told.revision;
		lin_name_versions(plan, &told, told.transaction);
	} else {
		told.transaction = NULL;
	}
	plan->told[plan->n_told++] = told;
}

/* Matches each revision that a read saw with its write, and checks that the keys and values agree. */
static void match_seen(struct lin_plan *plan)
{
	size_t n_answered = plan->n_told;
	size_t at = 0;
	for (size_t k = 0; k < plan->n_seen;) {
		struct lin_told told = {.revision = plan->seen[k].revision, .first_seen = k};
		while (k < plan->n_seen && plan->seen[k].revision == told.revision)
			k++;
		told.n_seen = k - told.first_seen;
		while (at < n_answered && plan->told[at].revision < told.revision)
			at++;
		if (at == n_answered || plan->told[at].revision != told.revision) {
			add_told(plan, told);
			continue;
		}
		told.transaction = plan->told[at].transaction;
		plan->told[at] = told;
		lin_name_versions(plan, &told, told.transaction);
		if (!lin_writes_what_was_seen(plan, &told, told.transaction))
			impossible(plan, "the write with this revision did not write what was seen of it",
				   plan->seen[told.first_seen].reader, told.transaction);
	}
}

static bool reads_state(const struct lin_transaction *transaction)
{
	return !transaction->writes && transaction->revision != LIN_REVISION_NONE;
}

static int compare_states(const void *a, const void *b)
{
	const struct lin_transaction *const *x = a;
	const struct lin_transaction *const *y = b;
	return compare_numbers((*x)->revision, (*y)->revision);
}

/* Adds an event to plan->told for each store revision that a read reported, and sorts these events in between the writes. */
static void add_reads(struct lin_plan *plan)
{
	struct lin_transaction **reads = lin_alloc(plan->n_known, sizeof(struct lin_transaction *));
	size_t n = 0;
	for (size_t k = 0; k < plan->n_known; k++)
		if (reads_state(plan->known[k]))
			reads[n++] = plan->known[k];
	sort(reads, n, sizeof(struct lin_transaction *), compare_states);
	for (size_t k = 0; k < n; k++) {
		if (k == 0 || reads[k]->revision != reads[k - 1]->revision)
			plan->told[plan->n_told++] = (struct lin_told){.revision = reads[k]->revision};
		plan->told[plan->n_told - 1].n_reads++;
	}
	sort(plan->told, plan->n_told, sizeof *plan->told, compare_told);
	size_t turn = 0;
	for (size_t k = 0; k < n; k++) {
		while (plan->told[turn].n_reads == 0 || plan->told[turn].revision != reads[k]->revision)
			turn++;
		reads[k]->turn = turn;
	}
	free(reads);
}

/* Values ---------------------------------------------------------------------------------------------------------------- */

static int compare_puts(const void *a, const void *b)
{
	const struct lin_rule *const *x = a;
	const struct lin_rule *const *y = b;
	if ((*x)->name != (*y)->name)
		return compare_numbers((*x)->name->id, (*y)->name->id);
	return compare_numbers((*x)->value, (*y)->value);
}

static size_t collect_puts(struct lin_transaction **transactions, size_t n, struct lin_rule **ret_puts)
{
	size_t count = 0;
	for (size_t k = 0; k < n; k++)
		for (size_t j = 0; j < transactions[k]->n_rules; j++) {
			struct lin_rule *rule = &transactions[k]->rules[j];
			if (rule->kind != LIN_RULE_PUT)
				continue;
			if (ret_puts != NULL)
				ret_puts[count] = rule;
			count++;
		}
	return count;
}

/* Links a read that returned no revision to the put that wrote its value, if exactly one such put exists. */
static void name_value(struct lin_plan *plan, struct lin_rule *read, struct lin_rule **puts, size_t n)
{
	size_t low = 0;
	size_t high = n;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		if (compare_puts(&puts[middle], &read) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == n || compare_puts(&puts[low], &read) != 0 || (low + 1 < n && compare_puts(&puts[low + 1], &read) == 0))
		return;
	if (puts[low]->version == 0)
		puts[low]->version = (uint32_t)++plan->n_versions;
	read->version = puts[low]->only_version = puts[low]->version;
}

static void name_values(struct lin_plan *plan)
{
	size_t n = collect_puts(plan->known, plan->n_known, NULL) + collect_puts(plan->unknown, plan->n_unknown, NULL);
	struct lin_rule **puts = lin_alloc(n, sizeof(struct lin_rule *));
	size_t n_known = collect_puts(plan->known, plan->n_known, puts);
	(void)collect_puts(plan->unknown, plan->n_unknown, puts + n_known);
	sort(puts, n, sizeof(struct lin_rule *), compare_puts);
	for (size_t k = 0; k < plan->n_known; k++)
		for (size_t j = 0; j < plan->known[k]->n_rules; j++) {
			struct lin_rule *rule = &plan->known[k]->rules[j];
			if (rule->kind == LIN_RULE_UNLESS)
				j += rule->number;
			else if (rule->kind == LIN_RULE_PRESENT && rule->version == 0 && rule->value != 0) {
				plan->reads_values = true;
				name_value(plan, rule, puts, n);
			}
		}
	free(puts);
}

/* Time ------------------------------------------------------------------------------------------------------------------ */

static int compare_returns(const void *a, const void *b)
{
	const struct lin_transaction *const *x = a;
	const struct lin_transaction *const *y = b;
	return compare_numbers((*x)->returned, (*y)->returned);
}

/* Returns the highest revision that the store is known to have reached when the transaction ran. */
static uint64_t revision_reached(const struct lin_transaction *transaction)
{
	uint64_t told = transaction->writes ? transaction->place : transaction->revision;
	uint64_t revision = told == LIN_REVISION_NONE ? 0 : told;
	for (size_t k = 0; k < transaction->n_rules; k++) {
		const struct lin_rule *rule = &transaction->rules[k];
		if (rule->version != 0 && rule->kind == LIN_RULE_PRESENT && rule->revision != LIN_REVISION_NONE &&
		    rule->revision > revision)
			revision = rule->revision;
	}
	return revision;
}

/* Checks real-time order: a transaction must not have a lower revision than any transaction that returned before its call. */
static void compare_with_time(struct lin_plan *plan)
{
	struct lin_transaction **returned = lin_alloc(plan->n_known, sizeof(struct lin_transaction *));
	memcpy(returned, plan->known, plan->n_known * sizeof(struct lin_transaction *));
	sort(returned, plan->n_known, sizeof(struct lin_transaction *), compare_returns);
	const struct lin_transaction *highest = NULL;
	uint64_t reached = 0;
	size_t at = 0;
	for (size_t k = 0; k < plan->n_known; k++) {
		const struct lin_transaction *next = plan->known[k];
		for (; returned[at]->returned < next->called; at++)
			if (revision_reached(returned[at]) > reached) {
				highest = returned[at];
				reached = revision_reached(highest);
			}
		uint64_t revision = next->writes ? next->place : next->revision;
		if (revision < reached || (next->writes && revision == reached && reached > 0))
			impossible(plan, "the second was called after the first returned, and is at a lower revision", highest, next);
	}
	free(returned);
}

struct lin_plan *lin_plan_new(struct lin_transaction **transactions, size_t n_transactions, struct lin_name **names, size_t n_names)
{
	struct lin_plan *plan = lin_alloc(1, sizeof *plan);
	plan->n_names = n_names;
	number_names(names, n_names, transactions, n_transactions);
	sort_by_fate(plan, transactions, n_transactions);
	list_seen(plan);
	list_told(plan);
	list_untold(plan);
	match_seen(plan);
	name_values(plan);
	add_reads(plan);
	compare_with_time(plan);
	return plan;
}

struct lin_plan *lin_plan_free(struct lin_plan *plan)
{
	if (plan == NULL)
		return NULL;
	free(plan->known);
	free(plan->unknown);
	free(plan->told);
	free(plan->seen);
	free(plan->untold);
	free(plan);
	return NULL;
}
