/* Parses the request `txn`. */
#ifndef RAFT_KV_KV_CLIENT_LINE_TXN_H
#define RAFT_KV_KV_CLIENT_LINE_TXN_H

#include "kv/client/line/parser.h"

void line_parse_txn(struct parser *parser);

#endif
