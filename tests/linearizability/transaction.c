/* Converts the steps of a transaction and their replies into rules: conditions on keys, and changes to keys. */
#include "tests/linearizability/transaction.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Steps ---------------------------------------------------------------------------------------------------------------- */

static bool stands_alone(enum lin_step_kind kind)
{
	return kind == LIN_STEP_SCAN || kind == LIN_STEP_COUNT || kind == LIN_STEP_TTL;
}

static bool is_check(enum lin_step_kind kind)
{
	return kind == LIN_IF_REVISION || kind == LIN_IF_VALUE;
}

bool lin_steps_fit(const struct lin_step *steps, size_t n_steps)
{
	for (size_t k = 0; k < n_steps; k++) {
		bool has_range = steps[k].kind == LIN_STEP_SCAN || steps[k].kind == LIN_STEP_COUNT;
		if ((stands_alone(steps[k].kind) && n_steps > 1) || (!has_range && steps[k].key.size == 0))
			return false;
		if (k > 0 && is_check(steps[k].kind) && !is_check(steps[k - 1].kind))
			return false;
	}
	return n_steps > 0;
}

static bool same_bytes(struct lin_bytes a, struct lin_bytes b)
{
	return a.size == b.size && memcmp(a.data, b.data, a.size) == 0;
}

/* Returns true if the rule is a condition of the transaction. Call this only before the reply is recorded, because afterwards reads look
 * like conditions too. */
static bool is_check_rule(const struct lin_rule *rule)
{
	return rule->kind == LIN_RULE_ABSENT || rule->kind == LIN_RULE_PRESENT;
}

bool lin_transaction_fits(const struct lin_transaction *transaction, const struct lin_answer *answer)
{
	const struct lin_rule *first = &transaction->rules[0];
	size_t n_gets = 0;
	bool checks_key = false;
	for (size_t k = 0; k < transaction->n_rules; k++) {
		const struct lin_rule *rule = &transaction->rules[k];
		n_gets += rule->kind == LIN_RULE_UNREAD;
		checks_key = checks_key || (is_check_rule(rule) && same_bytes(rule->name->bytes, answer->key));
	}
	switch (answer->outcome) {
	case LIN_OK:
		if (transaction->writes && answer->revision == 0)
			return false; /* The reply is invalid, because no write can have revision 0. */
		if (first->range != NULL && first->kind == LIN_RULE_UNREAD)
			return !answer->more || answer->n_items > 0;
		return answer->n_items == n_gets;
	case LIN_NOT_FOUND:
		return transaction->n_rules == 1 &&
		       (first->kind == LIN_RULE_REMOVE || first->kind == LIN_RULE_EXPIRE || first->kind == LIN_RULE_TTL);
	case LIN_MISMATCH:
		return checks_key;
	case LIN_FAILED:
	case LIN_UNKNOWN:
		return true;
	}
	return false;
}

/* Building ------------------------------------------------------------------------------------------------------------- */

/* Copies at most LIN_BYTES_SHOWN bytes to `*at` for use in explanations, and advances `*at`. */
static struct lin_bytes keep_text(char **at, struct lin_bytes bytes)
{
	size_t kept = bytes.size < LIN_BYTES_SHOWN ? bytes.size : LIN_BYTES_SHOWN;
	struct lin_bytes text = {.data = *at, .size = bytes.size};
	if (kept > 0)
		memcpy(*at, bytes.data, kept);
	*at += kept;
	return text;
}

static struct lin_range *range_new(struct lin_bytes from, struct lin_bytes end)
{
	struct lin_range *range = lin_alloc(1, sizeof *range + from.size + end.size);
	char *bytes = (char *)(range + 1);
	if (from.size > 0)
		memcpy(bytes, from.data, from.size);
	if (end.size > 0)
		memcpy(bytes + from.size, end.data, end.size);
	range->from = (struct lin_bytes){.data = bytes, .size = from.size};
	range->end = (struct lin_bytes){.data = bytes + from.size, .size = end.size};
	return range;
}

