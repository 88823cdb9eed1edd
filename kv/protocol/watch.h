/*
 * The request for changes of keys, and the pages of events that a member answers with. Pure functions over bytes; kv/README.md has them.
 * changes.h finds the events.
 *
 * The client keeps its position and sends it with each request. A page says how far it reaches. It can end between two changes of one
 * entry, when they are too large together: then `skip` is part of the position.
 */
#ifndef KV_WATCH_H
#define KV_WATCH_H

#include "kv/store/changes.h"
#include "kv/store/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Flags. Without one of the first two, the leader answers like a linearizable read: no change that was acknowledged before the request is
 * missing. */
#define KV_WATCH_STALE 1u /* any member may answer, at once. As KV_GET_STALE */
#define KV_WATCH_WAIT                                                                                                  \
	2u /* the leader answers as soon as there is an event. A client has one such request: a later one replaces it */
#define KV_WATCH_NOW 4u /* the position is the present one, and the page has no events */
/* Beside any of these: the page also has all messages, whatever their keys. Members of 0.4 refuse this flag, and bridges of 0.4 a page with a
 * message. */
#define KV_WATCH_MESSAGES 8u

/* The client asks for all keys that begin with one of these. It chooses few that cover what it needs, and picks from the answer. */
#define KV_WATCH_PREFIXES_MAX 32u

struct kv_watch_position {
	uint64_t after; /* index of the last entry that is known whole */
	uint32_t skip;	/* changes of the next entry that are known, whatever their keys */
};

struct kv_watch_prefix {
	const uint8_t *bytes; /* may be empty: all keys */
	uint16_t size;
};

struct kv_watch {
	struct kv_watch_position position;
	uint8_t flags;
	uint8_t n_prefixes;
	struct kv_watch_prefix prefixes[KV_WATCH_PREFIXES_MAX];
};

size_t kv_watch_size(const struct kv_watch *watch);
void kv_watch_encode(uint8_t *body, const struct kv_watch *watch);		    /* kv_watch_size bytes */
bool kv_watch_decode(const uint8_t *body, size_t size, struct kv_watch *ret_watch); /* points into the body */
/* Whether the body has the flag KV_WATCH_WAIT. The rest is not looked at. */
bool kv_watch_waits(const uint8_t *body, size_t size);

bool kv_watch_wants(const struct kv_watch *watch, const struct kv_event *event);
/* The work of one such call, in comparisons of a short prefix. */
uint32_t kv_watch_comparisons(const struct kv_watch *watch);
#define KV_WATCH_COMPARISONS_PER_EFFORT 64u /* kv_store_effort */

struct kv_watch_page {
	uint64_t begin; /* the member can tell entries after this one. Above the position: it has none of them */
	struct kv_watch_position position; /* after the page */
	uint32_t count;
	const uint8_t *events; /* undecoded rest */
	size_t events_size;
};

/* A page has at most this size, or one event. */
#define KV_WATCH_PAGE_SIZE_MAX (256u * 1024u)
#define KV_WATCH_PAGE_HEADER_SIZE 32u
#define KV_WATCH_EVENT_HEADER_SIZE 16u
#define KV_WATCH_DATA_SIZE_MAX                                                                                         \
	(KV_WATCH_PAGE_HEADER_SIZE + KV_WATCH_EVENT_HEADER_SIZE + KV_KEY_SIZE_MAX + KV_VALUE_SIZE_MAX)

bool kv_watch_page_decode(const uint8_t *data, size_t size, struct kv_watch_page *ret_page); /* checks the whole */
bool kv_watch_event_decode(struct kv_watch_page *page, struct kv_event *ret_event);	     /* false: the end */

/* Making a page: begin, then entry after entry from position.after + 1 on, then end. */
struct kv_watch_writer {
	const struct kv_watch *watch;
	struct kv_watch_page page;
	struct kv_changes_reader reader;
	uint8_t *data; /* KV_WATCH_DATA_SIZE_MAX bytes, the caller's */
	size_t size;
	size_t size_max; /* KV_WATCH_PAGE_SIZE_MAX, or what the caller sets after the beginning */
	uint32_t passed; /* changes of the entry at hand */
};
/* The log has the entries after log_begin, and those up to `applied` were applied. False: nothing is to be added, as the member cannot tell
 * what comes after the position, or nothing does. */
bool kv_watch_page_begin(struct kv_watch_writer *writer, const struct kv_watch *watch, const struct kv_store *store,
			 uint64_t log_begin, uint64_t applied, uint8_t *data);
/* The next entry, which the store has applied. command: NULL if it is none. False: the page is full, and ends. */
bool kv_watch_page_add(struct kv_watch_writer *writer, const uint8_t *command, size_t size);
/* Returns the size of the page. */
size_t kv_watch_page_end(struct kv_watch_writer *writer);

#endif
