/* An iterative depth-first search for a serial order of transactions. Start reading at lin_order_search(). */
#include "tests/linearizability/order_internal.h"

#include <assert.h>
#include <stdlib.h>

/* Steps ------------------------------------------------------------------------------------------------------------------ */

static bool is_known(const struct lin_transaction *transaction)
{
	return transaction->outcome != LIN_UNKNOWN;
}

/* Returns true if real time allows the transaction to come next, because no unplaced transaction returned before it was called. */
static bool is_next_by_time(const struct search *search, const struct lin_transaction *transaction)
{
	return transaction->called < search->front->returned;
}

/* Marks the search state that this step leads to as visited. Returns false if the search has already failed from that state. */
static bool visit(struct search *search, const struct lin_transaction *transaction, size_t turn)
{
	XXH128_hash_t mark = transaction == NULL ? (XXH128_hash_t){0} : transaction->mark;
	uint64_t parts[] = {search->set.low64 + mark.low64, search->set.high64 + mark.high64, search->store.hash.low64,
			    search->store.hash.high64, turn};
	search->state = XXH3_128bits(parts, sizeof parts);
	if (lin_fingerprints_add(&search->visited, search->state))
		return true;
	search->place.failed |= *lin_fingerprints_note(&search->visited, search->state);
	return false;
}

static void push(struct search *search, enum stage stage, struct lin_transaction *transaction, size_t n_changes)
{
	search->steps = lin_grow(search->steps, search->n_steps, &search->steps_capacity, sizeof *search->steps);
	struct step *step = &search->steps[search->n_steps++];
	*step = (struct step){.cursor = search->cursor,
			      .place = search->place,
			      .state = search->state,
			      .n_changes = n_changes,
			      .transaction = transaction,
			      .next_told = search->next_told};
	step->cursor.stage = stage;
	if (transaction == NULL)
		return;
	search->set.low64 += transaction->mark.low64;
	search->set.high64 += transaction->mark.high64;
	if (is_known(transaction)) {
		size_t call = search->calls[transaction->index];
		lin_entry_remove(search->entries, call);
		lin_entry_remove(search->entries, search->entries[call].match);
		search->n_placed++;
	} else {
		search->placed[transaction->index] = true;
	}
}

static void pop(struct search *search)
{
	const struct step *step = &search->steps[--search->n_steps];
	struct lin_transaction *transaction = step->transaction;
	search->cursor = step->cursor;
	search->place = step->place;
	lin_store_undo(&search->store, step->n_changes);
	search->next_told = step->next_told;
	if (transaction == NULL)
		return;
	if (reads_state(transaction))
		search->reads[transaction->turn]++;
	search->set.low64 -= transaction->mark.low64;
	search->set.high64 -= transaction->mark.high64;
	if (is_known(transaction)) {
		size_t call = search->calls[transaction->index];
		lin_entry_restore(search->entries, search->entries[call].match);
		lin_entry_restore(search->entries, call);
		lin_store_await(&search->store, transaction);
		search->n_placed--;
	} else {
		search->placed[transaction->index] = false;
	}
}

/* Reads ------------------------------------------------------------------------------------------------------------------ */

/* Returns true if the transaction is read-only and its results match the current state. */
static bool can_read(struct search *search, const struct lin_transaction *transaction)
{
	struct lin_need ignored;
	return !transaction->writes && has_turn(search, transaction) &&
	       lin_store_apply(&search->store, transaction, true, LIN_REVISION_NONE, &ignored) == LIN_UNCHANGED;
}

/* Places every read that matches the current state. Then sets `front` to the unplaced transaction that returned earliest. */
static void place_reads(struct search *search)
{
	size_t previous = 0;
	size_t k = search->entries[0].next;
	while (k != 0 && is_call(search, k)) {
		struct lin_transaction *transaction = known_at(search, k);
		if (can_read(search, transaction)) {
			lin_store_settle(&search->store, transaction);
			push(search, STAGE_READ, transaction, search->store.n_changes);
			if (reads_state(transaction) && --search->reads[transaction->turn] == 0) {
				/* All reads of the current revision are placed. Rescan from the start, because reads of the next
				 * revision may have been skipped. */
				search->next_told++;
				previous = 0;
			}
		} else {
			previous = k;
		}
		k = search->entries[previous].next;
	}
	search->front = k == 0 ? NULL : known_at(search, k);
}

