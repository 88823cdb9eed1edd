/* Applies transactions to a model of the store, and undoes them. */
#include "tests/linearizability/store.h"

#include <assert.h>
#include <stdlib.h>

void lin_store_init(struct lin_store *store, size_t n_cells, size_t n_versions)
{
	*store = (struct lin_store){.n_cells = n_cells, .n_versions = n_versions};
	store->cells = lin_alloc(n_cells, sizeof *store->cells);
	for (size_t k = 0; k < n_cells; k++)
		store->cells[k] = (struct lin_cell){.revision = LIN_REVISION_NONE, .due = LIN_NEVER};
	store->sums = lin_alloc(n_cells + 1, sizeof *store->sums);
	store->waiting = lin_alloc(n_versions + 1, sizeof *store->waiting);
}

void lin_store_fini(struct lin_store *store)
{
	free(store->cells);
	free(store->sums);
	free(store->waiting);
	free(store->changes);
	*store = (struct lin_store){0};
}

/* Keys ------------------------------------------------------------------------------------------------------------------ */

/* Counts the existing keys whose id is lower than `id`. */
static uint64_t count_before(const struct lin_store *store, uint32_t id)
{
	uint64_t sum = 0;
	for (size_t k = id; k > 0; k &= k - 1)
		sum += store->sums[k];
	return sum;
}

uint64_t lin_store_count(const struct lin_store *store, uint32_t first, uint32_t after)
{
	return after <= first ? 0 : count_before(store, after) - count_before(store, first);
}

static void count_add(struct lin_store *store, uint32_t id, uint32_t difference)
{
	for (size_t k = (size_t)id + 1; k <= store->n_cells; k += k & -k)
		store->sums[k] += difference;
}

/* Returns the key's contribution to the hash of the whole store, or 0 if the key does not exist. */
static XXH128_hash_t cell_hash(uint32_t id, const struct lin_cell *cell)
{
	uint64_t parts[] = {id, cell->value, cell->revision, cell->due};
	return cell->value == 0 ? (XXH128_hash_t){0} : XXH3_128bits(parts, sizeof parts);
}

static void cell_set(struct lin_store *store, uint32_t id, const struct lin_cell *cell)
{
	struct lin_cell *place = &store->cells[id];
	XXH128_hash_t before = cell_hash(id, place);
	XXH128_hash_t after = cell_hash(id, cell);
	store->hash.low64 += after.low64 - before.low64;
	store->hash.high64 += after.high64 - before.high64;
	if ((place->value == 0) != (cell->value == 0))
		count_add(store, id, cell->value != 0 ? 1u : UINT32_MAX);
	*place = *cell;
}

static void cell_change(struct lin_store *store, uint32_t id, const struct lin_cell *cell)
{
	store->changes = lin_grow(store->changes, store->n_changes, &store->changes_capacity, sizeof *store->changes);
	store->changes[store->n_changes++] = (struct lin_change){.id = id, .before = store->cells[id]};
	cell_set(store, id, cell);
}

void lin_store_undo(struct lin_store *store, size_t n_changes)
{
	while (store->n_changes > n_changes) {
		const struct lin_change *change = &store->changes[--store->n_changes];
		cell_set(store, change->id, &change->before);
	}
}

static bool is_awaited(const struct lin_store *store, uint32_t id)
{
	const struct lin_cell *cell = &store->cells[id];
	return cell->version != 0 && store->waiting[cell->version] > 0;
}

static const struct lin_cell no_key = {.revision = LIN_REVISION_NONE, .due = LIN_NEVER};

bool lin_store_expire(struct lin_store *store, uint32_t id)
{
	assert(store->cells[id].value != 0);
	if (is_awaited(store, id))
		return false;
	cell_change(store, id, &no_key);
	return true;
}

void lin_store_await(struct lin_store *store, const struct lin_transaction *transaction)
{
	for (size_t k = 0; k < transaction->n_rules; k++)
		if (transaction->rules[k].kind == LIN_RULE_PRESENT)
			store->waiting[transaction->rules[k].version]++;
}

void lin_store_settle(struct lin_store *store, const struct lin_transaction *transaction)
{
	for (size_t k = 0; k < transaction->n_rules; k++)
		if (transaction->rules[k].kind == LIN_RULE_PRESENT)
			store->waiting[transaction->rules[k].version]--;
}