/* Returns the earliest time at which a key may expire if its TTL was set at `time`. */
static uint64_t deadline(uint64_t time, uint64_t ttl)
{
	return ttl == LIN_TTL_NONE || ttl > LIN_NEVER - time ? LIN_NEVER : time + ttl;
}

static struct lin_rule step_rule(const struct lin_step *step, uint64_t time, char **text)
{
	struct lin_rule rule = {.revision = LIN_REVISION_NONE, .time = LIN_NEVER};
	switch (step->kind) {
	case LIN_IF_REVISION:
		rule.kind = step->revision == 0 ? LIN_RULE_ABSENT : LIN_RULE_PRESENT;
		rule.revision = step->revision == 0 ? LIN_REVISION_NONE : step->revision;
		break;
	case LIN_IF_VALUE:
	case LIN_STEP_PUT:
		rule.kind = step->kind == LIN_STEP_PUT ? LIN_RULE_PUT : LIN_RULE_PRESENT;
		rule.value = lin_hash_value(step->value);
		rule.text = keep_text(text, step->value);
		if (step->kind == LIN_STEP_PUT)
			rule.time = deadline(time, step->ttl);
		break;
	case LIN_STEP_DELETE:
		rule.kind = LIN_RULE_REMOVE;
		break;
	case LIN_STEP_EXPIRE:
		rule.kind = LIN_RULE_EXPIRE;
		rule.time = deadline(time, step->ttl);
		break;
	case LIN_STEP_TTL:
		rule.kind = LIN_RULE_TTL;
		break;
	case LIN_STEP_SCAN:
	case LIN_STEP_COUNT:
		rule.kind = step->kind == LIN_STEP_COUNT ? LIN_RULE_COUNT : LIN_RULE_UNREAD;
		rule.range = range_new(step->key, step->end);
		break;
	case LIN_STEP_GET:
		break;
	}
	return rule;
}

struct lin_transaction *lin_transaction_new(const struct lin_steps *call, uint64_t called, lin_find_name *find, void *names)
{
	assert(lin_steps_fit(call->steps, call->n_steps));
	struct lin_transaction *transaction = lin_alloc(1, sizeof *transaction);
	transaction->client = call->client;
	transaction->call_time = call->time;
	transaction->called = called;
	transaction->returned = LIN_NEVER;
	transaction->outcome = LIN_UNKNOWN;
	transaction->revision = LIN_REVISION_NONE;
	transaction->n_rules = call->n_steps;
	transaction->rules = lin_alloc(call->n_steps, sizeof *transaction->rules);
	transaction->call_text = lin_alloc(call->n_steps, LIN_BYTES_SHOWN);
	char *text = transaction->call_text;
	for (size_t k = 0; k < call->n_steps; k++) {
		transaction->rules[k] = step_rule(&call->steps[k], call->time, &text);
		if (transaction->rules[k].range == NULL)
			transaction->rules[k].name = find(names, call->steps[k].key);
		transaction->writes = transaction->writes || transaction->rules[k].kind >= LIN_RULE_PUT;
	}
	return transaction;
}

/* Answers -------------------------------------------------------------------------------------------------------------- */

static struct lin_rule rule_present(struct lin_name *name, uint64_t value, uint64_t revision)
{
	return (struct lin_rule){.kind = LIN_RULE_PRESENT, .name = name, .value = value, .revision = revision, .time = LIN_NEVER};
}

static struct lin_rule rule_absent(struct lin_name *name)
{
	return (struct lin_rule){.kind = LIN_RULE_ABSENT, .name = name, .revision = LIN_REVISION_NONE, .time = LIN_NEVER};
}

static struct lin_rule item_rule(const struct lin_item *item, struct lin_name *name, char **text)
{
	if (item->revision == 0)
		return rule_absent(name);
	struct lin_rule rule = rule_present(name, 0, item->revision);
	if (item->value.data != NULL) {
		rule.value = lin_hash_value(item->value);
		rule.text = keep_text(text, item->value);
	}
	return rule;
}

