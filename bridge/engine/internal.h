/* What the parts of the engine share. Owners include engine.h. */
#ifndef RAFT_KV_BRIDGE_ENGINE_INTERNAL_H
#define RAFT_KV_BRIDGE_ENGINE_INTERNAL_H

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "bridge/engine/stats.h"

#include <sys/queue.h>

#define PACED_WRITES 16u /* this many writes of a stream are paced after each KV_REPLY_PACE */

TAILQ_HEAD(stream_list, stream);

/* Keep this struct small, because there may be many thousands of idle connections. */
struct stream {
	struct engine *engine;
	void *owner;
	struct request *head, *tail; /* unanswered, or answered and waiting for their turn */
	struct request *next;	     /* the first request that has to be sent, or sent again; NULL: none */
	struct stream_list *list;    /* the engine's list in which the stream waits; NULL: none */
	TAILQ_ENTRY(stream) entry;
	LIST_HEAD(, hold) holds;
	struct watch *watch; /* of the request at the head */
	size_t kept_bytes;
	uint64_t room_since_ms; /* when the owner last got room for answers again; no request's timeout starts earlier */
	uint32_t estimate;	/* the expected size of a value; 0: no value was read yet */
	uint16_t n_requests;
	uint16_t n_writes, n_reads, n_stale; /* unanswered; stale reads count in n_reads, too */
	uint16_t n_reads_sent;
	uint8_t paced;	  /* this many of its next writes are paced */
	bool rewound;	  /* `next` was sent before, and waits until it is the head */
	bool exclusive;	  /* later requests wait, because a hold or a write in several rounds is unanswered */
	bool lacked_room; /* `next` waited because the owner had no room */
};

struct engine {
	struct engine_options options;
	struct members *members;
	struct session *session;
	struct watches *watches;
	struct holds *holds; /* NULL: nobody has held a key yet */
	uint64_t now_ms;     /* the time that the owner passed in last */
	bool stopping;
	bool wants_leader;

	struct stream_list resumed;   /* streams that got an answer, so that their next request may be free to go */
	struct stream_list starved;   /* streams that wait for room in the session */
	struct stream_list returning; /* streams that wait for room for a write that returns values */
	struct stream_list paced;     /* streams whose next write is paced */
	uint64_t pace_ms;	      /* no paced write is sent before this time */
	uint64_t unpaced_ms;	      /* when a stream that is not paced last sent a request */
	size_t kept_bytes;
	uint32_t estimate; /* the expected size of a value, over all streams */
};

/* Updates an estimate of value sizes, which grows at once and fades slowly. It never returns to 0, which means "not known". */
static inline void expect(uint32_t *estimate, uint32_t size, uint32_t fading)
{
	uint32_t faded = *estimate - *estimate / fading;
	*estimate = size >= faded ? size + 1 : faded;
}

/* engine.c -------------------------------------------------------------------------------------------- */

/* Takes the answer that is set in request->answer. A read is asked again if its answer cannot be handed out now. */
void stream_take_answer(struct request *request, const uint8_t *data, uint32_t size);
/* Moves a write without a sequence number from the session back to its stream, together with all later requests of that stream. */
void stream_take_back(struct request *write);
void stream_give_up(struct stream *stream); /* ends all its requests without an answer */

/* session.c ------------------------------------------------------------------------------------------- */

struct session *session_new(struct engine *engine); /* NULL: no memory */
void session_free(struct session *session);	    /* NULL is fine */
bool session_has_room(const struct session *session);
bool session_has_room_for_values(const struct session *session); /* for a write that returns stored values */
/* Takes a write, a read or a status request that arrived at read_ms. Its answer goes to stream_take_answer or holds_written. Returns
 * false without memory. */
bool session_submit(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
	__attribute__((warn_unused_result));
/* Returns when the timeout would start for a write that arrived at read_ms and is submitted now. */
uint64_t session_write_begins_ms(const struct session *session, uint64_t read_ms, uint64_t now_ms);
/* Forgets an unanswered read, or a write without a number, as if it had not been submitted. */
void session_withdraw(struct session *session, struct request *request);
void session_reply(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
void session_turn(struct session *session, uint64_t now_ms);
uint64_t session_due_ms(struct session *session, uint64_t now_ms);
void session_get_stats(const struct session *session, struct engine_stats *stats);

/* holds.c --------------------------------------------------------------------------------------------- */

struct holds *holds_new(struct engine *engine); /* NULL: no memory */
void holds_free(struct holds *holds);		/* NULL is fine */
/* Takes the hold or release at the head of its stream. The answer comes in a later call. False: no memory, or too many holds. */
bool holds_submit(struct holds *holds, struct request *request, uint64_t since_ms);
void holds_leave(struct holds *holds, struct stream *stream); /* releases the stream's keys */
/* Takes the answer to a write that holds.c submitted. LINE_E_UNKNOWN means that the write was applied already, or never will be. */
void holds_written(struct holds *holds, const struct request *request, const uint8_t *data, uint32_t size);
void holds_forget(struct holds *holds, uint64_t now_ms); /* call when the cluster was restored or founded again */
void holds_turn(struct holds *holds, uint64_t now_ms);
uint64_t holds_due_ms(const struct holds *holds);
void holds_stop(struct holds *holds, uint64_t now_ms); /* see engine_stop */
struct holds_stats holds_get_stats(const struct holds *holds);

#endif
