/*
 * Watches deliver changes of keys to subscribers, which are clients of any protocol or parts of the bridge itself. This header has the
 * state that their files share. Calls go from top to bottom:
 *
 *     watches.c     has the engine's entry points: replies, timers and cluster events
 *     following.c   serves all watches that are up to date from one request to the leader
 *     catch_up.c    serves each other watch with requests of its own
 *     watch.c       opens and ends one watch, and calls its subscriber
 *     cover.c       chooses the prefixes for which following.c asks
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_WATCHES_INTERNAL_H
#define RAFT_KV_KV_CLIENT_ENGINE_WATCHES_INTERNAL_H

#include "kv/client/engine/internal.h"
#include "kv/protocol/watch.h"

#define WATCH_CONFIRM_MS 1000u /* The bridge asks the leader at this interval to confirm that no change was missed. */
#define WATCH_RETRY_MS 20u     /* the pause before a rejected or failed watch request is retried */
#define WATCH_READS_MAX 8u     /* the limit for requests in flight of all watches that are catching up */
/* Each request id contains a slot number. This slot number marks the request that all up-to-date watches share. */
#define WATCH_STREAM_SLOT 255u
#define WATCH_BUCKETS 16384u

enum watch_state {
	WATCH_STARTING,	   /* the watch waits for the leader to name the log index at which the watch begins */
	WATCH_FOLLOWING,   /* the watch is up to date, and gets changes from the one request that such watches share */
	WATCH_CATCHING_UP, /* the watch reads its changes from the members' logs */
	/* The watch reads the existing keys page by page. Between pages, it reads the changes to the keys that it has already delivered. */
	WATCH_LISTING,
};

/* The progress of a watch that begins by listing the existing keys. The keys up to `last` were delivered as of log entry `applied`. */
struct watch_listing {
	uint64_t applied;
	/* If not 0, the watch is reading the changes up to this log index, for the keys that it listed before the latest page. If 0, the
	 * watch is reading the next page of keys. */
	uint64_t until;
	bool more;
	bool begun;
	size_t last_size, former_size;
	uint8_t last[KV_KEY_SIZE_MAX], former[KV_KEY_SIZE_MAX];
};

struct watch {
	LIST_ENTRY(watch) in_all, in_bucket;
	/* Links the watch into the list for its state. It is unlinked while it has a request in flight, or its subscriber has no
	 * capacity. */
	TAILQ_ENTRY(watch) in_list;
	/* Links the watch into the list of watches that got changes and must still be notified of the log index that they have reached. */
	TAILQ_ENTRY(watch) in_touched;
	const struct watch_events *events;
	void *arg;
	struct watch_listing *listing;
	/* In WATCH_FOLLOWING, changes up to this position were delivered. In WATCH_CATCHING_UP, reading continues at this position. */
	struct kv_watch_position position;
	/* The bridge numbers its requests for a quorum-confirmed reply from the leader. A new watch waits for the request with this number,
	 * which is the first one sent after the watch was opened. */
	uint64_t serial;
	uint64_t opened_ms;
	uint64_t at_ms, at_index; /* the time and the log index of the subscriber's last progress notification */
	uint64_t rejected_ms;	  /* when a member first reported that it cannot supply the changes that the watch needs */
	uint64_t oldest;	  /* the oldest position that one of the members in `rejected` can supply */
	uint32_t rejected;	  /* a bit for each member that cannot supply the changes after `position` */
	uint32_t unknown;	  /* a bit for each member that does not support watch requests */
	uint8_t state;
	uint8_t slot; /* 1 + the index of the watch's request in watches->reads, or 0 if no request is in flight */
	bool is_listed, is_touched;
	bool has_after, wants_details;
	uint16_t size; /* the size of the prefix */
	uint8_t prefix[];
};
TAILQ_HEAD(watch_queue, watch);

/* The "cover" is the short list of prefixes for which the leader is asked. Every subscriber's prefix begins with one of them. */
struct watch_cover {
	uint8_t n;
	uint16_t size[KV_WATCH_PREFIXES_MAX];
	uint8_t prefix[KV_WATCH_PREFIXES_MAX][KV_KEY_SIZE_MAX];
};

/* One of the two requests that the up-to-date watches share. */
struct watch_request {
	uint64_t id; /* This is 0 if no request is in flight. */
	uint64_t sent_ms;
	bool asks_messages; /* the request has KV_WATCH_MESSAGES */
};

