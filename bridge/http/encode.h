/* Writes the JSON of replies. jansson is not used here, because it has no unsigned 64-bit integers and rejects keys that are not UTF-8. */
#ifndef RAFT_KV_BRIDGE_HTTP_ENCODE_H
#define RAFT_KV_BRIDGE_HTTP_ENCODE_H

#include "bridge/http/plan.h"

/* Bytes that are not valid UTF-8 become U+FFFD. */
void encode_string(struct evbuffer *out, struct line_word text);
void encode_base64(struct evbuffer *out, struct line_word value);
void encode_entry(struct evbuffer *out, const struct http_entry *entry);
void encode_session(struct evbuffer *out, const struct http_session *session);
/* Writes the results or the errors of a transaction. `revision` is the one that its written keys have got. */
void encode_transaction(struct evbuffer *out, const struct http_plan *plan, uint64_t revision);

#endif
