/*
 * The clients' half of raft-kv. The engine finds the leader, sends requests, repeats them safely, and hands out their answers in order.
 *
 * It is pure: no I/O, no clock, no event loop, no journal. Its owner (raft-bridge, raftctl, the simulator) keeps the connections and runs
 * this loop:
 *
 *     engine_receive, engine_link    for what has come from members
 *     stream_submit                  for what clients ask
 *     engine_turn                    deadlines, repetition, sending; then sleep until engine_due_ms
 *
 * Times are milliseconds of one clock that never jumps, and that goes on while the machine sleeps: held keys rest on that.
 * Members are numbered from 0, below RAFT_MEMBERS_MAX. What a callback gets is valid during the call.
 */
#ifndef RAFT_KV_BRIDGE_ENGINE_H
#define RAFT_KV_BRIDGE_ENGINE_H

#include "bridge/base/call.h"
#include "bridge/base/memory.h"
#include "kv/protocol/admin.h"
#include "kv/store/changes.h"
#include "kv/protocol/request.h"

struct engine;
struct stream;
struct key_space;

/* The engine ------------------------------------------------------------------------------------------- */

/* A line for the journal. */
struct engine_note {
	int level; /* as in syslog */
	const char *event;
	const char *text;
	bool lasting;		     /* the condition is noticed again and again */
	uint64_t term, leader, peer; /* 0: the line is about none */
};

/* Neither these functions nor those of engine_events may call the engine. */
struct engine_links {
	/* Keep a connection to this member, and report it with engine_link. 0, or negative errno; -ENOKEY: this host has no keys. */
	int (*connect)(void *arg, unsigned member, uint64_t id, const char *endpoint);
	void (*disconnect)(void *arg, unsigned member);
	/* 0, or negative errno: nothing was sent. */
	int (*send)(void *arg, unsigned member, const uint8_t *frame, size_t size);
	void *arg;
};

/* Each may be NULL. */
struct engine_events {
	void (*note)(void *arg, const struct engine_note *note);
	/* The next engine of this host should get these as `remembered` and `former_lease`. */
	void (*learned)(void *arg, const struct kv_membership *membership);
	void (*leased)(void *arg, uint64_t lease);
	/* The reply to engine_ask, or to an operator's question in a stream (base/call.h). */
	void (*replied)(void *arg, unsigned member, uint64_t id, const struct kv_answer_body *answer);
	void *arg;
};

/* What the owner of a stream is told. Only `ready` may call the engine, apart from functions that take a const pointer. */
struct stream_events {
	/* The next answer. The answer to a watch ends the watch. */
	void (*answered)(void *owner, const struct answer *answer);
	/* For a watch: a change. Without `event`: all changes up to entry `at` were told. */
	void (*changed)(void *owner, uint8_t form, const struct kv_event *event, uint64_t at);
	/* A key that the stream held is lost. Its unanswered requests are given up after the call. */
	void (*lost)(void *owner, const struct line_problem *why);
	/* Bytes of answers that the owner takes now. While it returns 0, reads and watches wait for stream_resume. */
	size_t (*room)(const void *owner);
	/* A request that waited was sent, or the engine has room again: stream_takes may be true. May be NULL. */
	void (*ready)(void *owner);
};

struct engine_options {
	struct engine_links links;
	struct engine_events events;
	struct stream_events streams;
	struct pool *pool;			/* all memory that grows with requests */
	uint64_t cluster;			/* kv_cluster_id */
	const struct kv_membership *configured; /* whom to ask first; then the members say who they are */
	const struct kv_membership *remembered; /* tried in turn with them; may be NULL */
	bool only_configured; /* for short jobs: no other members, in this order; the leader is looked for only on demand */
	uint64_t former_lease;			/* 0: none */
	uint64_t nonce;				/* random */
	uint32_t timeout_ms;			/* of a request */
	uint32_t silence_ms;			/* in which a healthy member answers something */
};

