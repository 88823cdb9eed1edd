#include "tests/unit/tests/linearizability/histories.h"

#include <stdio.h>
#include <stdlib.h>

/* Drawing --------------------------------------------------------------------------------------------------------------- */

static uint64_t random_state;

uint64_t histories_random(uint64_t bound)
{
	uint64_t z = (random_state += 0x9e3779b97f4a7c15u);
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
	return (z ^ (z >> 31)) % bound;
}

void histories_seed(uint64_t seed)
{
	random_state = seed;
}

struct cell {
	uint64_t value, revision, due;
};

struct model {
	struct cell cells[HISTORIES_KEYS_MAX];
	uint64_t revision, now;
};

static bool check_holds(const struct history_step *step, const struct cell *cell)
{
	if (step->kind == LIN_IF_VALUE)
		return cell->value == step->value;
	return step->revision == (cell->value == 0 ? 0 : cell->revision);
}

static void note(struct history_op *op, unsigned key, const struct cell *cell)
{
	op->seen[op->n_seen++] = (struct history_seen){.key = key, .value = cell->value, .revision = cell->value == 0 ? 0 : cell->revision};
}

/* Returns false if the whole operation fails because the key does not exist. */
static bool run_step(struct model *model, struct history_op *op, const struct history_step *step)
{
	struct cell *cell = &model->cells[step->key];
	uint64_t due = step->ttl == LIN_TTL_NONE ? UINT64_MAX : model->now + step->ttl;
	bool exists = cell->value != 0;
	bool alone = op->n_steps == 1;
	switch (step->kind) {
	case LIN_STEP_GET:
		note(op, step->key, cell);
		return true;
	case LIN_STEP_PUT:
		*cell = (struct cell){.value = step->value, .revision = model->revision, .due = due};
		return true;
	case LIN_STEP_DELETE:
		*cell = (struct cell){0};
		return exists || !alone;
	case LIN_STEP_EXPIRE:
		if (exists)
			cell->due = due;
		op->revision = cell->revision;
		return exists;
	case LIN_STEP_TTL:
		op->revision = cell->revision;
		op->number = cell->due == UINT64_MAX ? LIN_TTL_NONE : cell->due < model->now ? 0 : cell->due - model->now;
		return exists;
	case LIN_STEP_SCAN:
	case LIN_STEP_COUNT:
		op->number = 0;
		for (unsigned key = step->key; key < step->end && !op->more; key++)
			if (model->cells[key].value != 0) {
				op->number++;
				if (step->kind == LIN_STEP_SCAN)
					note(op, key, &model->cells[key]);
				op->more = step->kind == LIN_STEP_SCAN && op->n_seen == 5;
			}
		return true;
	case LIN_IF_REVISION:
	case LIN_IF_VALUE:
		break;
	}
	return true;
}

bool histories_writes(const struct history_op *op)
{
	for (size_t k = 0; k < op->n_steps; k++)
		if (op->steps[k].kind == LIN_STEP_PUT || op->steps[k].kind == LIN_STEP_DELETE)
			return true;
	return false;
}

/* Applies the operation to the model store and records the correct answer in `op`. */
static void take_effect(struct history_op *op, struct model *model)
{
	op->outcome = LIN_OK;
	for (size_t k = 0; k < op->n_steps; k++) {
		const struct history_step *step = &op->steps[k];
		const struct cell *cell = &model->cells[step->key];
		if ((step->kind != LIN_IF_REVISION && step->kind != LIN_IF_VALUE) || check_holds(step, cell))
			continue;
		op->outcome = LIN_MISMATCH;
		op->key = step->key;
		op->revision = cell->value == 0 ? 0 : cell->revision;
		return;
	}
	if (histories_writes(op))
		model->revision += 10;
	op->revision = model->revision;
	for (size_t k = 0; k < op->n_steps; k++)
		if (!run_step(model, op, &op->steps[k]))
			op->outcome = LIN_NOT_FOUND;
}

