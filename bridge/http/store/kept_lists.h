/*
 * Keeps a few long lists, so that a further request needs only the changes since then. The calls for one list take turns, and one refresh
 * serves all that were waiting when it began.
 *
 * A call gets kept keys only after these three steps, which makes them as linearizable as a new scan:
 *
 * 1. A linearizable read, sent after the call arrived, gives the store's revision. It fails wherever a scan would, as after a revocation.
 * 2. A watch applies the changes up to that revision.
 * 3. A check (history.h) proves that the original scan and both steps have seen the same history.
 *
 * If step 2 or 3 fails, the call scans the keys. A gateway has one bridge socket, and all its tokens see the same keys.
 */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_KEPT_LISTS_H
#define RAFT_KV_BRIDGE_HTTP_STORE_KEPT_LISTS_H

#include "bridge/http/store/call.h"
#include "bridge/http/store/key_set.h"

#include <sys/queue.h>

#define KEPT_SIZE_MIN ((size_t)128 * 1024) /* Only lists that take at least this much memory are cached. */

struct list_claim {
	/* The caller sets these fields. */
	struct store_call *call;
	struct bytes prefix;
	bool has_entries; /* The list has values and details, and not only names. */

	struct kept_list *list; /* It is not NULL during the call's turn. */
	STAILQ_ENTRY(list_claim) in_queue;
	uint64_t number;
};

void kept_lists_init(void);
/* Returns false if the list is not known to be long, or if too many lists are kept. Otherwise call->retry runs later: in the call's turn,
 * or without a turn if the call has a problem or is to read the list by itself. */
bool kept_list_claim(struct list_claim *claim, bool is_long);

/* The following functions are for the call whose turn it is. */

/* Moves the current keys to the caller, and returns their revision. Returns 0 if the caller must scan the keys. */
uint64_t kept_list_take(struct kept_list *list, struct key_set *ret_keys);
struct evbuffer *kept_list_reply(const struct kept_list *list); /* It is empty until a call has encoded the current keys. */
/* Each of these functions ends the turn. The first takes over the keys. After the second, all waiting calls read the list by themselves,
 * so each gets its own error, and their timeouts do not add up. */
void kept_list_return(struct kept_list *list, struct key_set keys, uint64_t revision);
void kept_list_abandon(struct kept_list *list);

#endif
