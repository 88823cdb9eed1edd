#include "kv/client/line/txn.h"

#include "kv/client/line/operations.h"

#define GUARDS_MAX 128U		   /* Each operation searches the guards, so their number is limited. */
#define GUARD_BYTES_PER_WORK 4096U /* Comparing two names costs as much as GUARD_OVERHEAD further bytes. */
#define GUARD_OVERHEAD 128U

/* A condition that the codec adds, so that the client gets a mismatch that names the key, instead of a general error. */
struct guard {
	struct bytes key;
	enum kv_condition condition;
};

struct txn_parser {
	struct parser *parser;
	struct bytes next_name; /* the name of the next operation, if the previous one had to read it */
	size_t size;		/* the encoded size of the steps and the guards */
	unsigned n_checks, n_guards;
	struct guard *guards;
};

struct operation_syntax {
	const char *name;
	void (*read)(struct txn_parser *txn, uint8_t variant);
	uint8_t variant; /* the condition or the operation of the step */
	const char *usage;
};

/* Operations ------------------------------------------------------------------------------------------- */

static void read_check(struct txn_parser *txn, uint8_t condition)
{
	struct parser *parser = txn->parser;
	struct kv_step step = {.operation = KV_STEP_CHECK, .condition = condition};
	struct bytes key = condition == KV_IF_AT_MOST ? as_bound(parser, need(parser)) : as_key(parser, need(parser)), word;
	if (condition == KV_IF_EQUAL) {
		word = as_value(parser, need(parser));
		step.wanted = word.data;
		step.wanted_size = (uint32_t)word.size;
	} else if (condition == KV_IF_ATTACHED || condition == KV_IF_AVAILABLE) {
		set_anchor(&step, as_key(parser, need(parser)));
	} else if (condition == KV_IF_REVISION || condition == KV_IF_AT_MOST) {
		word = need(parser);
		if (!line_read_u64(&word, &step.revision))
			reject_if(parser, parser->usage);
	}
	if (txn->n_checks++ < parser->call->n_steps)
		reject_if(parser, "conditions such as if and equal must come before all other operations; nothing was written");
	line_add_step(parser, step, key, FORM_STEPS);
}

/* Releases before 0.7 read `put -l x get k` as a put of the key "-l" and a get, and that meaning stays. Returns true if `word` could follow
 * a put in these releases. */
static bool ends_put(const struct bytes *word)
{
	return word->data == NULL || line_word_is(word, "get") || line_word_is(word, "put") || line_word_is(word, "delete") ||
	       line_word_is(word, "expire");
}

static void read_put(struct txn_parser *txn, uint8_t operation)
{
	struct parser *parser = txn->parser;
	struct kv_step step = operation == KV_STEP_PUT ? PUT_STEP : UPDATE_STEP;
	struct bytes word = need(parser);
	for (size_t k = 0; k < strlen(PUT_OPTION_LETTERS) && line_is_put_option(&word); k++) {
		struct bytes option = word, argument = need(parser);
		bool may_be_key = step.operation == KV_STEP_PUT && (k > 0 || !line_word_is(&option, "-t"));
		word = next(parser);
		if (may_be_key && ends_put(&word)) {
			txn->next_name = word;
			line_add_put(parser, step, option, argument, FORM_STEPS);
			return;
		}
		line_read_put_option(parser, &step, option, argument);
	}
	if (word.data == NULL)
		reject_if(parser, parser->usage);
	word = as_key(parser, after_options(parser, word, step.operation == KV_STEP_PUT ? NULL : UNKNOWN_OPTION_TEXT));
	line_add_put(parser, step, word, need(parser), FORM_STEPS);
}

static void read_key(struct txn_parser *txn, uint8_t operation)
{
	const struct kv_step step = {.operation = operation, .flags = operation != KV_STEP_DELETE ? KV_STEP_VALUE : 0};
	line_add_step(txn->parser, step, as_key(txn->parser, need(txn->parser)), FORM_STEPS);
}