static struct history_step draw_write(const struct history_shape *shape, uint64_t unique)
{
	struct history_step step = {.kind = histories_random(4) == 0 ? LIN_STEP_DELETE : LIN_STEP_PUT,
				    .key = (unsigned)histories_random(shape->keys),
				    .value = shape->values == 0 ? unique : 1 + histories_random(shape->values),
				    .ttl = LIN_TTL_NONE};
	if (histories_random(100) < shape->ttl)
		step.ttl = histories_random(12);
	return step;
}

static struct history_step draw_check(const struct history_shape *shape, const struct model *model, unsigned key)
{
	const struct cell *cell = &model->cells[key];
	struct history_step step = {.kind = shape->revisions ? LIN_IF_REVISION : LIN_IF_VALUE, .key = key};
	if (histories_random(4) == 0)
		step.kind = LIN_IF_VALUE;
	step.value = cell->value == 0 ? 1 : cell->value;
	step.revision = cell->value == 0 ? 0 : cell->revision;
	return step;
}

static struct history_step draw_range(const struct history_shape *shape)
{
	unsigned key = (unsigned)histories_random(shape->keys);
	return (struct history_step){.kind = histories_random(2) == 0 ? LIN_STEP_SCAN : LIN_STEP_COUNT,
				     .key = key,
				     .end = key + 1 + (unsigned)histories_random(shape->keys - key)};
}

static void draw(struct history_op *op, const struct history_shape *shape, const struct model *model, uint64_t unique)
{
	unsigned key = (unsigned)histories_random(shape->keys);
	uint64_t kind = histories_random(10);
	op->n_steps = 1;
	if (kind < 2) { /* a single get, put or delete */
		op->plain = true;
		op->steps[0] = kind == 0 ? (struct history_step){.kind = LIN_STEP_GET, .key = key} : draw_write(shape, unique);
		op->steps[0].ttl = LIN_TTL_NONE;
	} else if (kind == 2) { /* compare-and-swap */
		op->plain = true;
		op->steps[0] = draw_check(shape, model, key);
		op->steps[1] = (struct history_step){.kind = LIN_STEP_PUT, .key = key, .value = unique, .ttl = LIN_TTL_NONE};
		op->n_steps = 2;
	} else if (kind == 3) {
		op->steps[0] = draw_range(shape);
	} else if (kind == 4 && shape->ttl > 0) {
		op->steps[0] = (struct history_step){.kind = histories_random(2) == 0 ? LIN_STEP_EXPIRE : LIN_STEP_TTL,
						     .key = key,
						     .ttl = histories_random(3) == 0 ? LIN_TTL_NONE : histories_random(12)};
	} else {
		op->n_steps = 0;
		while (histories_random(2) == 0 && op->n_steps < 2)
			op->steps[op->n_steps++] = draw_check(shape, model, (unsigned)histories_random(shape->keys));
		do {
			op->steps[op->n_steps++] =
				histories_random(2) == 0
					? draw_write(shape, unique)
					: (struct history_step){.kind = LIN_STEP_GET, .key = (unsigned)histories_random(shape->keys)};
		} while (op->n_steps < HISTORIES_STEPS_MAX && histories_random(3) != 0);
	}
}

void histories_conceal(struct history_op *op)
{
	if (op->outcome != LIN_MISMATCH || op->revision != 0)
		op->revision = LIN_REVISION_NONE;
	for (size_t k = 0; k < op->n_seen; k++)
		if (op->seen[k].revision != 0)
			op->seen[k].revision = LIN_REVISION_NONE;
}

static void expire_some(struct model *model, const struct history_shape *shape)
{
	unsigned key = (unsigned)histories_random(shape->keys);
	if (model->cells[key].value != 0 && model->cells[key].due <= model->now)
		model->cells[key] = (struct cell){0};
}