/* All watches that are up to date share one request to the leader. This struct holds the state of that request. */
struct watch_stream {
	bool known; /* `position` is valid */
	struct kv_watch_position position;
	struct watch_cover cover;
	bool uncovered;		   /* a subscriber's prefix is missing from the prefixes that the bridge requests from the leader */
	bool may_narrow;	   /* a watch has ended since `cover` was chosen */
	uint64_t cover_ms;	   /* when `cover` was chosen */
	struct watch_request wait; /* the leader delays its reply until there is a change */
	struct watch_request confirmation;
	bool wait_is_outdated;	  /* `wait` does not ask for all that new watches need, so it must be replaced before they start */
	uint64_t delivered_bytes; /* the bytes of the leader's last reply that were delivered, summed over all subscribers */
	/* The leader's release is too old for KV_WATCH_MESSAGES, so requests omit the flag. This loses nothing, because no messages are
	 * published under such a leader. */
	bool leader_is_old;
	uint64_t serial;       /* the number of requests so far that asked for a quorum-confirmed reply */
	uint64_t confirmed_ms; /* the time of the last reply that a quorum confirmed */
	uint64_t retry_ms;     /* the next watch request to the leader is not sent before this time */
};

struct watch_read {
	struct watch *watch; /* the watch that sent this request, or NULL if this slot holds no request */
	uint64_t id;
	unsigned member;
	uint64_t sent_ms;
};

struct watches {
	struct engine *engine;
	LIST_HEAD(, watch) all, buckets[WATCH_BUCKETS]; /* the buckets are a hash table of the watches, by their prefixes */
	uint32_t of_size[KV_KEY_SIZE_MAX + 1];		/* for each length, the number of watches whose prefix has that length */
	/* The queue `following` is sorted by the time of each watch's last progress notification, oldest first. */
	struct watch_queue starting, following, behind, touched;
	struct watch *message_watch; /* the one watch that receives published (pub/sub) messages, or NULL if there is none */
	struct watch_stream stream;
	struct watch_read reads[WATCH_READS_MAX];
	uint64_t counter; /* a counter that gives each watch request a unique id */
	uint64_t catch_up_retry_ms;
	uint64_t rate_ms, rate_index; /* an earlier time and the log index at that time, from which the log's growth rate is computed */
	uint64_t rate;		      /* the growth of the log, in entries per thousand seconds */
	struct watches_stats stats;
	char compacted_text[192];
};

/* following.c ----------------------------------------------------------------------------------------- */

void watch_stream_tick(struct watches *watches);
uint64_t watch_stream_due_ms(const struct watches *watches);
void watch_stream_handle_reply(struct watches *watches, struct watch_request *request, unsigned member,
			       const struct kv_answer_body *answer);

/* catch_up.c ------------------------------------------------------------------------------------------ */

void watch_catch_up_tick(struct watches *watches);
uint64_t watch_catch_up_due_ms(const struct watches *watches);
void watch_catch_up_handle_reply(struct watches *watches, struct watch_read *read, const struct kv_answer_body *answer);

/* watch.c --------------------------------------------------------------------------------------------- */

extern const struct line_problem watch_unknown_request;

bool watch_has_capacity(const struct watch *watch);
/* Returns KV_WATCH_MESSAGES if a request for this watch needs that flag. The watch may be NULL. */
uint8_t watch_messages_flag(const struct watches *watches, const struct watch *watch);
/* Ignores the replies to the shared requests in flight, so that a confirmation is sent next. */
void watch_stream_drop_requests(struct watch_stream *stream);
uint64_t watch_next_id(struct watches *watches, unsigned slot);
bool watch_ask_changes(struct watches *watches, const struct kv_watch *request, unsigned member, uint64_t id);
void watch_unlist(struct watches *watches, struct watch *watch);
void watch_enlist(struct watches *watches, struct watch *watch, enum watch_state state);
void watch_deliver(struct watches *watches, struct watch *watch, const struct kv_event *event);
void watch_notify_progress(struct watches *watches, struct watch *watch, uint64_t index);
/* Continues the watch from its position. An up-to-date watch joins the request to the leader that such watches share. Any other watch
 * catches up from the members' logs. */
void watch_continue(struct watches *watches, struct watch *watch);
struct watch *watch_end_read(struct watch_read *read);
void watch_end(struct watches *watches, struct watch *watch, const struct line_problem *why);

/* cover.c --------------------------------------------------------------------------------------------- */

bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size);
/* The prefixes requested from the leader stay as they are, unless they miss a subscriber's prefix or a watch has ended.
 * Choosing them reads all watches, so ended watches cause it at most once a second. */
void watch_cover_choose(struct watches *watches);

#endif
