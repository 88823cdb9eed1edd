/* A call is one HTTP request, from its arrival to its reply. This header also declares the steps that work on a call. */
#ifndef RAFT_KV_BRIDGE_HTTP_CALL_H
#define RAFT_KV_BRIDGE_HTTP_CALL_H

#include "bridge/http/budget.h"
#include "bridge/http/decode.h"
#include "bridge/http/leases.h"
#include "bridge/http/side_keys.h"

#include <event2/http.h>

#define JSON_TYPE "application/json"

typedef void (*call_step)(struct http_call *call);

struct http_call {
	struct evhttp_request *request;
	const char *address;  /* This is the address at which the request arrived. */
	struct arena arena;   /* It lasts as long as the call. */
	struct arena scratch; /* It holds what the latest attempt has read from the store. */
	struct http_target target;
	struct line_word key; /* This is the rest of the path after the endpoint: a key, a prefix or a session ID. */
	struct http_plan plan;

	/* The store rejects requests in the wrong encoding. The call then starts again with the other one. */
	const struct http_encoding *encoding;
	bool is_fenced;
	unsigned n_switches;

	/* These fields are the outcome of transaction_run or listing_run. Both leave the keys that they have read in plan.entries. */
	struct http_problem problem;
	bool in_doubt;	   /* Despite the problem, something may have been written. */
	uint64_t revision; /* This is the store's revision at the read, or the revision of the write. */

	/* These fields belong to the step that is running. */
	call_step done, retry;
	unsigned n_pending, n_attempts;
	bool reads_differ;  /* The reads of this attempt saw different revisions of the store. */
	bool expiry_failed; /* The store rejects the writes that complete an expiry, for example on a read-only socket. */
	struct listing *listing;
	const struct key_set *names; /* This is the outcome of LISTING_NAMES. It is valid only during the call of `done`. */
	struct tree_delete *tree;
	call_step after_entries; /* ui_read_entries continues here. */

	/* These fields belong to a read, which is repeated after a wait, or as a stale read. */
	call_step read;
	bool allows_stale, is_stale, lacks_quorum;
	uint64_t began_us;
	bool waited, changed;
	bool history_is_lost; /* A watch could not tell what has changed after the client's index. */
};

/* call.c: A call ends with exactly one reply, which frees it. */
struct http_call *call_new(struct evhttp_request *request, const char *address);
unsigned calls_count(void);
struct line_word call_body(struct http_call *call);
struct evbuffer *call_output(struct http_call *call);
/* Serves a request that only reads, and may therefore be repeated. */
void call_start_read(struct http_call *call, call_step read);
/* Returns true for the reads with which clients watch their locks. An outage ends them, however long the bridge would wait. */
bool call_is_urgent(const struct http_call *call);
/* Works like lane_request for a read, and writes its command. It chooses another lane for an urgent read and for ?stale, and adds -s if
 * necessary. */
struct evbuffer *call_read(struct http_call *call, enum lane_id id, const char *command, lane_handler handler, void *context);
void call_add_consistency_headers(struct http_call *call);
void call_reply(struct http_call *call, int status, const char *content_type);
/* Replies with an error. A read that allows it is instead repeated as a stale read, if only the quorum was missing. */
void call_reject(struct http_call *call, struct http_problem problem);
void call_log_rejection(struct http_problem problem);
void call_reply_json(struct http_call *call, const char *text); /* Appends the text to the output, and replies with 200. */
/* Replies with the problem, if there is one, and then returns true. */
bool call_rejected(struct http_call *call, struct http_problem problem);
/* Records the problem of a LINK_ERROR or LINK_CLOSED line, unless the call has one already. Returns false for other lines. */
bool call_record_error(struct http_call *call, const struct link_line *line, bool is_write);
/* Copies a word to the scratch arena. If memory is short, it records a problem and returns an empty word. */
struct line_word call_keep(struct http_call *call, struct line_word word);

/* transaction.c: Reads the keys of call->plan, evaluates it and commits it, and begins again if the keys have changed meanwhile. */
void transaction_run(struct http_call *call, call_step done);
/* Works alike for a plan of one write whose resulting entry is not needed. That can spare the read. */
void transaction_put(struct http_call *call, call_step done);
extern const char transaction_contended[]; /* This is the text of the problem after too many attempts. */
/* Records the last line of a read. */
void transaction_record_read(struct http_call *call, const struct link_line *line);
/* Completes the expiry of entries whose holder is gone, and then calls call->retry. Returns false if there is nothing to do. */
bool transaction_complete_expiry(struct http_call *call);

/* listing.c: Reads all keys with a prefix as of one revision. */
enum listing_content {
	LISTING_NAMES, /* The keys are cut at the separator of the request, and appear in call->names instead of plan.entries. */
	LISTING_KEYS,
	LISTING_VALUES,
	LISTING_ENTRIES,
};
void listing_run(struct http_call *call, struct line_word prefix, enum listing_content content, call_step done);

/* key_list.c: Serves ?keys and ?recurse for the prefix call->key. */
void key_list_serve(struct http_call *call);

/* tree_read.c: Adds the keys of the plan's trees to its entries. */
void tree_read_run(struct http_call *call, call_step done);

/* tree_delete.c: Deletes the keys with the prefix call->key, atomically if possible. */
void tree_delete_run(struct http_call *call, call_step done);

/* blocking.c: Parks a call until a key changes after the revision `after`, its wait is over or its client leaves. Then it calls call->read.
 */
struct blocking_query {
	struct line_word key;
	bool is_prefix;
	bool has_locks; /* With side keys, the end of a session changes the result, although it does not write the key. */
	uint64_t after;
	uint64_t newest, digest; /* They summarise the keys of the result. */
};
/* Adds a key of the result to its summary. blocking_defers does this itself for plan.entries. */
void blocking_query_add(struct blocking_query *query, struct line_word key, uint64_t revision);
void blocking_init(struct event_base *base, unsigned watches_max);
/*
 * Makes a blocking query wait if its result may be unchanged, and then returns true. Otherwise it adds the headers of a read.
 *
 * `revision` is that of the one key that the reply shows, and is then its index. It is 0 for a list or a missing key, because the store
 * does not remember deletions. The index is then the store's revision, and only a watch can tell what has happened after the client's
 * index.
 */
bool blocking_defers(struct http_call *call, struct blocking_query query, uint64_t revision);
struct blocking_stats {
	unsigned n_queries, queries_max, n_watches, watches_max;
};
struct blocking_stats blocking_get_stats(void);
void blocking_report_outage(void); /* Ends the waits that rely on a quorum. */
void blocking_stop(void);	   /* Ends all waits, and lets no new one begin. */

/* slashes.c: Paths with doubled slashes. */
bool slashes_are_doubled(const struct http_call *call);
void slashes_redirect(struct http_call *call);
/* Redirects a read of the key or prefix call->key, or calls `read` if it is to be taken literally. */
void slashes_resolve(struct http_call *call, call_step read);

/* endpoints.c: Serves a request that has passed the access checks. */
void endpoints_serve(struct http_call *call);
/* Names the datacenter. Requests for any other one are then rejected. Returns false if the name is not valid. */
bool endpoints_set_datacenter(const char *name);

#endif
