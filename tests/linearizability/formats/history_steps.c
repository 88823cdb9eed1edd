/* Parses and writes the lines of a history file that describe transactions, ranges and TTLs. */
#include "tests/linearizability/formats/history_steps.h"

#include "tests/linearizability/formats/history_file.h"
#include "tests/linearizability/register.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static const char wrong_call[] = "the call has the wrong words";
static const char wrong_return[] = "the return has the wrong words";

void lin_parser_fini(struct lin_parser *parser)
{
	free(parser->steps);
	free(parser->items);
	free(parser->bounds);
	*parser = (struct lin_parser){0};
}

bool lin_words_are_steps(const struct lin_words *words)
{
	static const char *const names[] = {"txn", "scan", "range", "count", "expire", "ttl"};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
		if (lin_word_is(words, 3, names[k]))
			return true;
	return lin_word_is(words, 3, "put") && words->count > 6;
}

static struct lin_step *add_step(struct lin_parser *parser, enum lin_step_kind kind)
{
	parser->steps = lin_grow(parser->steps, parser->n_steps, &parser->steps_capacity, sizeof *parser->steps);
	struct lin_step *step = &parser->steps[parser->n_steps++];
	*step = (struct lin_step){.kind = kind, .ttl = LIN_TTL_NONE};
	return step;
}

/* Parsing calls ---------------------------------------------------------------------------------------------------------- */

/* Turns a prefix, in place, into the exclusive end of its key range. An empty result means that the range has no end. */
static struct lin_bytes prefix_end(char *prefix, size_t size)
{
	while (size > 0 && (unsigned char)prefix[size - 1] == 0xff)
		size--;
	if (size > 0)
		prefix[size - 1] = (char)(prefix[size - 1] + 1);
	return (struct lin_bytes){.data = prefix, .size = size};
}

static bool is_before(struct lin_bytes a, struct lin_bytes b)
{
	size_t size = a.size < b.size ? a.size : b.size;
	int order = size == 0 ? 0 : memcmp(a.data, b.data, size);
	return order != 0 ? order < 0 : a.size < b.size;
}

/* Parses the arguments `[-a LAST] PREFIX` or `[-a LAST] FROM TO`. */
static const char *parse_range(struct lin_parser *parser, const struct lin_words *words, enum lin_step_kind kind)
{
	bool has_last = lin_word_is(words, 4, "-a") && words->count >= 7;
	size_t k = has_last ? 6 : 4;
	bool has_end = words->count == k + 2;
	if (words->count != k + 1 && !has_end)
		return wrong_call;
	if (lin_word_is(words, 3, "scan") ? has_end : lin_word_is(words, 3, "range") && !has_end)
		return wrong_call;
	struct lin_step *step = add_step(parser, kind);
	struct lin_bytes last = has_last ? words->items[5] : (struct lin_bytes){0};
	step->key = words->items[k];
	free(parser->bounds);
	parser->bounds = lin_alloc(step->key.size + last.size + 1, 1);
	if (step->key.size > 0)
		memcpy(parser->bounds, step->key.data, step->key.size);
	step->end = has_end ? words->items[k + 1] : prefix_end(parser->bounds, step->key.size);
	if (has_last) {
		/* LAST with a zero byte appended is the smallest key after LAST. */
		char *after = parser->bounds + step->key.size;
		if (last.size > 0)
			memcpy(after, last.data, last.size);
		struct lin_bytes next = {.data = after, .size = last.size + 1};
		if (is_before(step->key, next))
			step->key = next;
	}
	return NULL;
}

/* Parses `put [-t TTL] KEY VALUE` at word `k`. Returns the index of the next word, or 0 on error. */
static size_t parse_put(struct lin_parser *parser, const struct lin_words *words, size_t k)
{
	struct lin_step *step = add_step(parser, LIN_STEP_PUT);
	if (lin_word_is(words, k + 1, "-t")) {
		if (!lin_word_number(words, k + 2, &step->ttl))
			return 0;
		k += 2;
	}
	if (k + 2 >= words->count)
		return 0;
	step->key = words->items[k + 1];
	step->value = words->items[k + 2];
	return k + 3;
}

