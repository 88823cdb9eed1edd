/* Declarations that the files of the engine share. Code outside the engine includes engine.h instead. */
#ifndef RAFT_KV_BRIDGE_ENGINE_INTERNAL_H
#define RAFT_KV_BRIDGE_ENGINE_INTERNAL_H

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "bridge/engine/stats.h"

#include <sys/queue.h>

#define PACED_WRITES 16u /* this many writes of a stream are throttled after each reply with KV_REPLY_PACE */

TAILQ_HEAD(stream_list, stream);

/* Keep this struct small, because there may be many thousands of idle connections. */
struct stream {
	struct engine *engine;
	void *owner;
	struct request *head, *tail; /* the requests that are unanswered, or whose answers wait for earlier answers */
	struct request *next;	     /* the first request that has to be sent, or sent again; NULL: none */
	struct stream_list *list;    /* the engine's list in which the stream waits; NULL: none */
	TAILQ_ENTRY(stream) entry;
	LIST_HEAD(, hold) holds;
	struct watch *watch; /* the watch that the stream's oldest request has opened, or NULL */
	size_t kept_bytes;
	/* The time at which the client's connection last regained room for answers. The timeouts of this stream's requests never start
	 * before this time. */
	uint64_t room_since_ms;
	uint32_t estimate;	/* the expected size of the next value that this stream reads; 0: it has read no value yet */
	uint16_t n_requests;
	uint16_t n_writes, n_reads, n_stale; /* numbers of unanswered requests; n_reads includes the stale reads */
	uint16_t n_reads_sent;
	uint8_t paced;	  /* this many of the stream's next writes are throttled */
	bool rewound;	  /* The stream's next request has to be sent again, and must wait until all earlier requests are answered. */
	bool exclusive;	  /* The stream's later requests must wait, because a REQUEST_HOLD or a repeating KV_STEP_CLEAR is unanswered. */
	bool lacked_room; /* The stream's next request was held back, because the connection had no room for the answer. */
};

struct engine {
	struct engine_options options;
	struct members *members;
	struct session *session;
	struct watches *watches;
	struct holds *holds; /* the keys that clients hold as locks; NULL until a client first asks to hold a key */
	uint64_t now_ms;     /* the current time, as given by the caller in its latest call of the engine */
	bool stopping;
	bool wants_leader;
	struct question {
		uint64_t id;
		const uint8_t *body;
		uint32_t size;
		uint8_t type;	       /* 0: the member has replied */
	} questions[RAFT_MEMBERS_MAX]; /* of engine_keep_asking */

	struct stream_list resumed;   /* streams that got an answer, and may now be able to send their next request */
	struct stream_list starved;   /* streams that wait for room in the session */
	/* Streams whose next write returns stored values, and must wait because too many such writes are in flight. */
	struct stream_list returning;
	struct stream_list paced;     /* streams whose next write is held back by throttling */
	uint64_t pace_ms;	      /* no throttled write is sent before this time */
	uint64_t unpaced_ms;	      /* the last time at which a stream without write throttling sent a request */
	size_t kept_bytes;
	uint32_t estimate; /* the expected size of a value that is read, estimated from the reads of all streams */
};

/* Updates an estimate of value sizes. The estimate rises at once and falls slowly. It never falls to 0, because 0 means "not known". */
static inline void expect(uint32_t *estimate, uint32_t size, uint32_t fading)
{
	uint32_t faded = *estimate - *estimate / fading;
	*estimate = size >= faded ? size + 1 : faded;
}

/* engine.c -------------------------------------------------------------------------------------------- */

/* Gives request->answer and its data to the request's stream. If the stream cannot take the answer to a read yet, the answer is dropped
 * and the read is sent again later. */
void stream_take_answer(struct request *request, const uint8_t *data, uint32_t size);
/* Moves a write from the session back to its stream, together with all later requests of that stream. The write must not have a sequence
 * number yet. */
void stream_take_back(struct request *write);
void stream_give_up(struct stream *stream); /* ends all requests of the stream without answering them */

/* session.c ------------------------------------------------------------------------------------------- */

struct session *session_new(struct engine *engine); /* NULL: no memory */
void session_free(struct session *session);	    /* NULL is fine */
bool session_has_room(const struct session *session);
/* Returns true if the session can take another write whose answer contains stored values. */
bool session_has_room_for_values(const struct session *session);
/* Submits a write, a read or a status request that arrived at read_ms. The answer is later passed to stream_take_answer or
 * holds_written. Returns false if out of memory. */
bool session_submit(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
	__attribute__((warn_unused_result));
/* Returns the time at which the timeout would start for a write that arrived at read_ms and is submitted now. */
uint64_t session_write_begins_ms(const struct session *session, uint64_t read_ms, uint64_t now_ms);
/* Forgets a request as if it had not been submitted. It must be an unanswered read, or a write that has no sequence number yet. */
void session_withdraw(struct session *session, struct request *request);
void session_reply(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
void session_turn(struct session *session, uint64_t now_ms);
uint64_t session_due_ms(struct session *session, uint64_t now_ms);
void session_get_stats(const struct session *session, struct engine_stats *stats);

/* holds.c --------------------------------------------------------------------------------------------- */

struct holds *holds_new(struct engine *engine); /* NULL: no memory */
void holds_free(struct holds *holds);		/* NULL is fine */
/* Starts a request that takes or releases a key as a lock. The request must be the first in its stream, and is never answered during
 * this call. Returns false if out of memory, or if there are too many locks. */
bool holds_submit(struct holds *holds, struct request *request, uint64_t since_ms);
void holds_leave(struct holds *holds, struct stream *stream); /* releases the keys that the stream holds as locks */
/* Takes the answer to a write that holds.c submitted. For these writes, LINE_E_UNKNOWN means that the write may have been applied
 * already, but cannot be applied later. */
void holds_written(struct holds *holds, const struct request *request, const uint8_t *data, uint32_t size);
void holds_forget(struct holds *holds, uint64_t now_ms); /* call when the cluster was restored or founded again */
void holds_turn(struct holds *holds, uint64_t now_ms);
uint64_t holds_due_ms(const struct holds *holds);
void holds_stop(struct holds *holds, uint64_t now_ms); /* see engine_stop */
struct holds_stats holds_get_stats(const struct holds *holds);

#endif
