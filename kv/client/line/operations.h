/* Parses what can be both a request of its own and an operation of a transaction. */
#ifndef RAFT_KV_KV_CLIENT_LINE_OPERATIONS_H
#define RAFT_KV_KV_CLIENT_LINE_OPERATIONS_H

#include "kv/client/line/parser.h"
#include "kv/client/line/replies.h"
#include "kv/format/operation_numbers.h"

/* Adds an operation to the call, which makes the call a transaction. */
void line_add_step(struct parser *parser, struct kv_step step, struct bytes key, enum form form);

static inline void set_anchor(struct kv_step *step, struct bytes name)
{
	step->anchor = name.data;
	step->anchor_size = (uint16_t)name.size;
}

/* `put` and `update` begin with these steps, which their options then change. Each option has one argument. */
#define PUT_STEP ((struct kv_step){.operation = KV_STEP_PUT})
#define UPDATE_STEP ((struct kv_step){.operation = KV_STEP_SET, .flags = KV_SET_IF_CHANGED | KV_SET_KEEP_HOLDER})
#define PUT_OPTION_LETTERS "tfilmo"
bool line_is_put_option(const struct bytes *word);
void line_read_put_option(struct parser *parser, struct kv_step *step, struct bytes option, struct bytes argument);
void line_add_put(struct parser *parser, struct kv_step step, struct bytes key, struct bytes value, enum form form);

void line_read_expire(struct parser *parser, enum form form);
/* Reads the arguments of `lease grant`, `lease renew` or `lease revoke`, and rejects any other verb. */
void line_read_lease_change(struct parser *parser, const struct bytes *verb);

#endif