static void read_stat(struct txn_parser *txn, uint8_t operation)
{
	line_add_step(txn->parser, (struct kv_step){.operation = operation}, as_key(txn->parser, need(txn->parser)), FORM_STEPS);
}

static void read_clear(struct txn_parser *txn, uint8_t operation)
{
	const struct kv_step step = {.operation = operation, .first = KV_REMOVED_KEYS_MAX};
	const struct bytes prefix = need(txn->parser);
	if (prefix.size == 0)
		reject_if(txn->parser, LINE_EMPTY_PREFIX_TEXT);
	line_add_step(txn->parser, step, as_bound(txn->parser, prefix), FORM_STEPS);
}

static void read_expire(struct txn_parser *txn, uint8_t variant)
{
	(void)variant;
	line_read_expire(txn->parser, FORM_STEPS);
}

static void read_lease(struct txn_parser *txn, uint8_t variant)
{
	struct bytes verb = need(txn->parser);
	(void)variant;
	line_read_lease_change(txn->parser, &verb);
}

static const struct operation_syntax operations[] = {
	{"if", read_check, KV_IF_REVISION, "usage: if KEY REVISION; 0 means that the key must not exist"},
	{"put", read_put, KV_STEP_PUT, "usage: put KEY VALUE, or put -t TTL KEY VALUE, or put -l LEASE KEY VALUE"},
	{"get", read_key, KV_STEP_GET, "usage: get KEY"},
	{"delete", read_key, KV_STEP_DELETE, "usage: delete KEY"},
	{"equal", read_check, KV_IF_EQUAL, "usage: equal KEY VALUE"},
	{"expire", read_expire, 0, "usage: expire KEY TTL, or expire KEY never"},
	{"inspect", read_key, KV_STEP_INSPECT, "usage: inspect KEY"},
	{"stat", read_stat, KV_STEP_INSPECT, "usage: stat KEY"},
	{"update", read_put, KV_STEP_SET, "usage: update [-t TTL] [-l LEASE] [-f FLAGS] KEY VALUE"},
	{"clear", read_clear, KV_STEP_CLEAR, "usage: clear PREFIX"},
	{"lease", read_lease, 0, "usage: lease grant NAME TTL, lease renew NAME, or lease revoke NAME"},
	{"alive", read_check, KV_IF_ALIVE, "usage: alive LEASE"},
	{"unleased", read_check, KV_IF_UNLEASED, "usage: unleased KEY"},
	{"owned", read_check, KV_IF_ATTACHED, "usage: owned KEY LEASE"},
	{"available", read_check, KV_IF_AVAILABLE, "usage: available KEY LEASE"},
	{"undelayed", read_check, KV_IF_UNDELAYED, "usage: undelayed KEY"},
	{"atmost", read_check, KV_IF_AT_MOST, "usage: atmost PREFIX NUMBER"},
};

static void read_operation(struct txn_parser *txn, const struct bytes *name)
{
	for (size_t k = 0; name->size > 0 && k < sizeof operations / sizeof *operations; k++) {
		if (name->data[0] != (uint8_t)operations[k].name[0] || !line_word_is(name, operations[k].name))
			continue;
		txn->parser->usage = operations[k].usage;
		operations[k].read(txn, operations[k].variant);
		return;
	}
	reject_if(txn->parser, "an operation begins with if, equal, get, put, delete or expire, or another word that 'help' lists; put a "
			       "value with spaces in double quotes");
}

/* Guards ----------------------------------------------------------------------------------------------- */

static struct kv_step guard_step(const struct guard *guard)
{
	return (struct kv_step){.operation = KV_STEP_CHECK,
				.condition = (uint8_t)guard->condition,
				.revision = guard->condition == KV_IF_AT_MOST ? KV_REMOVED_KEYS_MAX : 0,
				.key = guard->key.data,
				.key_size = (uint16_t)guard->key.size};
}