int engine_new(const struct engine_options *options, struct engine **ret_engine) __attribute__((warn_unused_result));
struct engine *engine_free(struct engine *engine); /* after its streams; NULL is fine; returns NULL */
void engine_configure(struct engine *engine, const struct kv_membership *configured);
/* The owner ends soon. No new key is held and no watch begins. Held keys stay until their lease ends, for the next engine. */
void engine_stop(struct engine *engine, uint64_t now_ms);

enum engine_link { ENGINE_LINK_UP, ENGINE_LINK_DOWN, ENGINE_LINK_REFUSED /* because of keys */ };
void engine_link(struct engine *engine, unsigned member, enum engine_link link, uint64_t now_ms);
/* The frames of one connection must come in the order in which the member sent them. Some may be missing. */
void engine_receive(struct engine *engine, unsigned member, const uint8_t *frame, size_t size, uint64_t now_ms);
void engine_turn(struct engine *engine, uint64_t now_ms);
uint64_t engine_due_ms(struct engine *engine, uint64_t now_ms);

/* Streams: the requests of one connection. engine.c has the rules of their order --------------------------- */

struct stream *stream_new(struct engine *engine, void *owner); /* NULL: no memory */
/* Its writes go on, its reads and its watch end, and its keys are released. NULL is fine; returns NULL. */
struct stream *stream_free(struct stream *stream);

/* Whether a request may be submitted. If not, `answered` or `ready` follows, unless the owner has no room. */
bool stream_takes(struct stream *stream);
/* Copies the call, which `space` allows. read_ms: when it arrived. False: no memory, and no answer follows. */
bool stream_submit(struct stream *stream, const struct request_call *call, const struct key_space *space,
		   uint64_t read_ms, uint64_t now_ms) __attribute__((warn_unused_result));
/* The owner's own answer, a text or a problem, which gets its place after those of earlier requests. False: no memory. */
bool stream_add_answer(struct stream *stream, const struct answer *answer) __attribute__((warn_unused_result));
void stream_resume(struct stream *stream); /* the owner may have room again */
void stream_end_watch(struct stream *stream);

bool stream_is_idle(const struct stream *stream);      /* every request was answered */
bool stream_watches(const struct stream *stream);      /* its first request is a watch that has begun */
bool stream_holds(const struct stream *stream);	       /* it holds a key, or waits for one */
bool stream_awaits_key(const struct stream *stream);   /* its first request takes or releases a key */
bool stream_is_paced(const struct stream *stream);     /* its writes go one at a time, because they delay other streams */
size_t stream_request_bytes(const struct stream *stream); /* of its requests. Takes time for each */
size_t stream_kept_bytes(const struct stream *stream); /* of answers that wait for their turn */

/* Single members --------------------------------------------------------------------------------------- */

struct engine_member {
	uint64_t id; /* 0: no member has this number */
	const char *endpoint;
	uint64_t connection; /* counts its connections */
	bool up;
	bool refused; /* the last connection failed because of keys */
	bool silent; /* it owes an answer for longer than silence_ms */
	bool leads;  /* by its own word */
};
struct engine_member engine_get_member(const struct engine *engine, unsigned member, uint64_t now_ms);
uint64_t engine_leader_id(const struct engine *engine); /* 0: none is known */
void engine_want_leader(struct engine *engine);		/* from now on the engine looks for a leader, also without requests */
/* Sends one request at once, and does not repeat it. id: below 2^61, for `replied`. False: it was not sent. */
bool engine_ask(struct engine *engine, unsigned member, uint64_t id, uint8_t type, const uint8_t *body, uint32_t size,
		uint64_t now_ms);
/* Asks the leader for a sign of life. Without requests, nothing else shows that it has become silent. */
void engine_probe(struct engine *engine, uint64_t now_ms);

/* Changes of keys without a stream: watch.h. Numbers for metrics: stats.h. */
struct watches *engine_watches(const struct engine *engine);

#endif
