/* Writes keys and the outcome of a transaction as JSON. It does no I/O. */
#ifndef RAFT_KV_BRIDGE_HTTP_KV_ENCODE_H
#define RAFT_KV_BRIDGE_HTTP_KV_ENCODE_H

#include "bridge/http/model/plan.h"
#include "common/json/writer.h"

void encode_entry(struct json *json, const char *name, const struct http_entry *entry);
/* Writes the results or the errors of a transaction. `revision` is the one that its written keys have got. */
void encode_transaction(struct json *json, const struct http_plan *plan, uint64_t revision);

#endif