/* Turns a scan result into rules: each returned key exists, and the scanned range holds no further keys. */
static void answer_scan(struct lin_transaction *transaction, const struct lin_answer *answer, char *text, lin_find_name *find, void *names)
{
	struct lin_range *range = transaction->rules[0].range;
	struct lin_rule *rules = lin_alloc(answer->n_items + 1, sizeof *rules);
	for (size_t k = 0; k < answer->n_items; k++)
		rules[k] = item_rule(&answer->items[k], find(names, answer->items[k].key), &text);
	if (answer->more) {
		/* The result is incomplete, so the range ends directly after the last returned key. */
		struct lin_bytes last = answer->items[answer->n_items - 1].key;
		char *after = lin_alloc(last.size + 1, 1);
		memcpy(after, last.data, last.size);
		struct lin_range *part = range_new(range->from, (struct lin_bytes){.data = after, .size = last.size + 1});
		free(after);
		free(range);
		range = part;
	}
	rules[answer->n_items] = (struct lin_rule){
		.kind = LIN_RULE_COUNT, .range = range, .number = answer->n_items, .revision = LIN_REVISION_NONE, .time = LIN_NEVER};
	free(transaction->rules);
	transaction->rules = rules;
	transaction->n_rules = answer->n_items + 1;
}

static void answer_ttl(struct lin_transaction *transaction, const struct lin_answer *answer)
{
	struct lin_rule *rules = lin_alloc(2, sizeof *rules);
	rules[0] = rule_present(transaction->rules[0].name, 0, answer->revision);
	rules[1] = transaction->rules[0];
	rules[1].time = deadline(answer->time, answer->number);
	free(transaction->rules);
	transaction->rules = rules;
	transaction->n_rules = 2;
	transaction->revision = LIN_REVISION_NONE; /* the reply carries the key's revision, not the store's */
}

/* Adds a rule that the key existed, because a standalone delete or expire succeeds only on an existing key. */
static void answer_single(struct lin_transaction *transaction, const struct lin_answer *answer)
{
	bool expires = transaction->rules[0].kind == LIN_RULE_EXPIRE;
	struct lin_rule *rules = lin_alloc(2, sizeof *rules);
	rules[0] = rule_present(transaction->rules[0].name, 0, expires ? answer->revision : LIN_REVISION_NONE);
	rules[1] = transaction->rules[0];
	free(transaction->rules);
	transaction->rules = rules;
	transaction->n_rules = 2;
	if (expires)
		transaction->revision = LIN_REVISION_NONE; /* setting a TTL does not change the key's revision */
}

static void answer_ok(struct lin_transaction *transaction, const struct lin_answer *answer, lin_find_name *find, void *names)
{
	struct lin_rule *first = &transaction->rules[0];
	char *text = transaction->answer_text = lin_alloc(answer->n_items, LIN_BYTES_SHOWN);
	transaction->revision = answer->revision;
	if (first->kind == LIN_RULE_TTL) {
		answer_ttl(transaction, answer);
	} else if (transaction->n_rules == 1 && first->kind >= LIN_RULE_REMOVE) {
		answer_single(transaction, answer);
	} else if (first->kind == LIN_RULE_COUNT) {
		first->number = answer->number;
	} else if (first->range != NULL) {
		answer_scan(transaction, answer, text, find, names);
	} else {
		size_t n = 0;
		for (size_t k = 0; k < transaction->n_rules; k++)
			if (transaction->rules[k].kind == LIN_RULE_UNREAD)
				transaction->rules[k] = item_rule(&answer->items[n++], transaction->rules[k].name, &text);
	}
}

