/*
 * A brute-force linearizability checker that tries every order. It shares no logic with the real checker.
 */
#include "tests/unit/tests/linearizability/every_order.h"

#include "common/base/assert.h"

#define BRUTE_RULES 32u

/* The state of a key. `write` is the index of the brute_mark for the key's last write. That write's revision is checked when the order
 * is complete. */
struct brute_cell {
	uint64_t value, due;
	size_t write;
};

/* A write or a read in the order being tried. The revision is 0 if no client saw it. */
struct brute_mark {
	bool is_read;
	uint64_t revision;
};

/* A constraint on the revision of a write. If `must` is true, the write's revision must equal `revision` or be unknown. If `must` is
 * false, the write's revision must differ from `revision`. */
struct brute_rule {
	size_t write;
	uint64_t revision;
	bool must;
};

struct brute {
	const struct history_op *ops;
	size_t n;
	bool used[EVERY_ORDER_OPS_MAX];
	struct brute_cell cells[4];
	struct brute_mark marks[EVERY_ORDER_OPS_MAX + 1];
	size_t n_marks;
	struct brute_rule rules[BRUTE_RULES];
	size_t n_rules;
};

static bool brute_revisions_fit(const struct brute *brute)
{
	uint64_t last = 0;
	for (size_t k = 0; k < brute->n_marks; k++) {
		const struct brute_mark *mark = &brute->marks[k];
		if (mark->revision == 0)
			continue;
		if (mark->revision < last || (mark->revision == last && !mark->is_read))
			return false;
		last = mark->revision;
	}
	for (size_t k = 0; k < brute->n_rules; k++) {
		uint64_t revision = brute->marks[brute->rules[k].write].revision;
		if (brute->rules[k].must ? revision != 0 && revision != brute->rules[k].revision : revision == brute->rules[k].revision)
			return false;
	}
	return true;
}

static bool pin(struct brute *brute, size_t write, uint64_t revision)
{
	uint64_t *known = &brute->marks[write].revision;
	if (revision == LIN_REVISION_NONE)
		return true;
	if (*known != 0 && *known != revision)
		return false;
	*known = revision;
	return true;
}

static bool sees(struct brute *brute, unsigned key, const struct history_seen *seen)
{
	const struct brute_cell *cell = &brute->cells[key];
	if (seen->revision == 0)
		return cell->value == 0;
	return cell->value == seen->value && pin(brute, cell->write, seen->revision);
}

/* Returns true if the step's condition holds. If the operation's outcome is unknown, a condition on the revision is checked later, when
 * the order is complete. */
static bool brute_check(struct brute *brute, const struct history_step *step, bool known)
{
	const struct brute_cell *cell = &brute->cells[step->key];
	if (step->kind == LIN_IF_VALUE)
		return cell->value == step->value;
	if (step->revision == 0 || cell->value == 0)
		return step->revision == 0 && cell->value == 0;
	if (known)
		return pin(brute, cell->write, step->revision);
	brute->rules[brute->n_rules++] = (struct brute_rule){.write = cell->write, .revision = step->revision, .must = true};
	return true;
}

/* Returns true if one of the operation's conditions on op->key can fail. A condition on the key's revision is checked later, when all
 * operations have been put in order. */
static bool brute_fails(struct brute *brute, const struct history_op *op)
{
	const struct brute_cell *cell = &brute->cells[op->key];
	const struct history_step *by_revision = NULL;
	for (size_t k = 0; k < op->n_steps; k++) {
		const struct history_step *step = &op->steps[k];
		if (step->key != op->key || (step->kind != LIN_IF_VALUE && step->kind != LIN_IF_REVISION))
			continue;
		if (step->kind == LIN_IF_VALUE ? cell->value != step->value : (step->revision == 0) != (cell->value == 0))
			return true;
		if (step->kind == LIN_IF_REVISION && step->revision != 0) {
			if (by_revision != NULL && by_revision->revision != step->revision)
				return true;
			by_revision = step;
		}
	}
	if (by_revision == NULL)
		return false;
	brute->rules[brute->n_rules++] = (struct brute_rule){.write = cell->write, .revision = by_revision->revision};
	return true;
}

static bool brute_mismatch(struct brute *brute, const struct history_op *op)
{
	for (size_t k = 0; op->steps[k].key != op->key; k++)
		if (!brute_check(brute, &op->steps[k], true))
			return false;
	const struct brute_cell *cell = &brute->cells[op->key];
	if (op->revision == 0 ? cell->value != 0
			      : op->revision != LIN_REVISION_NONE && (cell->value == 0 || !pin(brute, cell->write, op->revision)))
		return false;
	return brute_fails(brute, op);
}

