#include "kv/client/line/operations.h"

#include "kv/client/base/line_details.h"
#include "kv/format/operations.h"
#include "kv/protocol/request.h"

void line_add_step(struct parser *parser, struct kv_step step, struct bytes key, enum form form)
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
	if (kv_step_type(step.operation)->writes)
		call->kind = REQUEST_WRITE;
	parser->input->work++;
}

bool line_is_put_option(const struct bytes *word)
{
	return word->size == 2 && word->data[0] == '-' && word->data[1] != '\0' && strchr(PUT_OPTION_LETTERS, word->data[1]) != NULL;
}

void line_read_put_option(struct parser *parser, struct kv_step *step, struct bytes option, struct bytes argument)
{
	struct kv_attributes *attributes = &step->attributes;
	switch (option.data[1]) {
	case 't':
		if (line_word_is(&argument, "keep")) {
			step->deadline = KV_DEADLINE_KEEP;
			step->time = 0;
		} else {
			reject_if(parser, line_read_ttl(&argument, &step->deadline, &step->time));
		}
		return; /* A TTL alone needs no KV_STEP_SET. */
	case 'f':
		if (!line_read_u64(&argument, &attributes->flags))
			reject_if(parser, "the flags must be a decimal number from 0 to 2^64-1");
		break;
	case 'i':
		if (!line_read_u64(&argument, &attributes->lock_index) || attributes->lock_index == KV_LOCK_INDEX_ZERO)
			reject_if(parser, "the lock index must be a decimal number from 0 to 2^64-2");
		kv_set_lock_index(attributes, attributes->lock_index);
		break;
	case 'l':
		if (argument.size == 0)
			reject_if(parser, "the name of the lease is empty");
		set_anchor(step, as_bound(parser, argument));
		step->flags &= (uint8_t)~KV_SET_KEEP_HOLDER;
		break;
	case 'm':
		if (!line_read_mode(&argument, &attributes->attachment) || attributes->attachment == KV_ATTACH_NONE ||
		    attributes->attachment == KV_ATTACH_ANCHOR)
			reject_if(parser, "the mode must be delete, detach or linger");
		break;
	default:
		if (argument.size > KV_HOLDER_SIZE_MAX)
			reject(parser, LINE_E_TOO_BIG, "the holder is longer than 36 bytes; shorten it");
		attributes->holder = argument.data;
		attributes->holder_size = (uint8_t)argument.size;
	}
	step->operation = KV_STEP_SET;
	parser->input->work++;
}

void line_add_put(struct parser *parser, struct kv_step step, struct bytes key, struct bytes value, enum form form)
{
	struct kv_attributes *attributes = &step.attributes;
	if (step.deadline == KV_DEADLINE_KEEP && step.operation != KV_STEP_PUT)
		reject_if(parser, "-t keep changes only the value; use it with put, and without other options");
	if (step.anchor_size == 0) {
		if (attributes->attachment != KV_ATTACH_NONE || attributes->holder_size > 0)
			reject_if(parser, "-m and -o are only for a key under a lease; add -l LEASE");
	} else if (step.deadline != KV_DEADLINE_NONE) {
		reject_if(parser, "a key that belongs to a lease has no TTL of its own; use either -l or -t");
	} else if (line_compare(&key, &(struct bytes){step.anchor, step.anchor_size}) == 0) {
		reject_if(parser, "the name of a lease is a key of its own; choose a different key or a different name");
	} else if (attributes->attachment == KV_ATTACH_NONE) {
		attributes->attachment = KV_ATTACH_DELETE;
	}
	step.argument = value.data;
	step.argument_size = (uint32_t)as_value(parser, value).size;
	line_add_step(parser, step, key, form);
}

/* expire [--] KEY TTL, as a request or as an operation of a transaction */
void line_read_expire(struct parser *parser, enum form form)
{
	struct kv_step step = {.operation = KV_STEP_EXPIRE};
	struct bytes key = as_key(parser, after_options(parser, need(parser), NULL)), ttl = need(parser);
	const char *error_text = line_word_is(&ttl, "never") ? NULL : line_read_ttl(&ttl, &step.deadline, &step.time);
	bool is_no_time = error_text != NULL && ttl.size > 0 && (ttl.data[0] | 0x20) >= 'a';
	reject_if(parser, is_no_time ? parser->usage : error_text);
	line_add_step(parser, step, key, form);
}

static uint16_t read_delay(struct parser *parser, struct bytes word)
{
	uint64_t ms = line_word_is(&word, "0") ? 0 : read_duration(parser, word);
	if (ms > KV_LEASE_DELAY_MAX_MS)
		reject_if(parser, "the delay of a lease is at most 60s");
	return (uint16_t)ms;
}

static uint32_t read_lease_ttl(struct parser *parser, struct bytes word)
{
	if (line_word_is(&word, "never"))
		return 0;
	if (word.size > 0 && word.data[0] > '9')
		reject_if(parser, parser->usage);
	uint64_t ms = read_duration(parser, word);
	if (ms > (uint64_t)KV_CLIENT_LEASE_MAX_MS)
		reject_if(parser, "the TTL of a lease is at most 49h; 'never' gives a lease that lasts until it is revoked");
	return (uint32_t)ms;
}

static void read_grant(struct parser *parser)
{
	struct kv_step step = {.operation = KV_STEP_GRANT, .attributes.attachment = KV_ATTACH_ANCHOR};
	parser->usage = "usage: lease grant [-v VALUE] [-d DELAY] NAME TTL; NAME is a new key of your choice, and a TTL is 30 (seconds), "
			"500ms, 10m, 2h or never";
	struct bytes word = need(parser);
	for (unsigned k = 0; k < 2 && (line_word_is(&word, "-v") || line_word_is(&word, "-d")); k++) {
		struct bytes argument = need(parser);
		if (line_word_is(&word, "-d")) {
			step.attributes.delay_ms = read_delay(parser, argument);
		} else {
			step.argument = argument.data;
			step.argument_size = (uint32_t)as_value(parser, argument).size;
		}
		word = need(parser);
	}
	word = as_name(parser, word);
	step.attributes.ttl_ms = read_lease_ttl(parser, need(parser));
	line_add_step(parser, step, word, FORM_WRITE);
}

void line_read_lease_change(struct parser *parser, const struct bytes *verb)
{
	if (line_word_is(verb, "grant"))
		read_grant(parser);
	else if (line_word_is(verb, "renew"))
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_RENEW}, as_name(parser, need(parser)), FORM_RENEWED);
	else if (line_word_is(verb, "revoke"))
		line_add_step(parser, (struct kv_step){.operation = KV_STEP_REVOKE}, as_name(parser, need(parser)), FORM_REVOKED);
	else
		reject_if(parser, parser->usage);
}
