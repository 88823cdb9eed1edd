/*
 * raftctl put -t, expire, ttl, delete -p, txn: requests that are transactions. Times and the steps of txn are written as in the line
 * protocol.
 */
#include "raftctl.h"
#include "call.h"
#include "items.h"
#include "writer.h"

#include "bridge/common/line.h"
#include "kv/transaction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The steps as bytes, and what the store answered. */
struct transaction {
	uint8_t *steps;
	uint32_t size;
	uint64_t revision; /* of the transaction, or of the state that was read */
	bool refused;	   /* a check failed */
	struct kv_results results;
};

static int take_results(struct transaction *transaction, const struct kv_answer_body *answer)
{
	transaction->revision = answer->number;
	transaction->refused = answer->status == KV_CHECK_FAILED;
	if (answer->status == KV_RESULTS_GONE)
		return ctl_fail(CTL_FAILED, "the change took effect, and the members no longer know its results");
	return kv_results_decode(answer->data, answer->size, &transaction->results)
		       ? CTL_OK
		       : ctl_fail(CTL_FAILED, "the member sent data that this version of raftctl cannot read");
}

static int write_steps(struct ctl_writer *writer, struct transaction *transaction)
{
	struct kv_command command = {
		.operation = KV_TRANSACTION, .value = transaction->steps, .value_size = transaction->size};
	struct kv_answer_body answer;
	int code = ctl_writer_send(writer, &command, &answer);
	return code == CTL_OK ? take_results(transaction, &answer) : code;
}

static int read_steps(struct ctl_call *call, struct transaction *transaction)
{
	struct kv_answer_body answer;
	uint32_t size = KV_READ_BODY_SIZE(transaction->size);
	uint8_t *body = malloc(size);
	if (body == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	kv_read_encode(body, 0, transaction->steps, transaction->size);
	struct ctl_question question = {.type = KV_REQUEST_READ, .body = body, .size = size};
	int code = ctl_call_leader(call, &question, &answer);
	free(body);
	if (code != CTL_OK)
		return code;
	if (answer.answer == KV_ANSWER_BAD_REQUEST)
		return ctl_call_refused_new();
	return answer.answer == KV_ANSWER_OK ? take_results(transaction, &answer) : ctl_call_refused(&answer);
}

/* Sends the steps, and has the results printed, which are valid only then. */
static int run(struct ctl *ctl, struct transaction *transaction,
	       int (*print)(const struct ctl *ctl, struct transaction *transaction))
{
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "this asks the leader. Leave out --id");
	int code;
	if (kv_steps_write(transaction->steps, transaction->size)) {
		struct ctl_writer writer;
		code = ctl_writer_open(ctl, &writer);
		if (code == CTL_OK)
			code = write_steps(&writer, transaction);
		if (code == CTL_OK)
			code = print(ctl, transaction);
		ctl_writer_close(&writer);
		return code;
	}
	struct ctl_links links;
	struct ctl_call call = {.links = &links, .deadline_us = ctl_deadline_us(ctl)};
	code = ctl_open(ctl, 0, &links) == 0 ? read_steps(&call, transaction) : CTL_FAILED;
	if (code == CTL_OK)
		code = print(ctl, transaction);
	ctl_links_close(&links);
	return code;
}

/* One step ------------------------------------------------------------------------------------------------ */