/* Parses the transaction's operation at word `k`. Returns the index of the next word, or 0 on error. */
static size_t parse_step(struct lin_parser *parser, const struct lin_words *words, size_t k)
{
	static const struct {
		const char *name;
		enum lin_step_kind kind;
		size_t words;
	} rows[] = {{"if", LIN_IF_REVISION, 3}, {"equal", LIN_IF_VALUE, 3}, {"get", LIN_STEP_GET, 2}, {"delete", LIN_STEP_DELETE, 2}};
	if (lin_word_is(words, k, "put"))
		return parse_put(parser, words, k);
	for (size_t j = 0; j < sizeof rows / sizeof rows[0]; j++) {
		if (!lin_word_is(words, k, rows[j].name))
			continue;
		if (k + rows[j].words > words->count)
			return 0;
		struct lin_step *step = add_step(parser, rows[j].kind);
		step->key = words->items[k + 1];
		if (rows[j].kind == LIN_IF_VALUE)
			step->value = words->items[k + 2];
		bool wrong = rows[j].kind == LIN_IF_REVISION && !lin_word_number(words, k + 2, &step->revision);
		return wrong ? 0 : k + rows[j].words;
	}
	return 0;
}

static const char *parse_steps(struct lin_parser *parser, const struct lin_words *words, size_t k)
{
	while (k != 0 && k < words->count)
		k = parse_step(parser, words, k);
	return k == 0 ? wrong_call : NULL;
}

/* Parses `expire KEY TTL`, `expire KEY never` or `ttl KEY`. */
static const char *parse_deadline(struct lin_parser *parser, const struct lin_words *words)
{
	bool sets = lin_word_is(words, 3, "expire");
	if (words->count != (sets ? 6u : 5u))
		return wrong_call;
	struct lin_step *step = add_step(parser, sets ? LIN_STEP_EXPIRE : LIN_STEP_TTL);
	step->key = words->items[4];
	return !sets || lin_word_is(words, 5, "never") || lin_word_number(words, 5, &step->ttl) ? NULL : wrong_call;
}

const char *lin_parse_steps(struct lin_parser *parser, const struct lin_words *words)
{
	const char *wrong;
	parser->n_steps = 0;
	if (lin_word_is(words, 3, "txn"))
		wrong = parse_steps(parser, words, 4);
	else if (lin_word_is(words, 3, "put"))
		wrong = parse_put(parser, words, 3) == words->count ? NULL : wrong_call;
	else if (lin_word_is(words, 3, "expire") || lin_word_is(words, 3, "ttl"))
		wrong = parse_deadline(parser, words);
	else
		wrong = parse_range(parser, words, lin_word_is(words, 3, "count") ? LIN_STEP_COUNT : LIN_STEP_SCAN);
	if (wrong == NULL && !lin_steps_fit(parser->steps, parser->n_steps))
		return wrong_call;
	return wrong;
}

/* Parsing answers -------------------------------------------------------------------------------------------------------- */

/* Parses a revision. The word "-" means that the client did not learn the revision. */
static bool parse_revision(const struct lin_words *words, size_t k, uint64_t *ret_revision)
{
	*ret_revision = LIN_REVISION_NONE;
	return lin_word_is(words, k, "-") || (lin_word_number(words, k, ret_revision) && *ret_revision != LIN_REVISION_NONE);
}

static struct lin_item *add_item(struct lin_parser *parser)
{
	parser->items = lin_grow(parser->items, parser->n_items, &parser->items_capacity, sizeof *parser->items);
	struct lin_item *item = &parser->items[parser->n_items++];
	*item = (struct lin_item){0};
	return item;
}

