#include "kv/client/line/operations.h"

#include "kv/protocol/request.h"

void line_add_step(struct parser *parser, struct kv_step step, struct line_word key, enum form form)
{
	struct line_protocol *protocol = parser->protocol;
	struct request_call *call = parser->call;
	if (call->n_steps == protocol->steps_capacity) {
		size_t capacity = 2 * protocol->steps_capacity + 16;
		struct kv_step *steps = memory_resize(protocol->steps, capacity, sizeof *steps);
		if (steps == NULL) {
			reject(parser, LINE_E_BUSY, "the bridge is out of memory; nothing was written. Try again");
			return;
		}
		protocol->steps = steps;
		protocol->steps_capacity = capacity;
	}
	step.key = key.data;
	step.key_size = (uint16_t)key.size;
	protocol->steps[call->n_steps++] = step;
	call->steps = protocol->steps;
	call->operation = KV_TRANSACTION;
	call->type = KV_REQUEST_READ;
	call->form = (uint8_t)form;
	if (step.operation != KV_STEP_GET && step.operation != KV_STEP_CHECK)
		call->kind = REQUEST_WRITE;
	parser->input->work++;
}

void line_add_put(struct parser *parser, struct kv_step step, struct line_word key, struct line_word value, enum form form)
{
	step.operation = KV_STEP_PUT;
	step.argument = value.data;
	step.argument_size = (uint32_t)as_value(parser, value).size;
	line_add_step(parser, step, key, form);
}

/* expire [--] KEY TTL, as a request or as an operation of a transaction */
void line_read_expire(struct parser *parser, enum form form)
{
	struct kv_step step = {.operation = KV_STEP_EXPIRE};
	struct line_word key = as_key(parser, after_options(parser, need(parser), NULL)), ttl = need(parser);
	const char *error_text = line_word_is(&ttl, "never") ? NULL : line_read_ttl(&ttl, &step.deadline, &step.time);
	bool is_no_time = error_text != NULL && ttl.size > 0 && (ttl.data[0] | 0x20) >= 'a';
	reject_if(parser, is_no_time ? parser->usage : error_text);
	line_add_step(parser, step, key, form);
}

/* put [-t TTL] [--] KEY VALUE */
static void read_put(struct parser *parser)
{
	struct kv_step step = {0};
	struct line_word word = need(parser);
	if (line_word_is(&word, "-t")) {
		word = need(parser);
		reject_if(parser, line_read_ttl(&word, &step.deadline, &step.time));
		word = need(parser);
	}
	word = as_key(parser, after_options(parser, word, NULL));
	line_add_put(parser, step, word, need(parser), FORM_STEPS);
}

/* if KEY REVISION, equal KEY VALUE */
static void read_check(struct parser *parser, enum kv_condition condition)
{
	struct kv_step step = {.operation = KV_STEP_CHECK, .condition = (uint8_t)condition};
	struct line_word key = as_key(parser, need(parser)), word = need(parser);
	if (condition == KV_IF_EQUAL) {
		step.wanted = word.data;
		step.wanted_size = (uint32_t)as_value(parser, word).size;
	} else if (!line_read_u64(&word, &step.revision)) {
		reject_if(parser, parser->usage);
	}
	if (parser->call->n_steps > 0 && parser->call->steps[parser->call->n_steps - 1].operation != KV_STEP_CHECK)
		reject_if(parser, "if and equal must come before all other operations; nothing was written");
	line_add_step(parser, step, key, FORM_STEPS);
}

static void read_step(struct parser *parser, const struct line_word *name)
{
	if (line_word_is(name, "if")) {
		parser->usage = "usage: if KEY REVISION; 0 means that the key must not exist";
		read_check(parser, KV_IF_REVISION);
	} else if (line_word_is(name, "equal")) {
		parser->usage = "usage: equal KEY VALUE";
		read_check(parser, KV_IF_EQUAL);
	} else if (line_word_is(name, "put")) {
		parser->usage = "usage: put KEY VALUE, or put -t TTL KEY VALUE";
		read_put(parser);
	} else if (line_word_is(name, "get")) {
		parser->usage = "usage: get KEY";
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_GET, .flags = KV_STEP_VALUE}, as_key(parser, need(parser)),
			      FORM_STEPS);
	} else if (line_word_is(name, "delete")) {
		parser->usage = "usage: delete KEY";
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_DELETE}, as_key(parser, need(parser)), FORM_STEPS);
	} else if (line_word_is(name, "expire")) {
		parser->usage = "usage: expire KEY TTL, or expire KEY never";
		line_read_expire(parser, FORM_STEPS);
	} else {
		reject_if(parser,
			  "an operation begins with if, equal, get, put, delete or expire; put a value with spaces in double quotes");
	}
}

void line_parse_txn(struct parser *parser)
{
	struct line_word name;
	size_t size = 0;
	uint16_t number = 1;
	while ((name = next(parser)).data != NULL) {
		read_step(parser, &name);
		size += parser->failed ? 0 : kv_step_size(&parser->call->steps[number - 1]);
		if (number > KV_STEPS_MAX)
			reject(parser, LINE_E_TOO_BIG,
			       "the transaction has more than 4096 operations; nothing was written. Split it into several transactions");
		if (size > KV_STEPS_SIZE_MAX)
			reject(parser, LINE_E_TOO_BIG,
			       "the transaction is larger than 1 MiB; nothing was written. Split it into several transactions");
		if (!parser->failed)
			number++;
	}
	if (parser->failed)
		parser->input->problem.step = number;
	else if (number == 1)
		reject_if(parser, parser->usage);
}
