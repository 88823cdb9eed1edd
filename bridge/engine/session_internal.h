/*
 * What session.c (requests in, deadlines, turns), session_send.c (frames out) and session_reply.c (answers in) share.
 * Nobody else includes this.
 */
#ifndef RAFT_KV_BRIDGE_SESSION_INTERNAL_H
#define RAFT_KV_BRIDGE_SESSION_INTERNAL_H

#include "bridge/engine/deadlines.h"
#include "bridge/engine/reads.h"
#include "bridge/engine/session.h"
#include "bridge/engine/status.h"
#include "bridge/engine/window.h"

#define HOLD_MS_MIN 5u /* after a rejection that says "try again" */
#define HOLD_MS_MAX 50u
#define RESEND_MS_MIN 1000u /* without any progress, answers must have been lost */
#define RESEND_MS_MAX 8000u

enum session_loss {
	SESSION_KNOWN,	 /* by the members, as far as this process knows */
	SESSION_EXPIRED, /* the members have forgotten it */
	SESSION_BROKEN,	 /* the members' idea of it is not one that this process ever had */
	SESSION_FOREIGN, /* the cluster was founded, restored or recovered since */
};

struct session {
	struct session_options options;
	struct members *members;
	uint64_t generation_seen; /* of members: what is in flight was sent to that leader */
	uint64_t founding;	  /* of members: the session belongs to it */
	char unreachable[2][384]; /* texts of answers to reads and writes while the leader cannot be reached */
	char denied[384];	  /* why a member has refused the key of this host, in its own words */

	uint64_t id;	      /* of the session in the store, 0: none */
	uint64_t incarnation; /* of the session in this process: ids from an earlier one do not count */
	uint64_t nonce;
	bool plain;		/* the members take no nonce yet: the session is registered without */
	uint64_t registered_ms; /* when KV_REGISTER was sent and is unanswered, 0: it is not */
	uint8_t lost;		/* enum session_loss; if it is, nothing is sent until the last answer is in */

	struct window window;
	uint64_t write_progress_ms;
	uint64_t write_hold_until_ms;
	uint64_t muted_until_ms; /* the cluster has refused a message: until then, new writes carry none */
	uint64_t write_pace_ms;
	uint64_t write_resend_ms;
	struct record write_record;
	uint32_t n_returning;	 /* unanswered writes that return stored values */
	uint32_t returned_bytes; /* of such an answer, as the large ones of late; 0: none came yet */
	uint64_t send_again_ms;	 /* a frame could not be handed over; 0: none */

	bool others_wait;	    /* for a leader, besides the session's requests */
	struct deadlines deadlines; /* of all requests that wait for an answer */
	struct read_table table;
	struct read_queue reads;
	struct read_queue stale;
	struct status status;
	struct session_counters counters;
};

/* Hands the answer to the request's client, if there still is one. */
void session_answer(struct session *session, struct request *request, const uint8_t *data, uint32_t size);
void session_answer_problem(struct session *session, struct request *request, enum line_error error, const char *text);
/* The session is through with a request that has been answered: frees it unless its connection still holds it. */
void session_end(struct session *session, struct request *request);
/* Takes a read out of its queue, but keeps it alive until session_end. */
void session_begin_end_of_read(struct session *session, struct read_queue *queue, struct request *request);
/* Its command becomes one that does nothing. */
void session_void(struct session *session, struct request *request);
/* The write's time is over, or it will not be accepted: answers its client by what is known of its copies. cause: enum kv_answer or
 * CAUSE_STORE_FULL, 0: none is known. */
void session_fail_write(struct session *session, struct request *request, uint8_t cause);
/* The write is refused, and an earlier copy of it may have been applied. A command that does nothing takes its place: the answer
 * to that is the answer to the earlier copy, if there was one. */
void session_probe_write(struct session *session, struct request *request);
void session_answer_store_full(struct session *session, struct request *request);
#define CAUSE_STORE_FULL KV_ANSWERS /* KV_ANSWER_DISK_FULL, but it is the store that is full */
/* A step of a request that repeats is done: the next one is submitted as a write of its own. */
void session_repeat(struct session *session, struct request *request, uint64_t now_ms);
/* All writes are to be sent again, after a while. */
void session_hold_writes(struct session *session, uint64_t now_ms);
/* When there can be an answer to what is sent next: a write whose time ends earlier is not sent again. */
uint64_t session_next_answer_ms(const struct session *session, uint64_t now_ms);
void session_restart_writes(struct session *session, uint64_t now_ms);

void session_send(struct session *session, uint64_t now_ms);

#endif
