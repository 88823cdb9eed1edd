/*
 * What watch.c (subscribers), watch_stream.c (the request that they share), watch_behind.c (those that read on by themselves) and
 * watch_index.c (who wants a key) share. Nobody else includes this.
 */
#ifndef RAFT_KV_BRIDGE_WATCH_INTERNAL_H
#define RAFT_KV_BRIDGE_WATCH_INTERNAL_H

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "bridge/engine/watch.h"
#include "kv/protocol/watch.h"

#include <sys/queue.h>

#define WATCH_CONFIRM_MS 1000u /* the leader confirms so often that there was no change */
#define WATCH_AT_MS 5000u      /* and so often a subscriber is told */
#define WATCH_RETRY_MS 20u     /* after a refusal */
#define WATCH_READS_MAX 8u     /* requests under way for those that are behind */
#define WATCH_STREAM_SLOT 255u

enum watch_state {
	WATCH_STARTING,	 /* the next answer of the leader says where it begins */
	WATCH_FOLLOWING, /* it gets what the stream brings */
	WATCH_BEHIND,	 /* it reads on from the members' logs */
	WATCH_LISTING, /* it reads the present keys, page by page, and between them the changes of those that it was told */
};

/* Keys that were told, up to `last`, as of entry `applied`. */
struct watch_listing {
	uint64_t applied;
	uint64_t until; /* changes of the keys up to `former` are being read, up to this entry; 0: the next page is */
	bool more;
	bool begun;
	size_t last_size, former_size;
	uint8_t last[KV_KEY_SIZE_MAX], former[KV_KEY_SIZE_MAX];
};

struct watch_group;

struct watch {
	TAILQ_ENTRY(watch) in_group;
	TAILQ_ENTRY(watch) in_list;    /* of the state; not while a request for it is under way or it has no room */
	TAILQ_ENTRY(watch) in_touched; /* it was told changes of a page, and not yet where that ends */
	struct watch_group *group;
	const struct watch_events *events;
	void *arg;
	struct watch_listing *listing;
	struct kv_watch_position position; /* FOLLOWING: changes up to here were told. BEHIND: where it reads on */
	uint64_t serial; /* STARTING: of the first confirmation that was asked for after it was opened */
	uint64_t opened_ms;
	uint64_t at_ms, at_index; /* that it was told last */
	uint64_t refused_ms;	  /* when the first member could not tell what follows; 0: none */
	uint32_t refused;	  /* bits: which members */
	uint32_t unknown;	  /* bits: those that do not know the request */
	uint8_t state;
	uint8_t slot; /* of the request under way + 1; 0: none */
	bool is_listed, is_touched;
	bool lists, has_after;
};
TAILQ_HEAD(watch_queue, watch);

/* All subscribers of one prefix. */
struct watch_group {
	struct watch_group *next; /* of the same bucket */
	struct watch_queue watches;
	size_t size;
	uint8_t prefix[];
};

struct watch_index {
	struct watch_group **buckets; /* n_buckets: 0 or a power of two */
	size_t n_buckets, n_groups;
	uint32_t of_size[KV_KEY_SIZE_MAX + 1]; /* groups by the size of their prefix … */
	uint16_t sizes[KV_KEY_SIZE_MAX + 1];   /* … and which there are */
	unsigned n_sizes;
};

/* What the leader is asked for: few prefixes that cover all. */
struct watch_cover {
	uint8_t n;
	uint16_t size[KV_WATCH_PREFIXES_MAX];
	uint8_t prefix[KV_WATCH_PREFIXES_MAX][KV_KEY_SIZE_MAX];
};