static bool brute_range(struct brute *brute, const struct history_op *op)
{
	const struct history_step *step = &op->steps[0];
	unsigned end = op->more ? op->seen[op->n_seen - 1].key + 1 : step->end;
	uint64_t count = 0;
	for (unsigned key = step->key; key < end; key++)
		count += brute->cells[key].value != 0;
	for (size_t k = 0; k < op->n_seen; k++)
		if (!sees(brute, op->seen[k].key, &op->seen[k]))
			return false;
	return count == (step->kind == LIN_STEP_SCAN ? op->n_seen : op->number);
}

/* Applies a step. Returns false if its effect contradicts what the client saw. */
static bool brute_step(struct brute *brute, const struct history_op *op, const struct history_step *step, size_t write, size_t *n_seen)
{
	struct brute_cell *cell = &brute->cells[step->key];
	uint64_t due = step->ttl == LIN_TTL_NONE ? UINT64_MAX : op->called + step->ttl;
	bool known = op->outcome != LIN_UNKNOWN;
	switch (step->kind) {
	case LIN_STEP_GET:
		return !known || sees(brute, step->key, &op->seen[(*n_seen)++]);
	case LIN_STEP_PUT:
		*cell = (struct brute_cell){.value = step->value, .due = due, .write = write};
		return true;
	case LIN_STEP_DELETE:
		if (op->n_steps == 1 && cell->value == 0)
			return false;
		cell->value = 0;
		return true;
	case LIN_STEP_EXPIRE:
		cell->due = due;
		return cell->value != 0 && pin(brute, cell->write, op->revision);
	case LIN_STEP_TTL:
		return cell->value != 0 && pin(brute, cell->write, op->revision) &&
		       (cell->due == UINT64_MAX) == (op->number == LIN_TTL_NONE) &&
		       (cell->due == UINT64_MAX || op->returned + op->number >= cell->due);
	case LIN_STEP_SCAN:
	case LIN_STEP_COUNT:
		return brute_range(brute, op);
	case LIN_IF_REVISION:
	case LIN_IF_VALUE:
		break;
	}
	return brute_check(brute, step, known);
}

/* Returns false if the operation cannot be next in the order. */
static bool brute_apply(struct brute *brute, const struct history_op *op)
{
	if (op->outcome == LIN_MISMATCH)
		return brute_mismatch(brute, op);
	if (op->outcome == LIN_NOT_FOUND)
		return brute->cells[op->steps[0].key].value == 0;
	bool of_key = op->steps[0].kind == LIN_STEP_EXPIRE || op->steps[0].kind == LIN_STEP_TTL;
	bool plain_get = op->plain && op->steps[0].kind == LIN_STEP_GET;
	bool told = op->outcome == LIN_OK && op->revision != LIN_REVISION_NONE && !of_key && !plain_get;
	size_t write = brute->n_marks++;
	size_t n_seen = 0;
	brute->marks[write] = (struct brute_mark){.is_read = !histories_writes(op), .revision = told ? op->revision : 0};
	for (size_t k = 0; k < op->n_steps; k++)
		if (!brute_step(brute, op, &op->steps[k], write, &n_seen))
			return false;
	return true;
}

static bool brute_search(struct brute *brute);

/* Tries to expire each key whose deadline may pass before the next operation returns. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as there are operations and keys, and the plainest way to write it */
static bool brute_expire(struct brute *brute)
{
	uint64_t until = UINT64_MAX;
	for (size_t k = 0; k < brute->n; k++)
		if (!brute->used[k] && brute->ops[k].returned < until)
			until = brute->ops[k].returned;
	for (size_t key = 0; key < 4; key++) {
		struct brute_cell before = brute->cells[key];
		if (before.value == 0 || before.due > until || before.due == UINT64_MAX)
			continue;
		brute->cells[key].value = 0;
		if (brute_search(brute))
			return true;
		brute->cells[key] = before;
	}
	return false;
}

/* NOLINTNEXTLINE(misc-no-recursion): the depth is bounded by the number of operations and keys */
static bool brute_search(struct brute *brute)
{
	bool complete = true;
	for (size_t k = 0; k < brute->n; k++)
		if (!brute->used[k] && brute->ops[k].outcome != LIN_UNKNOWN)
			complete = false;
	if (complete)
		return brute_revisions_fit(brute);
	for (size_t k = 0; k < brute->n; k++) {
		bool first = !brute->used[k];
		for (size_t j = 0; j < brute->n && first; j++)
			if (!brute->used[j] && brute->ops[j].returned < brute->ops[k].called)
				first = false;
		if (!first)
			continue;
		struct brute before = *brute;
		brute->used[k] = true;
		if (brute_apply(brute, &brute->ops[k]) && brute_search(brute))
			return true;
		*brute = before;
	}
	return brute_expire(brute);
}

bool every_order_explains(const struct history_op *ops, size_t n)
{
	struct brute brute = {.ops = ops, .n = n};
	raft_assert(n <= EVERY_ORDER_OPS_MAX);
	return brute_search(&brute);
}