static int run_step(struct ctl *ctl, const struct kv_step *step,
		    int (*print)(const struct ctl *ctl, struct transaction *transaction))
{
	struct transaction transaction = {.size = (uint32_t)kv_step_size(step)};
	transaction.steps = malloc(transaction.size);
	if (transaction.steps == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	kv_step_encode(step, transaction.steps);
	int code = run(ctl, &transaction, print);
	free(transaction.steps);
	return code;
}

/* A step for the key of the command line, with a deadline if text is not NULL. */
static int make_step(const struct ctl *ctl, uint8_t operation, const char *text, struct kv_step *ret_step)
{
	const char *key = ctl->arguments[0];
	struct line_problem problem;
	int code = ctl_check_key(key);
	*ret_step = (struct kv_step){
		.operation = operation, .key = (const uint8_t *)key, .key_size = (uint16_t)strlen(key)};
	if (code != CTL_OK || text == NULL)
		return code;
	const struct line_word word = {(const uint8_t *)text, strlen(text)};
	return line_read_ttl(&word, &ret_step->deadline, &ret_step->time, &problem) == LINE_REQUEST_OK
		       ? CTL_OK
		       : ctl_fail(CTL_USAGE, "'%s': %s", text, problem.text);
}

static int print_written(const struct ctl *ctl, struct transaction *transaction)
{
	struct kv_result result = {0};
	(void)kv_results_next(&transaction->results, &result);
	/* Without a revision, the deadline was a date in the past, and the key is gone. */
	if (result.status == KV_STEP_NOT_FOUND || (result.status == KV_STEP_OK && result.revision == 0))
		return ctl_fail(CTL_NEGATIVE, "not found: %s", ctl->arguments[0]);
	if (result.status != KV_STEP_OK)
		return ctl_fail(CTL_FAILED, "the store refused the write: %s", kv_step_status_name(result.status));
	return ctl_print_revision(ctl, result.revision);
}

int ctl_put_for(struct ctl *ctl, const uint8_t *value, uint32_t size)
{
	struct kv_step step;
	int code = make_step(ctl, KV_STEP_PUT, ctl->options.ttl, &step);
	step.argument = value;
	step.argument_size = size;
	return code == CTL_OK ? run_step(ctl, &step, print_written) : code;
}

int ctl_expire(struct ctl *ctl)
{
	struct kv_step step;
	const char *text = ctl->arguments[1];
	int code = make_step(ctl, KV_STEP_EXPIRE, strcmp(text, "never") == 0 ? NULL : text, &step);
	return code == CTL_OK ? run_step(ctl, &step, print_written) : code;
}

int ctl_print_ttl(const struct ctl *ctl, uint64_t revision, const uint64_t *left_ms)
{
	if (ctl->options.json) {
		struct json json = {.file = stdout};
		json_begin_object(&json, NULL);
		json_u64(&json, "revision", revision);
		if (left_ms == NULL)
			json_null(&json, "ttl_ms");
		else
			json_u64(&json, "ttl_ms", *left_ms);
		json_end_object(&json);
		(void)putchar('\n');
	} else if (left_ms == NULL) {
		puts("never");
	} else {
		printf("%llums\n", (unsigned long long)*left_ms); /* as expire takes it */
	}
	return CTL_OK;
}

static int print_ttl(const struct ctl *ctl, struct transaction *transaction)
{
	struct kv_result result = {0};
	(void)kv_results_next(&transaction->results, &result);
	if (result.revision == 0)
		return ctl_fail(CTL_NEGATIVE, "not found: %s", ctl->arguments[0]);
	uint64_t deadline = (uint64_t)result.number;
	uint64_t now = transaction->results.time_ms;
	uint64_t left = deadline > now ? deadline - now : 0;
	return ctl_print_ttl(ctl, result.revision, deadline != 0 ? &left : NULL);
}

int ctl_ttl(struct ctl *ctl)
{
	struct kv_step step;
	int code = make_step(ctl, KV_STEP_GET, NULL, &step);
	return code == CTL_OK ? run_step(ctl, &step, print_ttl) : code;
}

/* delete -p ----------------------------------------------------------------------------------------------- */

static int clear(struct ctl_writer *writer, struct transaction *transaction, uint64_t *ret_count)
{
	struct kv_result result = {.more = true};
	*ret_count = 0;
	while (result.more) {
		int code = write_steps(writer, transaction);
		if (code != CTL_OK && *ret_count > 0)
			return ctl_fail((enum ctl_exit)code,
					"%llu keys were deleted before that. Run the command again for the others",
					(unsigned long long)*ret_count);
		if (code != CTL_OK)
			return code;
		if (!kv_results_next(&transaction->results, &result))
			break;
		*ret_count += (uint64_t)result.number;
	}
	return CTL_OK;
}

int ctl_delete_prefix(struct ctl *ctl)
{
	const char *prefix = ctl->arguments[0];
	size_t size = strlen(prefix);
	struct kv_step step = {.operation = KV_STEP_CLEAR,
			       .first = KV_REMOVED_KEYS_MAX,
			       .key = (const uint8_t *)prefix,
			       .key_size = (uint16_t)size};
	struct transaction transaction = {.size = (uint32_t)kv_step_size(&step)};
	struct ctl_writer writer;
	uint64_t count;
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "writes go to the leader. Leave out --id");
	transaction.steps = malloc(transaction.size);
	if (transaction.steps == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	kv_step_encode(&step, transaction.steps);
	int code = ctl_writer_open(ctl, &writer);
	if (code == CTL_OK)
		code = clear(&writer, &transaction, &count);
	ctl_writer_close(&writer);
	free(transaction.steps);
	return code == CTL_OK ? ctl_print_count(ctl, count) : code;
}

/* txn ----------------------------------------------------------------------------------------------------- */

/* The step of a check that failed. */
static struct kv_step find_step(const struct transaction *transaction, int64_t number)
{
	struct kv_steps steps = {transaction->steps, transaction->size};
	struct kv_step step = {0};
	for (int64_t k = 0; k <= number && kv_steps_next(&steps, &step); k++)
		;
	return step;
}

static int print_mismatch(struct ctl_items *items, struct transaction *transaction)
{
	struct kv_result result = {0};
	(void)kv_results_next(&transaction->results, &result);
	struct kv_step step = find_step(transaction, result.number);
	const struct kv_item item = {.key = step.key, .key_size = step.key_size, .revision = result.revision};
	ctl_items_print_mismatch(items, &item);
	return CTL_NEGATIVE;
}

static void print_read(struct ctl_items *items, const struct kv_step *step, const struct kv_result *result)
{
	const struct kv_item item = {.key = step->key,
				     .key_size = step->key_size,
				     .value = result->value,
				     .value_size = result->value_size,
				     .revision = result->revision};
	ctl_items_print_read(items, &item, result->has_value);
}

static struct line_left_out first_left_out(const struct transaction *transaction)
{
	return (struct line_left_out){.steps = {transaction->steps, transaction->size},
				      .results = transaction->results};
}

/* Some steps were not executed, and the others were. */
static int print_left_out(struct ctl_items *items, const struct transaction *transaction)
{
	char numbers[KV_STEPS_MAX * sizeof "4096, "];
	size_t size = 0;
	struct line_left_out step = first_left_out(transaction);
	if (items->as_json)
		json_begin_array(&items->json, "left_out");
	while (line_next_left_out(&step)) {
		size += (size_t)snprintf(numbers + size, sizeof numbers - size, size > 0 ? ", %u" : "%u", step.number);
		if (items->as_json)
			json_u64(&items->json, NULL, step.number);
	}
	if (items->as_json)
		json_end_array(&items->json);
	return ctl_fail(CTL_FAILED, "step %s: %s", numbers, line_left_out_text);
}

static int print_done(struct ctl_items *items, struct transaction *transaction, bool partial)
{
	const struct transaction whole = *transaction;
	struct kv_steps steps = {transaction->steps, transaction->size};
	struct kv_step step;
	struct kv_result result;
	if (items->as_json)
		json_begin_array(&items->json, "keys");
	while (kv_steps_next(&steps, &step)) {
		if (step.operation != KV_STEP_CHECK && kv_results_next(&transaction->results, &result) &&
		    step.operation == KV_STEP_GET && result.status != KV_STEP_LIMIT)
			print_read(items, &step, &result);
	}
	if (items->as_json)
		json_end_array(&items->json);
	if (partial)
		return print_left_out(items, &whole);
	if (!items->as_json)
		printf("OK %llu\n", (unsigned long long)transaction->revision);
	return CTL_OK;
}

static int print_transaction(const struct ctl *ctl, struct transaction *transaction)
{
	struct ctl_items items;
	struct line_left_out left_out = first_left_out(transaction);
	bool partial = !transaction->refused && line_next_left_out(&left_out);
	if (ctl_items_init(&items, ctl) < 0)
		return CTL_FAILED;
	if (items.as_json) {
		json_begin_object(&items.json, NULL);
		json_bool(&items.json, "done", !transaction->refused && !partial);
		if (!transaction->refused)
			json_u64(&items.json, "revision", transaction->revision);
	}
	int code =
		transaction->refused ? print_mismatch(&items, transaction) : print_done(&items, transaction, partial);
	if (items.as_json) {
		json_end_object(&items.json);
		(void)putchar('\n');
	}
	ctl_items_fini(&items);
	return code;
}

/* The arguments as a line of the line protocol, with the value in place of its argument. */
static uint8_t *write_line(const struct ctl *ctl, const struct ctl_value *value, size_t *ret_size)
{
	size_t size = 4 + LINE_QUOTED_SIZE_MAX((size_t)value->size);
	for (int k = 0; k < ctl->n_arguments; k++)
		size += LINE_QUOTED_SIZE_MAX(strlen(ctl->arguments[k])) + 1;
	uint8_t *line = malloc(size);
	if (line == NULL)
		return NULL;
	size = line_write_word(line, (const uint8_t *)"txn", 3);
	line[size++] = ' ';
	for (int k = 0; k < ctl->n_arguments; k++) {
		bool is_value = value->data != NULL && k == value->argument;
		const uint8_t *word = is_value ? value->data : (const uint8_t *)ctl->arguments[k];
		size += line_write_word(line + size, word, is_value ? value->size : strlen(ctl->arguments[k]));
		line[size++] = ' ';
	}
	*ret_size = size;
	return line;
}

/* In a shell, 'put a b' in quotes is one argument. */
static bool is_whole_step(const char *argument)
{
	static const char *const begins[] = {"if ", "equal ", "get ", "put ", "delete "};
	for (size_t k = 0; k < sizeof begins / sizeof begins[0]; k++)
		if (strncmp(argument, begins[k], strlen(begins[k])) == 0)
			return true;
	return false;
}

int ctl_refuse_steps(const struct ctl *ctl, const char *problem)
{
	if (is_whole_step(ctl->arguments[0]))
		return ctl_fail(CTL_USAGE,
				"'%.60s' is one argument. Write each word of a step as an argument of its own, for "
				"example: raftctl txn put KEY 'a value'",
				ctl->arguments[0]);
	return ctl_fail(CTL_USAGE, "%s", problem);
}

static int read_line(const struct ctl *ctl, uint8_t *line, size_t size, struct transaction *transaction)
{
	struct line_request request;
	struct line_problem problem;
	struct kv_step step;
	int r = line_parse(line, size, &request, &problem);
	while (r == LINE_REQUEST_OK) {
		r = line_next_step(&request, &step, &problem);
		if (r != LINE_REQUEST_OK)
			break;
		kv_step_encode(&step, transaction->steps + transaction->size);
		transaction->size += (uint32_t)kv_step_size(&step);
	}
	if (r != LINE_REQUEST_BAD)
		return CTL_OK;
	char text[512];
	if (problem.step == 0)
		return ctl_refuse_steps(ctl, problem.text);
	(void)snprintf(text, sizeof text, "step %u: %s", problem.step, problem.text);
	return ctl_refuse_steps(ctl, text);
}

int ctl_txn(struct ctl *ctl)
{
	size_t size = 0;
	struct ctl_value value;
	int code = ctl_read_step_value(ctl, &value);
	if (code != CTL_OK)
		return code;
	struct transaction transaction = {.steps = malloc(KV_STEPS_SIZE_MAX)};
	uint8_t *line = write_line(ctl, &value, &size);
	code = transaction.steps == NULL || line == NULL ? ctl_fail(CTL_FAILED, "out of memory")
							 : read_line(ctl, line, size, &transaction);
	if (code == CTL_OK)
		code = run(ctl, &transaction, print_transaction);
	free(line);
	free(value.data);
	free(transaction.steps);
	return code;
}
