/*
 * Delivers changes of keys to subscribers, which are clients of any protocol or parts of the bridge itself.
 *
 * All subscribers share one request to the leader, which answers when there is a change. A subscriber that wants older changes, or whose
 * connection is slow, is "behind". It reads from the members' logs at its own pace, so the bridge buffers nothing for it and other
 * subscribers do not wait.
 *
 * This module must not know connections, protocols, key spaces or the event loop.
 */
#ifndef RAFT_KV_BRIDGE_ENGINE_WATCH_H
#define RAFT_KV_BRIDGE_ENGINE_WATCH_H

#include "bridge/common/line.h"
#include "kv/store/changes.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WATCHES_MAX 262144u /* the limit for open watches */

struct members;
struct watches;
struct watch;

/* The callbacks of a subscriber. They must not open or close a watch. All but `event` may be NULL. */
struct watch_events {
	/* Reports a change to a key, in log order. The key includes the key prefix of the client's socket. If the watch was opened with
	 * `list`, each existing key is reported first, as KV_EVENT_PUT. */
	void (*event)(void *arg, const struct kv_event *event);
	/* Reports that all changes up to log entry `index` were delivered. This callback runs when the watch catches up, after delivered
	 * changes, and every five seconds while a leader with a majority confirms that nothing changed. */
	void (*at)(void *arg, uint64_t index);
	/* Reports that the watch has ended and is freed. The error LINE_E_COMPACTED in `why` means that the subscriber has missed
	 * changes. */
	void (*ended)(void *arg, const struct line_problem *why);
	/* Returns false if the subscriber has no room for more events. Delivery then pauses until watch_resume is called, but one more
	 * page of changes (256 KiB, or one change) may still arrive. */
	bool (*has_room)(void *arg);
};

struct watch_wish {
	const struct watch_events *events; /* must outlive the watch */
	void *arg;
	const uint8_t *prefix; /* the prefix of the watched keys, including the key prefix of the client's socket; watch_open copies it */
	size_t prefix_size;
	bool messages;	/* also deliver every KV_EVENT_MESSAGE, whatever its key; at most one watch may set this */
	bool list;	/* report all existing keys first, and then the changes */
	bool has_after; /* deliver the changes after log index `after`, instead of only future changes */
	uint64_t after;
};

struct watches *watches_new(struct members *members, uint64_t timeout_ms); /* NULL: no memory */
struct watches *watches_free(struct watches *watches);			   /* NULL is fine; returns NULL */

/* Opens a watch. Returns NULL without memory, or if there are too many watches. Without `has_after`, the watch begins at a log entry
 * that the leader confirms after this call, and the first call of `at` reports that entry. Earlier changes are not delivered, so a
 * subscriber that needs the keys' state reads them after that call. */
struct watch *watch_open(struct watches *watches, const struct watch_wish *wish, uint64_t now_ms);
/* Closes the watch without calling its `ended` callback. Returns the log index up to which all changes were delivered, or 0 if the watch
 * had not begun. */
uint64_t watch_close(struct watches *watches, struct watch *watch);
/* Sets the key prefix that selects the watch's undelivered changes. The watch must have been opened without `list`. If memory runs out,
 * returns false and keeps the old prefix. */
bool watch_set_prefix(struct watches *watches, struct watch *watch, const uint8_t *prefix, size_t prefix_size);
/* Call this when the subscriber has room for events again. */
void watch_resume(struct watches *watches, struct watch *watch);

/* The engine calls this function for each reply whose id has the type ID_WATCH. */
void watches_reply(struct watches *watches, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
void watches_turn(struct watches *watches, uint64_t now_ms);
uint64_t watches_due_ms(const struct watches *watches, uint64_t now_ms);
bool watches_want_leader(const struct watches *watches);

struct watches_stats {
	uint64_t watches, watches_max;
	uint64_t behind;    /* watches that are catching up from the members' logs */
	uint64_t compacted; /* watches that ended because changes were missing, since the start */
	uint64_t told;	    /* changes delivered to all watches since the start */
	/* The length of the leader's history of changes, as of its last answer. The seconds are estimated from the last minute's write
	 * rate. 0: unknown. */
	uint64_t reach_entries, reach_seconds;
};
struct watches_stats watches_get_stats(const struct watches *watches);

#endif