static void find_front(struct search *search)
{
	size_t k = search->entries[0].next;
	while (is_call(search, k))
		k = search->entries[k].next;
	search->front = known_at(search, k);
}

/* Why transactions are blocked ------------------------------------------------------------------------------------------- */

/* Does a dry run of the transaction. If the transaction is blocked, `ret_need` describes the change that it waits for. */
static enum lin_effect probe(struct search *search, const struct lin_transaction *transaction, struct lin_need *ret_need)
{
	size_t n_changes = search->store.n_changes;
	bool known = is_known(transaction);
	if (known)
		lin_store_settle(&search->store, transaction);
	enum lin_effect effect = lin_store_apply(&search->store, transaction, known, transaction->place, ret_need);
	lin_store_undo(&search->store, n_changes);
	if (known)
		lin_store_await(&search->store, transaction);
	return effect;
}

static void add_need(struct search *search, const struct lin_transaction *transaction)
{
	struct lin_need need;
	if (probe(search, transaction, &need) != LIN_BLOCKED || need.kind == LIN_NEED_NOTHING)
		return;
	search->needs = lin_grow(search->needs, search->n_needs, &search->needs_capacity, sizeof *search->needs);
	search->needs[search->n_needs++] = need;
}

/* Returns a set with the key `id` and all keys of the unplaced reads that saw its current value. The key cannot change until these reads
 * are placed. */
static uint64_t why_awaited(struct search *search, uint32_t id)
{
	uint32_t version = search->store.cells[id].version;
	uint64_t keys = lin_key_set(id, id + 1);
	for (size_t k = search->entries[0].next; version != 0 && is_call(search, k); k = search->entries[k].next) {
		const struct lin_transaction *transaction = known_at(search, k);
		for (size_t j = 0; j < transaction->n_rules; j++)
			if (transaction->rules[j].kind == LIN_RULE_PRESENT && transaction->rules[j].version == version)
				keys |= transaction->keys;
	}
	return keys;
}

static uint64_t why_needed(struct search *search, const struct lin_need *need)
{
	if (need->rule->kind >= LIN_RULE_PUT)
		return why_awaited(search, need->first);
	return lin_key_set(need->first, need->after);
}

/* Returns the set of keys that block the transaction in the current state. */
static uint64_t why_blocked(struct search *search, const struct lin_transaction *transaction)
{
	struct lin_need need;
	return probe(search, transaction, &need) == LIN_BLOCKED ? why_needed(search, &need) : transaction->keys;
}

/* Returns the keys that keep the search from advancing. They block either the transactions of the next revision or the unplaced
 * transaction that returned earliest. */
static uint64_t why_stuck(struct search *search)
{
	const struct lin_told *next = next_told(search);
	uint64_t keys = has_turn(search, search->front) ? why_blocked(search, search->front) : 0;
	if (next == NULL)
		return keys;
	if (next->n_reads == 0) {
		if (next->transaction == NULL)
			return UINT64_MAX;
		return is_next_by_time(search, next->transaction) ? keys | why_blocked(search, next->transaction) : keys;
	}
	for (size_t k = search->entries[0].next; is_call(search, k); k = search->entries[k].next)
		if (reads_state(known_at(search, k)) && has_turn(search, known_at(search, k)))
			keys |= why_blocked(search, known_at(search, k));
	return keys;
}

/* Returns true if the key does not exist, or may expire before the earliest unplaced transaction returns. */
static bool can_be_gone(const struct search *search, uint32_t id)
{
	const struct lin_cell *cell = &search->store.cells[id];
	return cell->value == 0 || cell->due <= search->front->return_time;
}

