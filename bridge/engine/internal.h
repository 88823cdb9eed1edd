/* What the parts of the engine share. Owners include engine.h. */
#ifndef RAFT_KV_BRIDGE_ENGINE_INTERNAL_H
#define RAFT_KV_BRIDGE_ENGINE_INTERNAL_H

#include "bridge/engine/engine.h"
#include "bridge/engine/holds.h"
#include "bridge/engine/session.h"
#include "bridge/engine/watch.h"

#include <sys/queue.h>

TAILQ_HEAD(stream_list, stream);

/* Most connections are idle most of the time, so every byte counts. */
struct stream {
	struct engine *engine;
	void *owner;
	struct request *head, *tail; /* unanswered, or answered and waiting for their turn */
	struct request *next;	     /* the first one that has to be sent, or sent again; NULL: none */
	struct stream_list *list;    /* of the engine; NULL: it is in none */
	TAILQ_ENTRY(stream) entry;
	LIST_HEAD(, hold) holds;
	struct watch *watch; /* of the request at the head */
	size_t kept_bytes;
	uint64_t room_since_ms; /* when the owner last had room again: the time of no request begins earlier */
	uint32_t estimate;	/* bytes of a value, as the large ones of late; 0: none was read yet */
	uint16_t n_requests;
	uint16_t n_writes, n_reads, n_stale; /* unanswered; stale reads count in n_reads, too */
	uint16_t n_reads_sent;
	bool rewound;	  /* `next` was sent before, and waits until it is the head */
	bool exclusive;	  /* a request is unanswered that nothing may follow yet: a hold, or a write in several steps */
	bool lacked_room; /* `next` waited because the owner had no room */
};

struct engine {
	struct engine_options options;
	struct members *members;
	struct session *session;
	struct watches *watches;
	struct holds *holds; /* NULL: nobody has held a key yet */
	uint64_t now_ms;     /* as the owner said last */
	bool stopping;
	bool wants_leader;

	struct stream_list resumed;   /* an answer has come, and their next request may be free to go */
	struct stream_list starved;   /* they wait for room in the session … */
	struct stream_list returning; /* … or for room for a write that returns values */
	size_t kept_bytes;
	uint32_t estimate; /* as in struct stream, of all streams */

	TAILQ_HEAD(key_watch_list, key_watch) broken_watches; /* stream_holds.c */
	uint64_t mend_ms;
};

/* stream.c */
/* request->answer is set. A read is asked again if its answer cannot be handed out now. */
void stream_take_answer(struct request *request, const uint8_t *data, uint32_t size);
void stream_fail(struct request *request, enum line_error error, const char *text);
void stream_give_up(struct stream *stream); /* all its requests */
void streams_turn(struct engine *engine);
bool streams_are_due(const struct engine *engine);

/* stream_holds.c */
bool stream_holds_start(struct engine *engine); /* False: no memory */
void stream_hold(struct stream *stream, struct request *request, uint64_t since_ms);
void stream_leave_holds(struct stream *stream);
void stream_holds_written(struct engine *engine, struct request *request, const uint8_t *data, uint32_t size);
void stream_holds_turn(struct engine *engine);
uint64_t stream_holds_due_ms(const struct engine *engine);

#endif