/* Turns a failed transaction into rules: all conditions before the key `name` held, and at least one condition on that key failed. */
static void answer_mismatch(struct lin_transaction *transaction, struct lin_name *name, uint64_t revision)
{
	struct lin_rule *rules = lin_alloc(transaction->n_rules + 2, sizeof *rules);
	size_t n = 0;
	size_t k = 0;
	for (; transaction->rules[k].name != name; k++)
		rules[n++] = transaction->rules[k];
	if (revision != LIN_REVISION_NONE)
		rules[n++] = revision == 0 ? rule_absent(name) : rule_present(name, 0, revision);
	struct lin_rule *unless = &rules[n++];
	*unless = (struct lin_rule){.kind = LIN_RULE_UNLESS, .revision = LIN_REVISION_NONE, .time = LIN_NEVER};
	for (; k < transaction->n_rules && transaction->rules[k].kind <= LIN_RULE_PRESENT; k++)
		if (transaction->rules[k].name == name && transaction->rules[k].kind != LIN_RULE_UNREAD) {
			rules[n++] = transaction->rules[k];
			unless->number++;
		}
	free(transaction->rules);
	transaction->rules = rules;
	transaction->n_rules = n;
	transaction->writes = false;
}

void lin_transaction_return(struct lin_transaction *transaction, const struct lin_answer *answer, uint64_t returned, lin_find_name *find,
			    void *names)
{
	transaction->outcome = answer->outcome;
	transaction->return_time = answer->time;
	if (answer->outcome != LIN_UNKNOWN)
		transaction->returned = returned;
	if (answer->outcome == LIN_OK) {
		answer_ok(transaction, answer, find, names);
	} else if (answer->outcome == LIN_NOT_FOUND) {
		transaction->rules[0] = rule_absent(transaction->rules[0].name);
		transaction->writes = false;
	} else if (answer->outcome == LIN_MISMATCH) {
		answer_mismatch(transaction, find(names, answer->key), answer->revision);
	}
}

/* Operations on one key -------------------------------------------------------------------------------------------------- */

static struct lin_rule check_of(const struct lin_operation *operation, struct lin_name *name)
{
	if (!operation->call.expects_value && operation->call.expected == 0)
		return rule_absent(name);
	struct lin_rule rule = rule_present(name, operation->wants, LIN_REVISION_NONE);
	if (operation->call.expects_value)
		rule.text = operation->call.wanted;
	else
		rule.revision = operation->call.expected;
	return rule;
}

static size_t rules_of(const struct lin_operation *operation, struct lin_name *name, struct lin_rule *rules)
{
	const struct lin_return *result = &operation->result;
	size_t n = 0;
	if (result->outcome == LIN_NOT_FOUND) {
		rules[n++] = rule_absent(name);
		return n;
	}
	if (operation->call.kind == LIN_GET) {
		rules[n] = rule_present(name, operation->reads, result->revision);
		rules[n++].text = result->value;
		return n;
	}
	if (result->outcome == LIN_MISMATCH) {
		if (result->revision != LIN_REVISION_NONE)
			rules[n++] = result->revision == 0 ? rule_absent(name) : rule_present(name, 0, result->revision);
		rules[n++] = (struct lin_rule){.kind = LIN_RULE_UNLESS, .number = 1, .revision = LIN_REVISION_NONE, .time = LIN_NEVER};
		rules[n++] = check_of(operation, name);
		return n;
	}
	if (operation->call.kind == LIN_CAS)
		rules[n++] = check_of(operation, name);
	if (operation->call.kind == LIN_DELETE && result->outcome == LIN_OK)
		rules[n++] = rule_present(name, 0, LIN_REVISION_NONE);
	rules[n++] = (struct lin_rule){.kind = operation->call.kind == LIN_DELETE ? LIN_RULE_REMOVE : LIN_RULE_PUT,
				       .name = name,
				       .value = operation->writes,
				       .revision = LIN_REVISION_NONE,
				       .time = LIN_NEVER,
				       .text = operation->call.value};
	return n;
}

