/* Parses the operations of a transaction. Some requests consist of one such operation. */
#ifndef RAFT_KV_KV_CLIENT_LINE_OPERATIONS_H
#define RAFT_KV_KV_CLIENT_LINE_OPERATIONS_H

#include "kv/client/line/parser.h"
#include "kv/client/line/replies.h"

/* Adds an operation to the call, which makes the call a transaction. */
void line_add_step(struct parser *parser, struct kv_step step, struct line_word key, enum form form);
void line_add_put(struct parser *parser, struct kv_step step, struct line_word key, struct line_word value, enum form form);
void line_read_expire(struct parser *parser, enum form form);
void line_parse_txn(struct parser *parser);

#endif