/* Parses `ok [REVISION ITEM...]`. An item is `none` or `value REVISION VALUE`. */
static bool parse_ok(struct lin_parser *parser, const struct lin_words *words, struct lin_answer *answer)
{
	if (words->count == 4)
		return true;
	if (!parse_revision(words, 4, &answer->revision))
		return false;
	for (size_t k = 5; k < words->count;) {
		struct lin_item *item = add_item(parser);
		if (lin_word_is(words, k, "none")) {
			k++;
			continue;
		}
		if (!lin_word_is(words, k, "value") || k + 2 >= words->count || !parse_revision(words, k + 1, &item->revision) ||
		    item->revision == 0)
			return false;
		item->value = words->items[k + 2];
		k += 3;
	}
	return true;
}

/* Parses the result of a scan: the store's revision, then `REVISION KEY VALUE` or `REVISION KEY` for each key. */
static bool parse_page(struct lin_parser *parser, const struct lin_words *words, struct lin_answer *answer)
{
	bool has_values = lin_word_is(words, 3, "page") || lin_word_is(words, 3, "more");
	size_t size = has_values ? 3 : 2;
	answer->more = lin_word_is(words, 3, "more") || lin_word_is(words, 3, "more-keys");
	if (words->count < 5 || (words->count - 5) % size != 0 || !parse_revision(words, 4, &answer->revision))
		return false;
	for (size_t k = 5; k < words->count; k += size) {
		struct lin_item *item = add_item(parser);
		if (!parse_revision(words, k, &item->revision) || item->revision == 0 || words->items[k + 1].size == 0)
			return false;
		item->key = words->items[k + 1];
		if (has_values)
			item->value = words->items[k + 2];
	}
	return true;
}

static bool parse_ttl(const struct lin_words *words, struct lin_answer *answer)
{
	answer->number = LIN_TTL_NONE;
	return words->count == 6 && parse_revision(words, 4, &answer->revision) && answer->revision != 0 &&
	       (lin_word_is(words, 5, "never") || lin_word_number(words, 5, &answer->number));
}

static bool parse_done(struct lin_parser *parser, const struct lin_words *words, enum lin_step_kind kind, struct lin_answer *answer)
{
	if (kind == LIN_STEP_SCAN)
		return (lin_word_is(words, 3, "page") || lin_word_is(words, 3, "more") || lin_word_is(words, 3, "keys") ||
			lin_word_is(words, 3, "more-keys")) &&
		       parse_page(parser, words, answer);
	if (kind == LIN_STEP_COUNT)
		return lin_word_is(words, 3, "count") && words->count == 6 && parse_revision(words, 4, &answer->revision) &&
		       lin_word_number(words, 5, &answer->number);
	if (kind == LIN_STEP_TTL)
		return lin_word_is(words, 3, "ttl") && parse_ttl(words, answer);
	return lin_word_is(words, 3, "ok") && parse_ok(parser, words, answer);
}

const char *lin_parse_answer(struct lin_parser *parser, const struct lin_words *words, enum lin_step_kind kind,
			     struct lin_answer *ret_answer)
{
	static const struct {
		const char *name;
		enum lin_outcome outcome;
	} rows[] = {{"not_found", LIN_NOT_FOUND}, {"failed", LIN_FAILED}, {"unknown", LIN_UNKNOWN}};
	parser->n_items = 0;
	ret_answer->revision = LIN_REVISION_NONE;
	for (size_t k = 0; k < sizeof rows / sizeof rows[0]; k++)
		if (lin_word_is(words, 3, rows[k].name)) {
			ret_answer->outcome = rows[k].outcome;
			return words->count == 4 ? NULL : wrong_return;
		}
	if (lin_word_is(words, 3, "mismatch")) {
		ret_answer->outcome = LIN_MISMATCH;
		if (words->count != 6 || !parse_revision(words, 4, &ret_answer->revision))
			return wrong_return;
		ret_answer->key = words->items[5];
		return NULL;
	}
	ret_answer->outcome = LIN_OK;
	if (!parse_done(parser, words, kind, ret_answer))
		return wrong_return;
	ret_answer->items = parser->items;
	ret_answer->n_items = parser->n_items;
	return NULL;
}

/* Writing ---------------------------------------------------------------------------------------------------------------- */