/* Only the first operation that names a lease gets a guard, so that a transaction can grant a lease and then use it. */
static void add_guard(struct txn_parser *txn, enum kv_condition condition, const uint8_t *key, size_t size)
{
	const struct guard guard = {.key = {key, size}, .condition = condition};
	txn->parser->input->work += (uint32_t)(txn->n_guards * (size + GUARD_OVERHEAD) / GUARD_BYTES_PER_WORK);
	for (const struct guard *other = txn->guards; other < txn->guards + txn->n_guards; other++)
		if ((other->condition == KV_IF_AT_MOST) == (condition == KV_IF_AT_MOST) && line_compare(&other->key, &guard.key) == 0)
			return;
	if (txn->n_guards == GUARDS_MAX) {
		reject(txn->parser, LINE_E_TOO_BIG,
		       "the transaction names more than 128 leases and prefixes; nothing was written. Split it into several transactions");
		return;
	}
	const struct kv_step step = guard_step(&guard);
	txn->guards[txn->n_guards++] = guard;
	txn->size += kv_step_size(&step);
}

static void guard_operation(struct txn_parser *txn, const struct kv_step *step)
{
	if (step->operation == KV_STEP_GRANT)
		add_guard(txn, KV_IF_ABSENT, step->key, step->key_size);
	else if (step->operation == KV_STEP_RENEW || step->operation == KV_STEP_REVOKE)
		add_guard(txn, KV_IF_ALIVE, step->key, step->key_size);
	else if (step->operation == KV_STEP_SET && step->anchor_size > 0)
		add_guard(txn, KV_IF_ALIVE, step->anchor, step->anchor_size);
	else if (step->operation == KV_STEP_CLEAR)
		add_guard(txn, KV_IF_AT_MOST, step->key, step->key_size);
}

enum name_state { NAME_FREE, NAME_OF_LEASE, NAME_OF_KEY };

static bool is_name(struct bytes name, const uint8_t *key, size_t size)
{
	return size == name.size && memcmp(name.data, key, size) == 0;
}

/* Applies an operation to the state of a lease's name. Returns why the store would skip that operation, or NULL. */
static const char *follow_name(struct bytes name, const struct kv_step *step, enum name_state *state)
{
	uint8_t operation = step->operation;
	bool is_named = operation == KV_STEP_CLEAR
				? step->key_size == 0 || (step->key_size <= name.size && memcmp(name.data, step->key, step->key_size) == 0)
				: is_name(name, step->key, step->key_size);
	bool needs_lease =
		is_named ? operation == KV_STEP_RENEW || operation == KV_STEP_REVOKE : is_name(name, step->anchor, step->anchor_size);
	if (needs_lease && *state != NAME_OF_LEASE)
		return "an earlier operation ends this lease; nothing was written";
	if (!is_named)
		return NULL;
	if (operation == KV_STEP_GRANT && *state != NAME_FREE)
		return "an earlier operation uses the name of this lease; nothing was written";
	if (operation == KV_STEP_EXPIRE && step->deadline != KV_DEADLINE_NONE && *state == NAME_OF_LEASE)
		return KV_KEY_IS_LEASED_TEXT "; nothing was written";
	if (operation == KV_STEP_GRANT)
		*state = NAME_OF_LEASE;
	else if (operation == KV_STEP_REVOKE || operation == KV_STEP_DELETE || operation == KV_STEP_CLEAR)
		*state = NAME_FREE;
	else if (operation == KV_STEP_SET || (operation == KV_STEP_PUT && (step->deadline != KV_DEADLINE_KEEP || *state == NAME_FREE)))
		*state = NAME_OF_KEY;
	return NULL;
}

