/* Parks a call until a key changes, its wait is over or its client leaves. Then it calls call->read again. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_BLOCKING_H
#define RAFT_KV_BRIDGE_HTTP_STORE_BLOCKING_H

#include "bridge/http/store/call.h"

struct blocking_query {
	struct bytes key;
	bool is_prefix;
	uint64_t after;
	uint64_t newest, digest; /* They summarise the result. The caller seeds the digest with the options that shape it. */
};
/* Adds a key of the result to its summary. blocking_defers does this itself for plan.entries. */
void blocking_query_add(struct blocking_query *query, struct bytes key, uint64_t revision);
void blocking_init(struct event_base *base, unsigned watches_max);
/*
 * Makes a blocking query wait if its result may be unchanged, and then returns true. Otherwise it adds the headers of a read.
 *
 * `revision` is that of the one key that the reply shows, and is then its index. It is 0 for a list or a missing key, because the store
 * does not remember deletions. The index is then the store's revision, and only a watch can tell what has happened after the client's
 * index.
 */
bool blocking_defers(struct store_call *call, struct blocking_query query, uint64_t revision);
struct blocking_stats {
	unsigned n_queries, queries_max, n_watches, watches_max;
};
struct blocking_stats blocking_get_stats(void);
void blocking_report_outage(void); /* Ends the waits that rely on a quorum. */
void blocking_stop(void);	   /* Ends all waits, and lets no new one begin. */

#endif
