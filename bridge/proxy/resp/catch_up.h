/*
 * Makes a read of several parts atomic.
 *
 * Each part sees another revision of the store. The bridge then fetches the changes between the oldest and the newest of these revisions,
 * as a watch would, and applies them to what it has read. The result is the state at the newest revision. The members keep nothing between
 * the requests, and concurrent writes cannot make the read start over.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_CATCH_UP_H
#define RAFT_KV_BRIDGE_PROXY_RESP_CATCH_UP_H

#include "kv/client/base/key_space.h"
#include "kv/protocol/watch.h"

#define RESP_CHANGES_LOST                                                                                                                  \
	"OVERLOADED the keys could not be read at a single revision, because there were too many concurrent writes; try again"
#define RESP_CATCH_UP_BODY_SIZE_MAX (KV_KEY_SIZE_MAX + 32u) /* A request for changes has one prefix and a short header. */

struct resp_catch_up {
	struct kv_watch_position position; /* The changes after this position have not been applied yet. */
	uint64_t newest;
	uint8_t body[RESP_CATCH_UP_BODY_SIZE_MAX];
};

void resp_catch_up_init(struct resp_catch_up *catch_up);
void resp_catch_up_add_part(struct resp_catch_up *catch_up, uint64_t revision);

static inline bool resp_catch_up_is_complete(const struct resp_catch_up *catch_up)
{
	return catch_up->position.after >= catch_up->newest;
}

/* Turns `request`, whose kind must be set, into a request for the next page of changes. `prefix` lies inside the key space. */
void resp_catch_up_ask(struct resp_catch_up *catch_up, const struct key_space *space, struct kv_watch_prefix prefix,
		       struct request_call *request);
/* Decodes the answer to that request. Returns false if the member does not have the changes. */
bool resp_catch_up_open_page(struct resp_catch_up *catch_up, const struct answer *answer, struct kv_watch_page *ret_page);
/* Gets the page's next put or removal, with its key inside the key space. Returns false after the last one. */
bool resp_catch_up_next(const struct resp_catch_up *catch_up, const struct key_space *space, struct kv_watch_page *page,
			struct kv_event *ret_event);

#endif