/* A guard holds only when the transaction begins. This rejects a transaction that invalidates the guard itself. */
static void check_guard(const struct txn_parser *txn, const struct guard *guard)
{
	struct parser *parser = txn->parser;
	enum name_state state = guard->condition == KV_IF_ALIVE ? NAME_OF_LEASE : NAME_FREE;
	parser->input->work += (uint32_t)(parser->call->n_steps * 2 * (guard->key.size + GUARD_OVERHEAD) / GUARD_BYTES_PER_WORK);
	for (size_t k = txn->n_checks; k < parser->call->n_steps && !parser->failed; k++) {
		reject_if(parser, follow_name(guard->key, &parser->call->steps[k], &state));
		if (parser->failed)
			parser->input->problem.step = (uint16_t)(k + 1);
	}
}

/* Inserts the guards between the client's conditions and its operations. */
static void insert_guards(const struct txn_parser *txn)
{
	struct parser *parser = txn->parser;
	struct line_protocol *protocol = parser->protocol;
	size_t n_operations = parser->call->n_steps - txn->n_checks;
	for (unsigned k = 0; k < txn->n_guards; k++)
		if (txn->guards[k].condition != KV_IF_AT_MOST)
			check_guard(txn, &txn->guards[k]);
	for (unsigned k = 0; k < txn->n_guards; k++)
		line_add_step(parser, guard_step(&txn->guards[k]), txn->guards[k].key, FORM_STEPS); /* This only grows the array. */
	if (parser->failed)
		return;
	struct kv_step *first = protocol->steps + txn->n_checks;
	memmove(first + txn->n_guards, first, n_operations * sizeof *first);
	for (unsigned k = 0; k < txn->n_guards; k++)
		first[k] = guard_step(&txn->guards[k]);
	protocol->guards = (struct line_guards){.first = (uint16_t)txn->n_checks, .n = (uint16_t)txn->n_guards};
	parser->call->context = &protocol->guards;
	parser->call->context_size = sizeof protocol->guards;
}

/* The request ------------------------------------------------------------------------------------------ */

static void add_operation(struct txn_parser *txn, const struct bytes *name, bool is_stale)
{
	struct parser *parser = txn->parser;
	const struct request_call *call = parser->call;
	read_operation(txn, name);
	if (parser->failed)
		return;
	txn->size += kv_step_size(&call->steps[call->n_steps - 1]);
	guard_operation(txn, &call->steps[call->n_steps - 1]);
	if (call->n_steps + txn->n_guards > KV_STEPS_MAX)
		reject(parser, LINE_E_TOO_BIG,
		       "the transaction has more than 4096 operations; nothing was written. Split it into several transactions");
	if (txn->size > KV_STEPS_SIZE_MAX)
		reject(parser, LINE_E_TOO_BIG,
		       "the transaction is larger than 1 MiB; nothing was written. Split it into several transactions");
	if (is_stale && call->kind == REQUEST_WRITE)
		reject_if(parser, "-s is only for a transaction that does not write; nothing was written");
}

void line_parse_txn(struct parser *parser)
{
	struct guard guards[GUARDS_MAX];
	struct txn_parser txn = {.parser = parser, .guards = guards};
	struct bytes name = next(parser);
	bool is_stale = line_word_is(&name, "-s");
	uint16_t number = 1;
	if (is_stale) {
		parser->call->kind = REQUEST_STALE;
		name = next(parser);
	}
	for (; name.data != NULL; number++) {
		txn.next_name.data = NULL;
		add_operation(&txn, &name, is_stale);
		if (parser->failed)
			break;
		name = txn.next_name.data != NULL ? txn.next_name : next(parser);
	}
	if (parser->failed)
		parser->input->problem.step = number;
	else if (number == 1)
		reject_if(parser, parser->usage);
	else if (txn.n_guards > 0)
		insert_guards(&txn);
	if (!parser->failed && parser->call->kind == REQUEST_WRITE)
		parser->protocol->steps[0].flags |= KV_STEP_ATOMIC;
	parser->call->form = FORM_STEPS;
}