/* The request that all followers share. */
struct watch_stream {
	bool known; /* the position is */
	struct kv_watch_position position;
	struct watch_cover cover;
	bool uncovered;	     /* somebody wants more than that */
	size_t cover_groups; /* how many there were when it was chosen */
	uint64_t id;	     /* of the request under way; 0: none */
	uint64_t told_bytes; /* of the last answer, to all subscribers */
	unsigned member;
	uint64_t generation;
	uint64_t
		older_generation; /* of the last leader that refused KV_WATCH_MESSAGES. No log has messages while it leads */
	uint64_t sent_ms;
	bool asks_messages;    /* the request under way has that flag */
	bool waits;	       /* the one under way is answered when there is a change */
	bool poked;	       /* the leader was asked for a sign of life meanwhile */
	uint64_t serial;       /* of confirmations asked for */
	uint64_t confirmed_ms; /* when the last one came */
	uint64_t retry_ms;     /* nothing is asked before */
};

struct watch_read {
	struct watch *watch; /* NULL: the slot is free */
	uint64_t id;
	unsigned member;
	uint64_t generation;
	uint64_t sent_ms;
};

struct watches {
	struct members *members;
	uint64_t timeout_ms;
	struct watch_index index;
	struct watch_queue starting, following, behind, touched; /* following: first the watch that was told the longest ago */
	struct watch *listener; /* the watch that wants messages; NULL: there is none */
	struct watch_stream stream;
	struct watch_read reads[WATCH_READS_MAX];
	uint64_t founding; /* of members: all positions belong to it */
	uint64_t counter;  /* of requests */
	uint64_t behind_retry_ms;
	uint64_t rate_ms, rate_index; /* for the rate: a position of some time ago */
	uint64_t rate;		      /* entries in a thousand seconds */
	struct watches_stats stats;
};

/* watch.c */
void watch_enlist(struct watches *watches, struct watch *watch,
		  enum watch_state state); /* at the end of the list of the state */
void watch_unlist(struct watches *watches, struct watch *watch);
void watch_end(struct watches *watches, struct watch *watch, const struct line_problem *why);
void watch_tell(struct watches *watches, struct watch *watch, const struct kv_event *event);
void watch_tell_at(struct watches *watches, struct watch *watch, uint64_t index, uint64_t now_ms);
/* What is to be told from now on follows on the position. The stream takes over where it can. */
void watch_go_on(struct watches *watches, struct watch *watch, uint64_t now_ms);
static inline bool watch_has_room(const struct watch *watch)
{
	return watch->events->has_room == NULL || watch->events->has_room(watch->arg);
}
/* The flag that a request for this watch needs beside the others. NULL is fine. */
static inline uint8_t watch_messages_flag(const struct watches *watches, const struct watch *watch)
{
	bool is_known = watches->stream.older_generation != members_generation(watches->members);
	return watch != NULL && watch == watches->listener && is_known ? KV_WATCH_MESSAGES : 0;
}
static inline uint64_t watch_next_id(struct watches *watches, unsigned slot)
{
	return request_id(ID_WATCH, ++watches->counter << 8 | slot);
}
extern const struct line_problem watch_unknown_request;

/* watch_index.c */
/* A watch that is in the index moves to the prefix. False: no memory, and nothing has changed. */
bool watch_index_add(struct watch_index *index, struct watch *watch, const uint8_t *prefix, size_t size);
void watch_index_remove(struct watch_index *index, struct watch *watch);
struct watch_group *watch_index_find(const struct watch_index *index, const uint8_t *prefix, size_t size);
void watch_index_fini(struct watch_index *index);
void watch_cover_choose(struct watch_cover *cover, const struct watch_index *index);
bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size);

/* watch_stream.c */
void watch_stream_turn(struct watches *watches, uint64_t now_ms);
void watch_stream_take(struct watches *watches, unsigned member, const struct kv_answer_body *answer, uint64_t now_ms);
uint64_t watch_stream_due_ms(const struct watches *watches);

/* watch_behind.c */
void watch_behind_turn(struct watches *watches, uint64_t now_ms);
void watch_behind_take(struct watches *watches, struct watch_read *read, const struct kv_answer_body *answer,
		       uint64_t now_ms);
uint64_t watch_behind_due_ms(const struct watches *watches);

#endif
