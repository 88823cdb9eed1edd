/*
 * Changes of keys, as a stream for each subscriber: clients of any protocol, and parts of the bridge itself.
 *
 * All subscribers share one request to the leader, which answers when there is a change. A subscriber that wants older changes, or whose
 * connection is slow, is behind. It reads on from the members' logs at its own pace. Nothing is kept for it, and it costs the others nothing.
 *
 * What this must not know: connections, protocols, key spaces, the event loop.
 */
#ifndef RAFT_KV_BRIDGE_WATCH_H
#define RAFT_KV_BRIDGE_WATCH_H

#include "bridge/common/line.h"
#include "kv/store/changes.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WATCHES_MAX 262144u /* subscribers */

struct members;
struct watches;
struct watch;

/* What a subscriber is told. The functions may not open or close a watch. All but `event` may be NULL. */
struct watch_events {
	/* A change, in the order of the log. Keys are whole. Present keys come first as KV_EVENT_PUT, if `list` was set. */
	void (*event)(void *arg, const struct kv_event *event);
	/* All changes up to this entry were told. Comes when the watch begins to follow, after changes, and at least every five seconds while a
	 * leader with a majority confirms that there was none. */
	void (*at)(void *arg, uint64_t index);
	/* The watch is over, and freed after the call. LINE_E_COMPACTED: changes are missing. */
	void (*ended)(void *arg, const struct line_problem *why);
	/* False: `event` is not called until watch_resume. One page of changes (256 KiB, or one change) may follow all the same. */
	bool (*has_room)(void *arg);
};

struct watch_wish {
	const struct watch_events *events; /* must outlive the watch */
	void *arg;
	const uint8_t *prefix; /* of whole keys; copied */
	size_t prefix_size;
	bool messages;	/* also tell every KV_EVENT_MESSAGE, whatever its key. At most one watch has this */
	bool list;	/* begin with the present keys */
	bool has_after; /* begin after this entry, not now */
	uint64_t after;
};

struct watches *watches_new(struct members *members, uint64_t timeout_ms); /* NULL: no memory */
struct watches *watches_free(struct watches *watches);			   /* NULL is fine; returns NULL */

/* Without `after` the watch begins at the entry that the first `at` names, which the leader confirms after this call. Changes between the call
 * and that entry are not told: a subscriber that needs them reads the keys after `at`. NULL: no memory, or too many. */
struct watch *watch_open(struct watches *watches, const struct watch_wish *wish, uint64_t now_ms);
/* Returns the entry up to which everything was told; 0: the watch had not begun. `ended` is not called. */
uint64_t watch_close(struct watches *watches, struct watch *watch);
/* Changes that were not told yet are chosen by this prefix. Not for a watch with `list`. False: no memory, and the old prefix stays. */
bool watch_set_prefix(struct watches *watches, struct watch *watch, const uint8_t *prefix, size_t prefix_size);
/* The subscriber has room again. */
void watch_resume(struct watches *watches, struct watch *watch);

/* These four are for the engine. The id of a reply has the type ID_WATCH. */
void watches_reply(struct watches *watches, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
void watches_turn(struct watches *watches, uint64_t now_ms);
uint64_t watches_due_ms(const struct watches *watches, uint64_t now_ms);
bool watches_want_leader(const struct watches *watches);

struct watches_stats {
	uint64_t watches, watches_max;
	uint64_t behind;    /* watches that read on from the members' logs */
	uint64_t compacted; /* watches that ended because changes were missing, since the start */
	uint64_t told;	    /* changes, to all watches, since the start */
	/* How far back the leader can tell changes, as of its last answer: entries, and seconds at the rate of the last minute. 0: unknown. */
	uint64_t reach_entries, reach_seconds;
};
struct watches_stats watches_get_stats(const struct watches *watches);

#endif
