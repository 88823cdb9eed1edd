/*
 * Everything between the clients' requests and the members: the one session in which all writes go, the reads that
 * wait, deadlines, and what is sent again when a leader changes.
 *
 * What this must not know: connections of clients and the line protocol's bytes; the event loop. It is called with the
 * time, and once at the end of every loop turn to send what has piled up.
 */
#ifndef RAFT_KV_BRIDGE_SESSION_H
#define RAFT_KV_BRIDGE_SESSION_H

#include "bridge/engine/members.h"
#include "bridge/engine/request.h"
#include "bridge/engine/stats.h"

struct session;

struct session_options {
	struct members *members;
	struct pool *pool;
	uint64_t timeout_ms; /* from when a request was read to its answer */
	uint64_t nonce;	     /* random */
	/* request->answer, ->number and ->problem are set; data is the value or text and is valid during the call. For a write with `own`,
	 * LINE_E_UNKNOWN means that it was applied, or never will be. */
	void (*answered)(void *arg, struct request *request, const uint8_t *data, uint32_t size);
	/* The members have another state than the one that was written: the cluster was founded anew, restored or recovered. */
	void (*replaced)(void *arg);
	void *arg;
};

struct session *session_new(const struct session_options *options); /* NULL: no memory */
/* With the requests in it. NULL is fine; returns NULL. */
struct session *session_free(struct session *session);

/* True when a request may be submitted; full otherwise: its connection waits. */
bool session_has_room(const struct session *session);
/* The same for a write that returns stored values: the members keep these until they are acknowledged, and have 64 MiB for all
 * bridges. */
bool session_has_room_for_values(const struct session *session);
/* Takes the request, of any kind before REQUEST_WATCH, which was read at read_ms and may have had to wait for others of its
 * connection since. 0, or -ENOMEM: nothing happened. */
int session_submit(struct session *session, struct request *request, uint64_t read_ms, uint64_t now_ms)
	__attribute__((warn_unused_result));
/* When the time of a write would begin that was read at read_ms, and submitted now. */
uint64_t session_write_begins_ms(const struct session *session, uint64_t read_ms, uint64_t now_ms);
/* Forgets a read that is not answered yet, as if it had not been submitted. */
void session_withdraw(struct session *session, struct request *request);
/* The request's connection is gone and no longer holds it: a write goes on, a read ends. */
void session_leave(struct session *session, struct request *request);

void session_reply(struct session *session, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);

/* Whether somebody waits for a leader besides the requests of the session. */
void session_want_leader(struct session *session, bool wanted);
/* Deadlines, retries, and everything that can be sent is. At the end of a loop turn. */
void session_turn(struct session *session, uint64_t now_ms);
/* When session_turn must be called next, at the latest. */
uint64_t session_due_ms(struct session *session, uint64_t now_ms);

const struct session_counters *session_get_counters(const struct session *session);
struct session_queues session_get_queues(const struct session *session);

#endif