static void write_step(const struct lin_step *step, FILE *file)
{
	static const char *const names[] = {[LIN_IF_REVISION] = "if", [LIN_IF_VALUE] = "equal",	    [LIN_STEP_GET] = "get",
					    [LIN_STEP_PUT] = "put",   [LIN_STEP_DELETE] = "delete", [LIN_STEP_EXPIRE] = "expire",
					    [LIN_STEP_TTL] = "ttl",   [LIN_STEP_SCAN] = "range",    [LIN_STEP_COUNT] = "count"};
	fprintf(file, " %s", names[step->kind]);
	if (step->kind == LIN_STEP_PUT && step->ttl != LIN_TTL_NONE)
		fprintf(file, " -t %" PRIu64, step->ttl);
	lin_write_word(step->key, file);
	if (step->kind == LIN_IF_REVISION)
		fprintf(file, " %" PRIu64, step->revision);
	if (step->kind == LIN_STEP_EXPIRE && step->ttl == LIN_TTL_NONE)
		fputs(" never", file);
	else if (step->kind == LIN_STEP_EXPIRE)
		fprintf(file, " %" PRIu64, step->ttl);
	if (step->kind == LIN_IF_VALUE || step->kind == LIN_STEP_PUT)
		lin_write_word(step->value, file);
	if (step->kind == LIN_STEP_SCAN || step->kind == LIN_STEP_COUNT)
		lin_write_word(step->end, file);
}

void lin_write_steps(const struct lin_steps *call, FILE *file)
{
	enum lin_step_kind kind = call->steps[0].kind;
	bool is_single = call->n_steps == 1 && kind >= LIN_STEP_EXPIRE;
	fprintf(file, "%" PRIu64 " %" PRIu64 " call%s", call->time, call->client, is_single ? "" : " txn");
	for (size_t k = 0; k < call->n_steps; k++)
		write_step(&call->steps[k], file);
	fputc('\n', file);
}

static void write_revision(uint64_t revision, FILE *file)
{
	if (revision == LIN_REVISION_NONE)
		fputs(" -", file);
	else
		fprintf(file, " %" PRIu64, revision);
}

static void write_items(const struct lin_answer *answer, bool is_page, FILE *file)
{
	for (size_t k = 0; k < answer->n_items; k++) {
		const struct lin_item *item = &answer->items[k];
		if (item->revision == 0) {
			fputs(" none", file);
			continue;
		}
		if (!is_page)
			fputs(" value", file);
		write_revision(item->revision, file);
		if (is_page)
			lin_write_word(item->key, file);
		if (item->value.data != NULL)
			lin_write_word(item->value, file);
	}
}

static void write_done(const struct lin_answer *answer, enum lin_step_kind kind, FILE *file)
{
	bool is_page = kind == LIN_STEP_SCAN;
	bool has_values = answer->n_items == 0 || answer->items[0].value.data != NULL;
	const char *page = answer->more ? (has_values ? "more" : "more-keys") : has_values ? "page" : "keys";
	fputs(is_page ? page : kind == LIN_STEP_COUNT ? "count" : kind == LIN_STEP_TTL ? "ttl" : "ok", file);
	write_revision(answer->revision, file);
	write_items(answer, is_page, file);
	if (kind == LIN_STEP_TTL && answer->number == LIN_TTL_NONE)
		fputs(" never", file);
	else if (kind == LIN_STEP_TTL || kind == LIN_STEP_COUNT)
		fprintf(file, " %" PRIu64, answer->number);
}

void lin_write_answer(uint64_t client, const struct lin_answer *answer, enum lin_step_kind kind, FILE *file)
{
	static const char *const names[] = {[LIN_NOT_FOUND] = "not_found", [LIN_FAILED] = "failed", [LIN_UNKNOWN] = "unknown"};
	fprintf(file, "%" PRIu64 " %" PRIu64 " return ", answer->time, client);
	if (answer->outcome == LIN_OK) {
		write_done(answer, kind, file);
	} else if (answer->outcome == LIN_MISMATCH) {
		fputs("mismatch", file);
		write_revision(answer->revision, file);
		lin_write_word(answer->key, file);
	} else {
		fputs(names[answer->outcome], file);
	}
	fputc('\n', file);
}
