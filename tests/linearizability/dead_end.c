/* Prints why an order of transactions cannot be continued. */
#include "tests/linearizability/order_internal.h"

#include <inttypes.h>

#define SHOWN 12u

static void write_cell(const struct search *search, const struct lin_name *name, FILE *file)
{
	const struct lin_cell *cell = &search->store.cells[name->id];
	lin_write_bytes(name->bytes, file);
	if (cell->value == 0) {
		fputs(" does not exist", file);
		return;
	}
	fputs(" exists", file);
	if (cell->revision != LIN_REVISION_NONE)
		fprintf(file, " with revision %" PRIu64, cell->revision);
}

static void write_reason(struct search *search, const struct lin_transaction *transaction, FILE *file)
{
	struct lin_need need;
	if (!has_turn(search, transaction)) {
		const struct lin_told *next = next_told(search);
		fprintf(file,
			next->n_reads > 0 ? "reads of revision %" PRIu64 " must come first"
					  : "the write with revision %" PRIu64 " must come first",
			next->revision);
		return;
	}
	lin_store_settle(&search->store, transaction);
	if (lin_store_apply(&search->store, transaction, true, transaction->place, &need) != LIN_BLOCKED)
		fputs("possible next, but leads nowhere either", file);
	else if (need.rule->kind == LIN_RULE_COUNT)
		fprintf(file, "there are %" PRIu64 " keys in its range", lin_store_count(&search->store, need.first, need.after));
	else if (need.rule->kind == LIN_RULE_UNLESS)
		fputs("what it checked holds", file);
	else if (need.rule->kind >= LIN_RULE_PUT)
		fputs("what it changes was read by one that cannot come before it", file);
	else if (need.rule->kind == LIN_RULE_TTL && search->store.cells[need.first].due != LIN_NEVER)
		fprintf(file, "its deadline is %" PRIu64 " or later", search->store.cells[need.first].due);
	else
		write_cell(search, need.rule->name, file);
}

void lin_write_dead_end(struct search *search, FILE *file)
{
	size_t shown = 0;
	fprintf(file, "  the longest order places %zu of %zu; the last of them, in this order:\n", search->n_placed, search->plan->n_known);
	for (size_t k = search->n_steps > SHOWN ? search->n_steps - SHOWN : 0; k < search->n_steps; k++) {
		fputs("      ", file);
		if (search->steps[k].transaction == NULL)
			fputs("a deadline passes", file);
		else
			lin_write_transaction(search->steps[k].transaction, file);
		fputc('\n', file);
	}
	fputs("  what can come next by time, and why it cannot:\n      ", file);
	lin_write_transaction(search->front, file);
	fputs("\n        returned first of these and must come before that; ", file);
	write_reason(search, search->front, file);
	fputc('\n', file);
	for (size_t k = search->entries[0].next; is_call(search, k) && shown < SHOWN; k = search->entries[k].next) {
		if (known_at(search, k) == search->front)
			continue;
		fputs("      ", file);
		lin_write_transaction(known_at(search, k), file);
		fputs("\n        ", file);
		write_reason(search, known_at(search, k), file);
		fputc('\n', file);
		shown++;
	}
}