void histories_draw(struct history_op *ops, size_t n, const struct history_shape *shape)
{
	enum { IDLE, CALLED, DONE } phases[64] = {IDLE};
	struct history_op *current[64] = {NULL};
	struct history_op *late[16];
	size_t n_late = 0;
	struct model model = {.revision = 10};
	size_t begun = 0;
	unsigned unknown = 0;
	for (size_t finished = 0; finished < n;) {
		unsigned client = (unsigned)histories_random(shape->clients);
		struct history_op *op = current[client];
		expire_some(&model, shape);
		if (n_late > 0 && histories_random(4) == 0) {
			take_effect(late[--n_late], &model);
			late[n_late]->outcome = LIN_UNKNOWN;
		}
		if (phases[client] == IDLE && begun < n) {
			op = current[client] = &ops[begun++];
			*op = (struct history_op){.client = client, .called = model.now++};
			draw(op, shape, &model, begun);
			phases[client] = CALLED;
			if (histories_writes(op) && histories_random(100) < shape->unknown && unknown < shape->unknown_max && n_late < 16) {
				unknown++;
				op->outcome = LIN_UNKNOWN;
				op->returned = UINT64_MAX;
				if (histories_random(3) != 0)
					late[n_late++] = op;
				phases[client] = IDLE;
				finished++;
			}
		} else if (phases[client] == CALLED) {
			take_effect(op, &model);
			if (!shape->revisions)
				histories_conceal(op);
			phases[client] = DONE;
		} else if (phases[client] == DONE) {
			op->returned = model.now++;
			phases[client] = IDLE;
			finished++;
		}
	}
}

void histories_spoil(struct history_op *ops, size_t n)
{
	struct history_op *a = &ops[histories_random(n)];
	const struct history_op *b = &ops[histories_random(n)];
	switch (histories_random(6)) {
	case 0: /* make operation `a` read the value that operation `b` read */
		if (a->n_seen > 0 && b->n_seen > 0 && !a->more) {
			unsigned key = a->seen[0].key;
			a->seen[0] = b->seen[histories_random(b->n_seen)];
			a->seen[0].key = key;
			if (a->steps[0].kind == LIN_STEP_SCAN && a->seen[0].value == 0)
				a->seen[0] = (struct history_seen){.key = key, .value = 1, .revision = LIN_REVISION_NONE};
		}
		break;
	case 1: /* change the value that operation `a` wrote */
		a->steps[a->n_steps - 1].value = b->steps[b->n_steps - 1].value + (b->steps[b->n_steps - 1].value == 0);
		break;
	case 2: /* drop a key from a scan, or change a count */
		if (a->steps[0].kind == LIN_STEP_SCAN && a->n_seen > 1 && a->outcome == LIN_OK)
			a->n_seen--;
		if (a->steps[0].kind == LIN_STEP_COUNT)
			a->number = a->number > 0 ? a->number - 1 : 1;
		break;
	case 3: /* give operation `a` the revision of operation `b` */
		if (a->outcome == LIN_OK && b->outcome == LIN_OK && a->revision != 0 && b->revision != 0)
			a->revision = b->revision;
		break;
	case 4: /* change the key of the last step */
		if (a->n_steps > 1 && !a->plain)
			a->steps[a->n_steps - 1].key = b->steps[0].key;
		break;
	case 5: /* make a read miss its key, or halve a reported TTL */
		if (a->n_seen > 0 && a->steps[0].kind != LIN_STEP_SCAN)
			a->seen[a->n_seen - 1] = (struct history_seen){.key = a->seen[a->n_seen - 1].key};
		if (a->steps[0].kind == LIN_STEP_TTL && a->number != LIN_TTL_NONE)
			a->number /= 2;
		break;
	}
}

/* Feeding --------------------------------------------------------------------------------------------------------------- */

static char names[HISTORIES_KEYS_MAX + 1][3];

static struct lin_bytes name_of(unsigned key)
{
	(void)snprintf(names[key], sizeof names[key], "%02u", key);
	return (struct lin_bytes){names[key], 2};
}