struct lin_transaction *lin_transaction_of(const struct lin_operation *operation, struct lin_name *name)
{
	struct lin_transaction *transaction = lin_alloc(1, sizeof *transaction);
	enum lin_outcome outcome = operation->result.outcome;
	transaction->rules = lin_alloc(3, sizeof *transaction->rules);
	transaction->n_rules = rules_of(operation, name, transaction->rules);
	transaction->client = operation->call.client;
	transaction->call_time = operation->call.time;
	transaction->return_time = operation->result.time;
	transaction->called = operation->called;
	transaction->returned = operation->returned;
	transaction->outcome = outcome;
	transaction->writes = operation->call.kind != LIN_GET && outcome != LIN_NOT_FOUND && outcome != LIN_MISMATCH;
	transaction->revision = transaction->writes ? operation->result.revision : LIN_REVISION_NONE;
	return transaction;
}

struct lin_transaction *lin_transaction_free(struct lin_transaction *transaction)
{
	if (transaction == NULL)
		return NULL;
	for (size_t k = 0; k < transaction->n_rules; k++)
		free(transaction->rules[k].range);
	free(transaction->rules);
	free(transaction->call_text);
	free(transaction->answer_text);
	free(transaction);
	return NULL;
}

uint64_t lin_key_set(uint32_t first, uint32_t after)
{
	uint64_t set = 0;
	for (uint32_t id = first; id < after && set != UINT64_MAX; id++)
		set |= (uint64_t)1 << (id % 64);
	return set;
}

/* Printing --------------------------------------------------------------------------------------------------------------- */

static void write_range(const struct lin_rule *rule, FILE *file)
{
	fprintf(file, "%" PRIu64 " keys from ", rule->number);
	lin_write_bytes(rule->range->from, file);
	fputs(" to ", file);
	if (rule->range->end.size == 0)
		fputs("the end", file);
	else
		lin_write_bytes(rule->range->end, file);
}

static void write_rule(const struct lin_rule *rule, FILE *file)
{
	static const char *const words[] = {[LIN_RULE_UNREAD] = "read ",
					    [LIN_RULE_ABSENT] = "there is no ",
					    [LIN_RULE_PRESENT] = "there is ",
					    [LIN_RULE_UNLESS] = "not all of: ",
					    [LIN_RULE_COUNT] = "there are ",
					    [LIN_RULE_TTL] = "deadline of ",
					    [LIN_RULE_PUT] = "put ",
					    [LIN_RULE_REMOVE] = "delete ",
					    [LIN_RULE_EXPIRE] = "set the deadline of "};
	fputs(words[rule->kind], file);
	if (rule->kind == LIN_RULE_UNLESS)
		return;
	if (rule->range != NULL) {
		write_range(rule, file);
		return;
	}
	lin_write_bytes(rule->name->bytes, file);
	if (rule->value != 0) {
		fputs(rule->kind == LIN_RULE_PUT ? " " : " with the value ", file);
		lin_write_bytes(rule->text, file);
	}
	if (rule->revision != LIN_REVISION_NONE)
		fprintf(file, " revision %" PRIu64, rule->revision);
	if (rule->time != LIN_NEVER)
		fprintf(file, " until %" PRIu64, rule->time);
}

#define RULES_SHOWN 12u

void lin_write_transaction(const struct lin_transaction *transaction, FILE *file)
{
	fprintf(file, "client %" PRIu64 ": ", transaction->client);
	for (size_t k = 0; k < transaction->n_rules && k < RULES_SHOWN; k++) {
		if (k > 0 && transaction->rules[k - 1].kind != LIN_RULE_UNLESS)
			fputs("; ", file);
		write_rule(&transaction->rules[k], file);
	}
	if (transaction->n_rules > RULES_SHOWN)
		fprintf(file, "; … and %zu more", transaction->n_rules - RULES_SHOWN);
	if (transaction->revision != LIN_REVISION_NONE)
		fprintf(file, "; %s revision %" PRIu64, transaction->writes ? "done with" : "state of", transaction->revision);
	if (transaction->outcome == LIN_UNKNOWN)
		fprintf(file, "; asked at %" PRIu64 ", fate unknown", transaction->call_time);
	else
		fprintf(file, "; from %" PRIu64 " to %" PRIu64, transaction->call_time, transaction->return_time);
}
