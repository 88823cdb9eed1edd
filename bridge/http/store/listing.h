/* Reads all keys with a prefix as of one revision. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_LISTING_H
#define RAFT_KV_BRIDGE_HTTP_STORE_LISTING_H

#include "bridge/http/store/call.h"
#include "bridge/http/store/key_set.h"

/* These two leave the keys in plan.entries, where they are valid only during the call of `done`. The second also reads flags and holders,
 * and calls `meanwhile`, unless that is NULL, whenever it begins to wait for a further page. */
void listing_run_values(struct store_call *call, struct bytes prefix, store_step done);
void listing_run_entries(struct store_call *call, struct bytes prefix, store_step meanwhile, store_step done);
/* Predicts plan.entries[index] during `meanwhile`, or returns false. All predictions hold unless the listing is revised in the end. */
bool listing_predict(const struct store_call *call, unsigned index, struct http_entry *ret);
bool listing_is_revised(const struct store_call *call);

/* Reads only the names, each up to the first separator after the prefix. The separator may be empty. */
void listing_run_names(struct store_call *call, struct bytes prefix, struct bytes separator, store_step done);
const struct key_set *listing_names(const struct store_call *call); /* They are valid only during the call of `done`. */

/* During a successful `done`, returns the buffer that keeps the reply for these keys, or NULL if they are not kept. */
struct evbuffer *listing_kept_reply(const struct store_call *call);

#endif