/* Returns true if the store's changes from index `n_changes` on leave a key in the range of `need` with a TTL that may have passed. */
static bool lets_key_expire(const struct search *search, const struct lin_need *need, size_t n_changes)
{
	for (size_t k = n_changes; k < search->store.n_changes; k++) {
		uint32_t id = search->store.changes[k].id;
		if (id >= need->first && id < need->after && search->store.cells[id].value != 0 && can_be_gone(search, id))
			return true;
	}
	return false;
}

/* Returns true if the store's changes from index `n_changes` on help to satisfy `need`. */
static bool meets(const struct search *search, const struct lin_need *need, size_t n_changes)
{
	if (need->kind == LIN_NEED_FEWER || need->kind == LIN_NEED_MORE) {
		uint64_t count = lin_store_count(&search->store, need->first, need->after);
		if (need->kind == LIN_NEED_MORE)
			return count > need->value;
		return count < need->value || lets_key_expire(search, need, n_changes);
	}
	for (size_t k = n_changes; k < search->store.n_changes; k++) {
		uint32_t id = search->store.changes[k].id;
		if (id < need->first || id >= need->after)
			continue;
		uint64_t value = search->store.cells[id].value;
		if (need->kind == LIN_NEED_GONE ? can_be_gone(search, id)
						: need->kind != LIN_NEED_VALUE || (need->value == 0 ? value != 0 : value == need->value))
			return true;
	}
	return false;
}

static bool writes_key_of(const struct lin_transaction *writer, const struct lin_transaction *transaction)
{
	for (size_t k = 0; k < writer->n_rules; k++)
		for (size_t j = 0; j < transaction->n_rules && writer->rules[k].kind >= LIN_RULE_PUT; j++)
			if (writer->rules[k].name == transaction->rules[j].name)
				return true;
	return false;
}

static bool has_several_keys(const struct lin_transaction *transaction)
{
	for (size_t k = 1; k < transaction->n_rules; k++)
		if (transaction->rules[k].name != transaction->rules[0].name)
			return true;
	return false;
}

/* Returns the keys that this transaction would change in a way that is visible even to a read that reports no revision. */
static uint64_t noticed_keys(const struct search *search, const struct lin_transaction *transaction)
{
	uint64_t keys = 0;
	for (size_t k = 0; k < transaction->n_rules; k++) {
		const struct lin_rule *rule = &transaction->rules[k];
		if (rule->kind < LIN_RULE_PUT)
			continue;
		bool exists = search->store.cells[rule->name->id].value != 0;
		if (rule->kind == LIN_RULE_PUT ? !exists || rule->time != LIN_NEVER || search->plan->reads_values : exists)
			keys |= lin_key_set(rule->name->id, rule->name->id + 1);
	}
	return keys;
}

/* Returns true if this multi-key transaction may have to be placed now, because an upcoming write changes one of its keys. */
static bool is_overtaken(const struct search *search, const struct lin_transaction *transaction)
{
	if (!has_several_keys(transaction) || (noticed_keys(search, transaction) & search->place.failed) == 0)
		return false;
	for (size_t k = search->entries[0].next; is_call(search, k); k = search->entries[k].next)
		if (writes_key_of(known_at(search, k), transaction))
			return true;
	/* Writes with an unknown outcome may be placed next, too. */
	for (size_t k = 0; k < search->plan->n_unknown && is_next_by_time(search, search->plan->unknown[k]); k++)
		if (!search->placed[k] && search->plan->unknown[k] != transaction && writes_key_of(search->plan->unknown[k], transaction))
			return true;
	return false;
}

/* Returns true if the search could gain from unblocking `transaction`, which is a write with an unknown outcome. */
static bool is_worth_a_need(const struct search *search, const struct lin_transaction *transaction)
{
	const struct lin_told *next = next_told(search);
	bool can_be_next = next != NULL && next->n_reads == 0 && next->transaction == NULL;
	if (can_be_next || transaction->place != LIN_REVISION_NONE || is_overtaken(search, transaction))
		return true;
	for (size_t k = 0; k < transaction->n_rules; k++)
		for (size_t j = 0; j < search->n_needs && transaction->rules[k].kind >= LIN_RULE_PUT; j++)
			if (transaction->rules[k].name->id >= search->needs[j].first &&
			    transaction->rules[k].name->id < search->needs[j].after)
				return true;
	return false;
}

