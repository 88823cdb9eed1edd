/* String commands: GET, SET, INCR and their relatives. */
#include "bridge/resp/options.h"

#include "kv/store/number.h"

/* Reading -------------------------------------------------------------------------------------------------- */

void resp_get(struct resp_call *call)
{
	resp_step(call, KV_STEP_GET, &call->words[1])->flags = KV_STEP_VALUE;
	call->form = FORM_VALUE;
}

void resp_mget(struct resp_call *call)
{
	for (uint32_t k = 1; k < call->n; k++)
		resp_step(call, KV_STEP_GET, &call->words[k])->flags = KV_STEP_VALUE;
	call->form = FORM_VALUES;
}

void resp_strlen(struct resp_call *call)
{
	(void)resp_step(call, KV_STEP_SIZE, &call->words[1]);
	call->form = FORM_NUMBER;
}

void resp_getrange(struct resp_call *call)
{
	int64_t first, last;
	if (!resp_integer(call, &call->words[2], &first) || !resp_integer(call, &call->words[3], &last))
		return;
	struct kv_step *step = resp_step(call, KV_STEP_PART, &call->words[1]);
	step->first = first;
	step->last = last;
	call->form = FORM_PART;
}

/* SET and its old forms ------------------------------------------------------------------------------------ */

/* Parses a digest of 16 hexadecimal digits, as DIGEST returns it. */
static bool read_digest(const struct line_word *word, uint64_t *ret_digest)
{
	uint64_t digest = 0;
	for (size_t k = 0; k < word->size; k++) {
		uint8_t c = word->data[k] | 0x20;
		if (word->size != 16 || !((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f')))
			return false;
		digest = digest << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
	}
	*ret_digest = digest;
	return word->size == 16;
}

struct set_options {
	uint8_t condition; /* enum kv_condition */
	enum resp_time unit;
	const struct line_word *time;
	const struct line_word *wanted;
	bool keep; /* KEEPTTL was given */
	bool get;
};

/* Parses the options of SET, starting at word `first`. Returns false on a syntax error. */
static bool read_set_options(const struct resp_call *call, uint32_t first, struct set_options *options)
{
	for (uint32_t k = first; k < call->n; k++) {
		const struct line_word *word = &call->words[k];
		uint8_t condition = resp_is(word, "nx")	     ? KV_IF_ABSENT
				    : resp_is(word, "xx")    ? KV_IF_PRESENT
				    : resp_is(word, "ifeq")  ? KV_IF_EQUAL
				    : resp_is(word, "ifne")  ? KV_IF_DIFFERENT
				    : resp_is(word, "ifdeq") ? KV_IF_DIGEST
				    : resp_is(word, "ifdne") ? KV_IF_OTHER_DIGEST
							     : KV_IF_ANY;
		enum resp_time unit = resp_time_option(word);
		if (condition != KV_IF_ANY) {
			if (options->condition != KV_IF_ANY && options->condition != condition)
				return false;
			options->condition = condition;
			if (condition != KV_IF_ABSENT && condition != KV_IF_PRESENT) {
				if (options->wanted != NULL || ++k == call->n)
					return false;
				options->wanted = &call->words[k];
			}
		} else if (unit != RESP_TIME_NONE) {
			if (options->keep || (options->unit != RESP_TIME_NONE && options->unit != unit) ||
			    ++k == call->n)
				return false;
			options->unit = unit;
			options->time = &call->words[k];
		} else if (resp_is(word, "get")) {
			options->get = true;
		} else if (resp_is(word, "keepttl") && options->unit == RESP_TIME_NONE) {
			options->keep = true;
		} else {
			return false;
		}
	}
	return true;
}

static struct kv_step *put(struct resp_call *call, const struct line_word *key, const struct line_word *value)
{
	struct kv_step *step = resp_step(call, KV_STEP_PUT, key);
	resp_set_value(call, step, value);
	return step;
}

void resp_set(struct resp_call *call)
{
	struct set_options options = {.condition = KV_IF_ANY};
	if (!read_set_options(call, 3, &options)) {
		resp_syntax_error(call);
		return;
	}
	struct kv_step *step = put(call, &call->words[1], &call->words[2]);
	if (options.unit != RESP_TIME_NONE && !resp_set_time(call, step, options.unit, options.time))
		return;
	if (options.keep)
		step->deadline = KV_DEADLINE_KEEP;
	step->condition = options.condition;
	if (options.condition == KV_IF_DIGEST || options.condition == KV_IF_OTHER_DIGEST) {
		if (!read_digest(options.wanted, &step->revision))
			resp_put_error(&call->reply, "ERR digest must be exactly 16 hexadecimal characters");
	} else if (options.wanted != NULL) {
		step->wanted = options.wanted->data;
		step->wanted_size = (uint32_t)options.wanted->size;
	}
	step->flags = options.get ? KV_STEP_VALUE : 0;
	call->form = options.get ? FORM_VALUE : FORM_SET;
}

void resp_setnx(struct resp_call *call)
{
	put(call, &call->words[1], &call->words[2])->condition = KV_IF_ABSENT;
	call->form = FORM_FLAG;
}

static void set_with_time(struct resp_call *call, enum resp_time unit)
{
	struct kv_step *step = put(call, &call->words[1], &call->words[3]);
	(void)resp_set_time(call, step, unit, &call->words[2]);
}

void resp_setex(struct resp_call *call)
{
	set_with_time(call, RESP_EX);
}

void resp_psetex(struct resp_call *call)
{
	set_with_time(call, RESP_PX);
}

void resp_getset(struct resp_call *call)
{
	put(call, &call->words[1], &call->words[2])->flags = KV_STEP_VALUE;
	call->form = FORM_VALUE;
}

static bool is_odd_count(struct resp_call *call)
{
	if (call->n % 2 == 0)
		resp_put_error(&call->reply, "ERR wrong number of arguments for '%s' command", call->command->name);
	return call->n % 2 == 0;
}

void resp_mset(struct resp_call *call)
{
	if (is_odd_count(call))
		return;
	for (uint32_t k = 1; k < call->n; k += 2)
		(void)put(call, &call->words[k], &call->words[k + 1]);
}

/* All keys are checked before any key is written. */
void resp_msetnx(struct resp_call *call)
{
	if (is_odd_count(call))
		return;
	for (uint32_t k = 1; k < call->n; k += 2)
		resp_step(call, KV_STEP_CHECK, &call->words[k])->condition = KV_IF_ABSENT;
	for (uint32_t k = 1; k < call->n; k += 2)
		(void)put(call, &call->words[k], &call->words[k + 1]);
	call->form = FORM_ALL;
}

/* MSETEX numkeys key value … [NX | XX] [expiry | KEEPTTL]. All keys are checked before any key is written. */
void resp_msetex(struct resp_call *call)
{
	struct set_options options = {.condition = KV_IF_ANY};
	int64_t n;
	if (!resp_integer(call, &call->words[1], &n))
		return;
	if (n < 1 || n > (int64_t)(call->n - 2) / 2) {
		resp_put_error(&call->reply,
			       n < 1 ? "ERR invalid numkeys value" : "ERR wrong number of key-value pairs");
		return;
	}
	uint32_t end = 2 + 2 * (uint32_t)n;
	if (!read_set_options(call, end, &options) || options.get || options.wanted != NULL) {
		resp_syntax_error(call);
		return;
	}
	for (uint32_t k = 2; k < end && options.condition != KV_IF_ANY; k += 2)
		resp_step(call, KV_STEP_CHECK, &call->words[k])->condition = options.condition;
	for (uint32_t k = 2; k < end; k += 2) {
		struct kv_step *step = put(call, &call->words[k], &call->words[k + 1]);
		if (options.unit != RESP_TIME_NONE && !resp_set_time(call, step, options.unit, options.time))
			return;
		if (options.keep)
			step->deadline = KV_DEADLINE_KEEP;
	}
	call->form = FORM_ALL;
}

/* Comparing ------------------------------------------------------------------------------------------------ */

/* Sets the step's condition from IFEQ, IFNE, IFDEQ or IFDNE. Returns false for any other option or an invalid digest. */
static bool set_comparison(struct kv_step *step, const struct line_word *name, const struct line_word *wanted)
{
	if (resp_is(name, "ifeq") || resp_is(name, "ifne")) {
		step->condition = resp_is(name, "ifeq") ? KV_IF_EQUAL : KV_IF_DIFFERENT;
		step->wanted = wanted->data;
		step->wanted_size = (uint32_t)wanted->size;
		return true;
	}
	step->condition = resp_is(name, "ifdeq") ? KV_IF_DIGEST : KV_IF_OTHER_DIGEST;
	return (resp_is(name, "ifdeq") || resp_is(name, "ifdne")) && read_digest(wanted, &step->revision);
}

void resp_delex(struct resp_call *call)
{
	struct kv_step *step = resp_step(call, KV_STEP_DELETE, &call->words[1]);
	call->form = FORM_FLAG;
	if (call->n != 2 && (call->n != 4 || !set_comparison(step, &call->words[2], &call->words[3])))
		resp_syntax_error(call);
}

void resp_delifeq(struct resp_call *call)
{
	(void)set_comparison(resp_step(call, KV_STEP_DELETE, &call->words[1]),
			     &(struct line_word){(const uint8_t *)"ifeq", 4}, &call->words[2]);
	call->form = FORM_FLAG;
}

void resp_digest(struct resp_call *call)
{
	resp_step(call, KV_STEP_GET, &call->words[1])->flags = KV_STEP_VALUE;
	call->form = FORM_DIGEST;
}

/* GETEX, GETDEL -------------------------------------------------------------------------------------------- */

void resp_getdel(struct resp_call *call)
{
	resp_step(call, KV_STEP_DELETE, &call->words[1])->flags = KV_STEP_VALUE;
	call->form = FORM_VALUE;
}

/* As in Redis, GETEX reports an invalid expire time only if the key exists. */
static void set_time_if_present(struct resp_call *call, struct kv_step *step, enum resp_time unit,
				const struct line_word *word)
{
	int64_t time;
	bool is_integer = kv_integer_parse(word->data, word->size, &time);
	if (is_integer && resp_time_is_valid(call, unit, time)) {
		(void)resp_set_time(call, step, unit, word);
		return;
	}
	*step = (struct kv_step){.operation = KV_STEP_GET, .key = step->key, .key_size = step->key_size};
	call->form = is_integer ? FORM_GETEX_REFUSED : FORM_GETEX_NO_TIME;
}

void resp_getex(struct resp_call *call)
{
	enum resp_time unit = RESP_TIME_NONE;
	bool persist = false, valid = true;
	uint32_t time = 0;
	if (call->n == 2) {
		resp_get(call);
		return;
	}
	for (uint32_t k = 2; k < call->n && valid; k++) {
		enum resp_time other = resp_time_option(&call->words[k]);
		if (other != RESP_TIME_NONE && k + 1 < call->n) {
			valid = !persist && (unit == RESP_TIME_NONE || unit == other);
			unit = other;
			time = ++k;
		} else {
			persist = resp_is(&call->words[k], "persist");
			valid = persist && unit == RESP_TIME_NONE;
		}
	}
	if (!valid) {
		resp_syntax_error(call);
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_EXPIRE, &call->words[1]);
	step->flags = KV_STEP_VALUE;
	call->form = FORM_VALUE;
	if (!persist)
		set_time_if_present(call, step, unit, &call->words[time]);
}

/* Changing a value ----------------------------------------------------------------------------------------- */

static void add(struct resp_call *call, int64_t number)
{
	resp_step(call, KV_STEP_ADD, &call->words[1])->first = number;
	call->form = FORM_NUMBER;
}

void resp_incr(struct resp_call *call)
{
	add(call, 1);
}

void resp_decr(struct resp_call *call)
{
	add(call, -1);
}

void resp_incrby(struct resp_call *call)
{
	int64_t number;
	if (resp_integer(call, &call->words[2], &number))
		add(call, number);
}

void resp_decrby(struct resp_call *call)
{
	int64_t number;
	if (!resp_integer(call, &call->words[2], &number))
		return;
	if (number == INT64_MIN)
		resp_put_error(&call->reply, "ERR decrement would overflow");
	else
		add(call, -number);
}

void resp_incrbyfloat(struct resp_call *call)
{
	struct kv_decimal number;
	const struct line_word *word = &call->words[2];
	if (!kv_decimal_parse(word->data, word->size, &number)) {
		resp_put_error(&call->reply, "ERR value is not a valid float");
		return;
	}
	resp_set_value(call, resp_step(call, KV_STEP_ADD_DECIMAL, &call->words[1]), word);
	call->form = FORM_DECIMAL;
}

void resp_append(struct resp_call *call)
{
	resp_set_value(call, resp_step(call, KV_STEP_APPEND, &call->words[1]), &call->words[2]);
	call->form = FORM_NUMBER;
}

void resp_setrange(struct resp_call *call)
{
	int64_t place;
	if (!resp_integer(call, &call->words[2], &place))
		return;
	if (place < 0) {
		resp_put_error(&call->reply, "ERR offset is out of range");
		return;
	}
	struct kv_step *step = resp_step(call, KV_STEP_OVERWRITE, &call->words[1]);
	step->first = place;
	resp_set_value(call, step, &call->words[3]);
	call->form = FORM_NUMBER;
}