/* Conditions and changes ------------------------------------------------------------------------------------------------ */

static struct lin_need need_on_key(const struct lin_rule *rule, enum lin_need_kind kind)
{
	return (struct lin_need){.kind = kind, .first = rule->name->id, .after = rule->name->id + 1, .value = rule->value, .rule = rule};
}

/* Returns true if the rule's condition holds. Otherwise `*need` describes the change that could make it hold. */
static bool holds(const struct lin_store *store, const struct lin_rule *rule, bool fate_known, struct lin_need *need)
{
	if (rule->kind == LIN_RULE_COUNT) {
		uint64_t count = lin_store_count(store, rule->range->first, rule->range->after);
		*need = (struct lin_need){.kind = count > rule->number ? LIN_NEED_FEWER : LIN_NEED_MORE,
					  .first = rule->range->first,
					  .after = rule->range->after,
					  .value = count,
					  .rule = rule};
		return count == rule->number;
	}
	const struct lin_cell *cell = &store->cells[rule->name->id];
	if (rule->kind == LIN_RULE_ABSENT) {
		*need = need_on_key(rule, LIN_NEED_GONE);
		return cell->value == 0;
	}
	if (rule->kind == LIN_RULE_TTL) {
		*need = need_on_key(rule, LIN_NEED_CHANGE);
		return (cell->due == LIN_NEVER) == (rule->time == LIN_NEVER) && cell->due <= rule->time;
	}
	bool told = rule->revision != LIN_REVISION_NONE;
	*need = need_on_key(rule, told && fate_known ? LIN_NEED_NOTHING : LIN_NEED_VALUE);
	return cell->value != 0 && (rule->value == 0 || rule->value == cell->value) &&
	       (!told || rule->revision == cell->revision || (!fate_known && cell->revision == LIN_REVISION_NONE));
}

/* Applies a put, delete or expire. Returns false if an unplaced read must still see the key's current value. */
static bool change(struct lin_store *store, const struct lin_rule *rule, uint64_t revision)
{
	uint32_t id = rule->name->id;
	struct lin_cell cell = store->cells[id];
	if (rule->kind != LIN_RULE_PUT && cell.value == 0)
		return true;
	if (rule->kind == LIN_RULE_EXPIRE) {
		cell.due = rule->time;
		cell_change(store, id, &cell);
		return true;
	}
	/* A transaction may overwrite its own write, because readers see only its last value. */
	bool own = revision != LIN_REVISION_NONE && cell.revision == revision;
	if (is_awaited(store, id) && !own)
		return false;
	cell = (struct lin_cell){.value = rule->value, .revision = revision, .due = rule->time, .version = rule->version};
	cell_change(store, id, rule->kind == LIN_RULE_PUT ? &cell : &no_key);
	return true;
}

/* Returns true if at least one of the rules unless[1] to unless[unless->number] does not hold. */
static bool one_fails(const struct lin_store *store, const struct lin_rule *unless, struct lin_need *ret_need)
{
	struct lin_need ignored;
	for (uint64_t k = 1; k <= unless->number; k++)
		if (!holds(store, &unless[k], true, &ignored))
			return true;
	*ret_need = need_on_key(&unless[1], LIN_NEED_CHANGE);
	ret_need->rule = unless;
	return false;
}

enum lin_effect lin_store_apply(struct lin_store *store, const struct lin_transaction *transaction, bool fate_known, uint64_t revision,
				struct lin_need *ret_need)
{
	size_t n_changes = store->n_changes;
	bool possible = true;
	for (size_t k = 0; k < transaction->n_rules && possible; k++) {
		const struct lin_rule *rule = &transaction->rules[k];
		if (rule->kind == LIN_RULE_UNREAD)
			continue;
		if (rule->kind == LIN_RULE_UNLESS) {
			possible = one_fails(store, rule, ret_need);
			k += rule->number;
		} else if (rule->kind < LIN_RULE_PUT) {
			possible = holds(store, rule, fate_known, ret_need);
		} else {
			*ret_need = need_on_key(rule, LIN_NEED_NOTHING);
			possible = change(store, rule, revision);
		}
	}
	if (!possible) {
		lin_store_undo(store, n_changes);
		return LIN_BLOCKED;
	}
	return store->n_changes == n_changes ? LIN_UNCHANGED : LIN_CHANGED;
}
