/*
 * Answers to clients that want to know of changes of keys: pages that are read from the log, and the requests that wait for a change. The
 * simulator's members use this too. kv/protocol/watch.h has the bytes.
 *
 * A member does nothing for this while nobody watches. When entries were applied, one pass over them finds the waiting requests that want one
 * of the changes.
 *
 * What this must not know: sockets, who leads, the event loop.
 */
#ifndef RAFT_KV_DAEMON_CHANGES_H
#define RAFT_KV_DAEMON_CHANGES_H

#include "daemon/account.h"
#include "daemon/base/entry.h"
#include "kv/store/store.h"
#include "kv/protocol/watch.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A page of changes ends at the first of these limits, even if it is empty, so that one client cannot hold up the others. */
#define CHANGES_WORK_MAX 500u /* in the units of kv_store_effort */
#define CHANGES_ENTRIES_MAX 4096u
#define CHANGES_LOG_BYTES_MAX (1024u * 1024u)

struct changes_source {
	const struct kv_store *store;
	uint64_t first_index; /* of the log */
	uint64_t applied;
	size_t page_size_max; /* 0: KV_WATCH_PAGE_SIZE_MAX */
	uint64_t work_max;    /* 0: CHANGES_WORK_MAX */
	uint64_t *work;	      /* the work that is done is added to it; may be NULL */
	/* As replicator_read_log. */
	int (*read_log)(void *arg, uint64_t first_index, struct raft_entry *ret_entries, uint32_t max_entries,
			uint64_t bytes_max, uint32_t *ret_n);
	void *arg;
};

/* Writes a page and returns its size. data has KV_WATCH_DATA_SIZE_MAX bytes. 0: the log cannot be read now. */
size_t changes_write_page(const struct changes_source *source, const struct kv_watch *watch, uint8_t *data);

/* Requests that wait (KV_WATCH_WAIT), one for each client. */
#define CHANGES_WAITS_MAX 1024u
#define CHANGES_FORGOTTEN_US                                                                                           \
	60000000u /* clients repeat a request long before: one that is older has no client any more */

struct changes_wait;

/* Zero-initialise, and set the account. */
struct changes_waits {
	struct account *account;
	struct changes_wait *waits[CHANGES_WAITS_MAX];
	unsigned n;
	uint64_t searched; /* no request that has waited since then wants a change up to this entry */
	uint32_t searched_events; /* nor one of so many changes of the next entry */
	unsigned unvisited; /* the work of a call was spent before it came to so many of the first requests */
};

/* The request is a valid one with KV_WATCH_WAIT. It replaces the one that waits for the same client. False: too many wait, or no memory. */
bool changes_wait(struct changes_waits *waits, uint64_t client, uint64_t id, const uint8_t *body,
		  size_t size, uint64_t now_us);

/* Hands out the answer to a request, which does not wait any more. */
typedef void changes_answer(void *arg, uint64_t client, uint64_t id, const uint8_t *page,
			    size_t size);
/* Answers the requests for which there is a change. data: as for changes_write_page. Call it when entries were applied or requests came.
 * The search and the pages each end when their work reaches work_max. True: there is more to do, call it again soon. */
bool changes_wake(struct changes_waits *waits, const struct changes_source *source, uint8_t *data,
		  changes_answer *answer, void *arg);
/* Answers all with an empty page (size 0), as this member does not lead. answer: NULL if the process ends. */
void changes_end_waits(struct changes_waits *waits, changes_answer *answer, void *arg);

#endif