/* Fills search->needs with the changes to keys that would unblock the transactions that may come next in the serial order. */
static void find_needs(struct search *search)
{
	const struct lin_plan *plan = search->plan;
	search->n_needs = 0;
	search->has_needs = true;
	for (size_t k = search->entries[0].next; is_call(search, k); k = search->entries[k].next) {
		const struct lin_transaction *transaction = known_at(search, k);
		if (has_turn(search, transaction))
			add_need(search, transaction);
	}
	for (size_t k = 0; k < plan->n_unknown && is_next_by_time(search, plan->unknown[k]); k++)
		if (!search->placed[k] && has_turn(search, plan->unknown[k]) && is_worth_a_need(search, plan->unknown[k]))
			add_need(search, plan->unknown[k]);
}

/* Alternatives ----------------------------------------------------------------------------------------------------------- */

/* Appends the write to the order, unless the write is blocked or leads to an already visited state. */
static bool try_write(struct search *search, struct lin_transaction *transaction, uint64_t revision)
{
	size_t n_changes = search->store.n_changes;
	size_t turn = search->next_told + (search->cursor.stage <= STAGE_GUESS_UNKNOWN);
	struct lin_need need;
	if (is_known(transaction))
		lin_store_settle(&search->store, transaction);
	enum lin_effect effect = lin_store_apply(&search->store, transaction, is_known(transaction), revision, &need);
	if (effect != LIN_BLOCKED && visit(search, transaction, turn)) {
		push(search, search->cursor.stage, transaction, n_changes);
		search->next_told = turn;
		return true;
	}
	lin_store_undo(&search->store, n_changes);
	if (is_known(transaction))
		lin_store_await(&search->store, transaction);
	if (effect == LIN_BLOCKED)
		search->place.failed |= why_needed(search, &need);
	return false;
}

static bool try_told(struct search *search)
{
	const struct lin_told *told = next_told(search);
	if (told == NULL || told->transaction == NULL || search->cursor.index > 0)
		return false;
	search->cursor.index = 1;
	if (!is_next_by_time(search, told->transaction))
		return false;
	search->place.narrow = true;
	if (try_write(search, told->transaction, told->revision))
		return true;
	struct lin_need need;
	/* Keep the search narrow unless the write is blocked. A write that is not blocked was rejected only because the search had
	 * already visited the resulting state. */
	search->place.narrow = probe(search, told->transaction, &need) != LIN_BLOCKED;
	return false;
}

static bool try_known(struct search *search, const struct lin_told *told)
{
	for (;;) {
		size_t k = search->entries[search->cursor.index].next;
		if (!is_call(search, k))
			return false;
		search->cursor.index = k;
		struct lin_transaction *transaction = known_at(search, k);
		if (!transaction->writes || transaction->place != LIN_REVISION_NONE)
			continue;
		if (told != NULL && !lin_writes_what_was_seen(search->plan, told, transaction))
			continue;
		lin_name_versions(search->plan, told, transaction);
		if (try_write(search, transaction, told == NULL ? LIN_REVISION_NONE : told->revision))
			return true;
	}
}

static bool can_help(const struct search *search, uint64_t keys)
{
	return search->thorough || (keys & (search->place.failed | search->place.stuck)) != 0;
}

static bool is_needed(struct search *search, struct lin_transaction *transaction)
{
	size_t n_changes = search->store.n_changes;
	struct lin_need need;
	enum lin_effect effect = lin_store_apply(&search->store, transaction, false, LIN_REVISION_NONE, &need);
	if (effect == LIN_BLOCKED)
		search->place.failed |= why_needed(search, &need);
	if (effect != LIN_CHANGED)
		return false;
	bool needed = false;
	for (size_t k = 0; k < search->n_needs && !needed; k++)
		needed = meets(search, &search->needs[k], n_changes);
	lin_store_undo(&search->store, n_changes);
	return needed || is_overtaken(search, transaction);
}