static uint64_t feed_plain_call(struct lin_checker *checker, const struct history_op *op)
{
	const struct history_step *first = &op->steps[0];
	const struct history_step *last = &op->steps[op->n_steps - 1];
	struct lin_call call = {.time = op->called, .client = op->client, .key = name_of(first->key)};
	call.kind = op->n_steps == 2		     ? LIN_CAS
		    : first->kind == LIN_STEP_GET    ? LIN_GET
		    : first->kind == LIN_STEP_DELETE ? LIN_DELETE
						     : LIN_PUT;
	call.value = (struct lin_bytes){&last->value, sizeof last->value};
	call.expects_value = call.kind == LIN_CAS && first->kind == LIN_IF_VALUE;
	call.expected = first->revision;
	call.wanted = (struct lin_bytes){&first->value, sizeof first->value};
	return lin_invoke(checker, &call);
}

static void feed_plain_return(struct lin_checker *checker, uint64_t id, const struct history_op *op)
{
	struct lin_return result = {.time = op->returned, .outcome = op->outcome, .revision = op->revision};
	if (op->steps[0].kind == LIN_STEP_GET) {
		result.outcome = op->seen[0].revision == 0 ? LIN_NOT_FOUND : LIN_OK;
		result.value = (struct lin_bytes){&op->seen[0].value, sizeof op->seen[0].value};
		result.revision = op->seen[0].revision;
	}
	lin_return(checker, id, &result);
}

static uint64_t feed_call(struct lin_checker *checker, const struct history_op *op)
{
	struct lin_step steps[HISTORIES_STEPS_MAX];
	if (op->plain)
		return feed_plain_call(checker, op);
	for (size_t k = 0; k < op->n_steps; k++) {
		const struct history_step *step = &op->steps[k];
		steps[k] = (struct lin_step){.kind = step->kind,
					     .key = name_of(step->key),
					     .end = name_of(step->end),
					     .value = {&step->value, sizeof step->value},
					     .revision = step->revision,
					     .ttl = step->ttl};
	}
	struct lin_steps call = {.time = op->called, .client = op->client, .steps = steps, .n_steps = op->n_steps};
	return lin_invoke_steps(checker, &call);
}

static void feed_return(struct lin_checker *checker, uint64_t id, const struct history_op *op)
{
	struct lin_item items[HISTORIES_KEYS_MAX];
	if (op->plain) {
		feed_plain_return(checker, id, op);
		return;
	}
	for (size_t k = 0; k < op->n_seen; k++)
		items[k] = (struct lin_item){.key = name_of(op->seen[k].key),
					     .value = {&op->seen[k].value, sizeof op->seen[k].value},
					     .revision = op->seen[k].revision};
	struct lin_answer answer = {.time = op->returned,
				    .outcome = op->outcome,
				    .revision = op->revision,
				    .key = name_of(op->key),
				    .items = items,
				    .n_items = op->n_seen,
				    .more = op->more,
				    .number = op->number};
	assert_true(lin_answer_fits(checker, id, &answer));
	lin_return_steps(checker, id, &answer);
}

struct event {
	uint64_t time;
	size_t op;
	bool is_call;
};

static int compare_events(const void *a, const void *b)
{
	const struct event *x = a;
	const struct event *y = b;
	return x->time < y->time ? -1 : x->time > y->time;
}

struct lin_checker *histories_feed(const struct history_op *ops, size_t n, const struct lin_options *options)
{
	struct lin_checker *checker = lin_new(options);
	uint64_t *ids = calloc(n, sizeof *ids);
	struct event *events = calloc(2 * n, sizeof *events);
	size_t count = 0;
	for (size_t k = 0; k < n; k++) {
		events[count++] = (struct event){ops[k].called, k, true};
		if (ops[k].returned != UINT64_MAX)
			events[count++] = (struct event){ops[k].returned, k, false};
	}
	qsort(events, count, sizeof *events, compare_events);
	for (size_t k = 0; k < count; k++) {
		const struct history_op *op = &ops[events[k].op];
		if (events[k].is_call)
			ids[events[k].op] = feed_call(checker, op);
		else
			feed_return(checker, ids[events[k].op], op);
	}
	free(events);
	free(ids);
	return checker;
}

enum lin_verdict histories_judge(const struct history_op *ops, size_t n, const struct lin_options *options)
{
	struct lin_checker *checker = histories_feed(ops, n, options);
	enum lin_verdict verdict = lin_finish(checker);
	lin_free(checker);
	return verdict;
}