/* Counts the writes with an unknown outcome that were called early enough to be placed next. */
static size_t count_unknown(const struct search *search)
{
	size_t low = 0;
	size_t high = search->plan->n_unknown;
	while (low < high) {
		size_t middle = low + (high - low) / 2;
		if (is_next_by_time(search, search->plan->unknown[middle]))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* Tries the writes with an unknown outcome. The newest come first, because most writes take effect soon or never. */
static bool try_unknown(struct search *search, const struct lin_told *told)
{
	const struct lin_plan *plan = search->plan;
	bool several = search->cursor.stage == STAGE_UNKNOWN_MORE;
	for (size_t n = count_unknown(search); search->cursor.index < n;) {
		struct lin_transaction *transaction = plan->unknown[n - ++search->cursor.index];
		if (search->placed[transaction->index] || transaction->place != LIN_REVISION_NONE ||
		    (told == NULL && !can_help(search, transaction->changes)))
			continue;
		lin_name_versions(plan, told, transaction);
		if (told != NULL ? !lin_writes_what_was_seen(plan, told, transaction)
				 : has_several_keys(transaction) != several || !is_needed(search, transaction))
			continue;
		if (try_write(search, transaction, told == NULL ? LIN_REVISION_NONE : told->revision))
			return true;
	}
	return false;
}

static bool try_expiry(struct search *search)
{
	for (; search->cursor.index < search->n_needs; search->cursor.index++, search->cursor.id = 0) {
		const struct lin_need *need = &search->needs[search->cursor.index];
		if (need->kind != LIN_NEED_GONE && need->kind != LIN_NEED_FEWER && need->kind != LIN_NEED_CHANGE)
			continue;
		for (uint32_t id = need->first + search->cursor.id; id < need->after; id++) {
			size_t n_changes = search->store.n_changes;
			if (search->store.cells[id].value == 0 || !can_be_gone(search, id) || !can_help(search, lin_key_set(id, id + 1)))
				continue;
			if (!lin_store_expire(&search->store, id)) {
				search->place.failed |= why_awaited(search, id);
				continue;
			}
			if (!visit(search, NULL, search->next_told)) {
				lin_store_undo(&search->store, n_changes);
				continue;
			}
			search->cursor.id = id + 1 - need->first;
			push(search, STAGE_EXPIRY, NULL, n_changes);
			search->steps[search->n_steps - 1].expired = id;
			return true;
		}
	}
	return false;
}

static bool try_stage(struct search *search)
{
	const struct lin_told *next = next_told(search);
	const struct lin_told *told = next != NULL && next->n_reads == 0 && next->transaction == NULL ? next : NULL;
	switch (search->cursor.stage) {
	case STAGE_TOLD:
		return try_told(search);
	case STAGE_GUESS_KNOWN:
		return told != NULL && try_known(search, told);
	case STAGE_GUESS_UNKNOWN:
		return told != NULL && try_unknown(search, told);
	case STAGE_KNOWN:
		return try_known(search, NULL);
	case STAGE_EXPIRY:
	case STAGE_UNKNOWN:
	case STAGE_UNKNOWN_MORE:
		if (!search->has_needs)
			find_needs(search);
		return search->cursor.stage == STAGE_EXPIRY ? try_expiry(search) : try_unknown(search, NULL);
	case STAGE_END:
	case STAGE_READ:
		break;
	}
	return false;
}

static bool try_next(struct search *search)
{
	struct place *place = &search->place;
	for (;;) {
		if (search->cursor.stage == STAGE_EXPIRY && !place->entered) {
			place->entered = true;
			if (!place->narrow)
				place->stuck = why_stuck(search);
			place->pass = place->stuck | place->failed;
		}
		if (try_stage(search))
			return true;
		search->cursor = (struct cursor){.stage = search->cursor.stage + 1};
		if (search->cursor.stage < STAGE_END)
			continue;
		/* Give up if the last pass found no further keys that cause failures. Otherwise make another pass, because a skipped
		 * alternative may change one of the new keys. */
		if ((place->stuck | place->failed) == place->pass)
			return false;
		place->pass = place->stuck | place->failed;
		search->cursor.stage = STAGE_KNOWN;
	}
}

/* Backtracks to the most recent branching point. Returns false if there is no such point. */
static bool take_back(struct search *search)
{
	uint64_t why = search->place.stuck | search->place.failed;
	const struct step *step;
	do {
		if (search->n_steps == 0)
			return false;
		pop(search);
		step = &search->steps[search->n_steps];
	} while (step->cursor.stage == STAGE_READ);
	*lin_fingerprints_note(&search->visited, step->state) = why;
	uint64_t changed = step->transaction == NULL ? lin_key_set(step->expired, step->expired + 1) : step->transaction->changes;
	search->place.failed |= why;
	if (step->cursor.stage >= STAGE_EXPIRY && (changed & why) == 0) {
		/* The undone step changed none of the keys that made the search fail, so only steps that change those keys are tried
		 * instead. */
		search->place.stuck = 0;
		search->place.narrow = true;
	}
	search->has_needs = false;
	find_front(search);
	return true;
}

/* The search loop -------------------------------------------------------------------------------------------------------- */

static enum lin_verdict explore(struct search *search, size_t states_max)
{
	for (;;) {
		place_reads(search);
		if (search->front == NULL)
			return LIN_LINEARIZABLE;
		search->cursor = (struct cursor){.stage = STAGE_TOLD};
		search->place = (struct place){0};
		search->has_needs = false;
		if (try_next(search))
			continue;
		if (search->n_placed > search->result.n_placed)
			search->result.n_placed = search->n_placed;
		if (search->file != NULL && search->n_placed == search->explain) {
			lin_write_dead_end(search, search->file);
			return LIN_VIOLATION;
		}
		do {
			if (!take_back(search))
				return LIN_VIOLATION;
			if (search->visited.count > states_max)
				return LIN_GAVE_UP;
		} while (!try_next(search));
	}
}

static struct lin_order search_once(const struct lin_plan *plan, size_t states_max, size_t explain, FILE *file, bool thorough)
{
	struct search search = {.plan = plan, .explain = explain, .file = file, .thorough = thorough};
	struct lin_span *spans = lin_alloc(plan->n_known, sizeof *spans);
	for (size_t k = 0; k < plan->n_known; k++)
		spans[k] = (struct lin_span){plan->known[k]->called, plan->known[k]->returned};
	search.calls = lin_alloc(plan->n_known, sizeof *search.calls);
	search.entries = lin_entries_new(spans, plan->n_known, search.calls);
	free(spans);
	search.placed = lin_alloc(plan->n_unknown, sizeof *search.placed);
	search.reads = lin_alloc(plan->n_told, sizeof *search.reads);
	for (size_t k = 0; k < plan->n_told; k++)
		search.reads[k] = plan->told[k].n_reads;
	lin_store_init(&search.store, plan->n_names, plan->n_versions);
	lin_fingerprints_init(&search.visited);
	lin_fingerprints_keep_notes(&search.visited);
	for (size_t k = 0; k < plan->n_known; k++)
		lin_store_await(&search.store, plan->known[k]);
	search.result.verdict = explore(&search, states_max);
	search.result.states = search.visited.count;
	lin_fingerprints_fini(&search.visited);
	lin_store_fini(&search.store);
	free(search.needs);
	free(search.reads);
	free(search.placed);
	free(search.steps);
	free(search.entries);
	free(search.calls);
	return search.result;
}

/* Pruning can wrongly discard a valid order, so a failed search is repeated without pruning. The violation is reported unless that
 * second search finds an order within `states_max` states. */
struct lin_order lin_order_search(const struct lin_plan *plan, size_t states_max, size_t explain, FILE *file)
{
	struct lin_order order = search_once(plan, states_max, explain, file, false);
	if (order.verdict != LIN_VIOLATION || file != NULL)
		return order;
	struct lin_order again = search_once(plan, states_max, 0, NULL, true);
	return again.verdict == LIN_LINEARIZABLE ? again : order;
}
