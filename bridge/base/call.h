/*
 * Requests of clients, and the answers to them, as codecs and the rest of the bridge exchange them. They depend neither on the client's
 * protocol nor on members.
 */
#ifndef RAFT_KV_BRIDGE_CALL_H
#define RAFT_KV_BRIDGE_CALL_H

#include "bridge/common/line.h"
#include "kv/store/range.h"
#include "kv/store/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CALL_NO_MEMORY_TEXT "the bridge is short of memory; the request was not executed, try again"

enum request_kind {
	REQUEST_WRITE,	/* put, delete, cas: through the session's window */
	REQUEST_READ,	/* get: from the leader */
	REQUEST_STALE,	/* get -s: from any member */
	REQUEST_STATUS, /* from every member */
	REQUEST_WATCH,	/* changes, until the next request of the connection */
	REQUEST_LOCAL,	/* answered by the bridge: help, ping, quit, errors */
	REQUEST_HOLD,	/* of the connection: KV_PUT takes a key, KV_DELETE gives it back (engine/holds.c) */
};

/*
 * What a client asks for, whatever protocol it speaks: a codec (codec.h) makes this of bytes, and bytes of the answer. Nothing
 * between the two knows the protocol.
 */
struct request_call {
	enum request_kind kind;
	uint8_t operation; /* of a write: enum kv_operation */
	uint8_t type;	   /* of a read: KV_REQUEST_GET, _READ or _RANGE */
	uint8_t form;	   /* how the answer is written: the codec's own */
	bool repeats;	   /* of a write: its only step is a KV_STEP_CLEAR, to be repeated while there are more keys */
	uint64_t expected; /* cas; hold: how long to wait for the key, in ms */
	struct line_word key;
	struct line_word value;
	const struct kv_step *steps; /* KV_TRANSACTION, KV_REQUEST_READ */
	size_t n_steps;
	const struct kv_range *range; /* KV_REQUEST_RANGE, REQUEST_WATCH */
	const void *notes;	      /* what the codec wants to know when it writes the answer */
	uint32_t notes_size;
	uint32_t timeout_ms; /* if it is shorter than request_timeout_ms; 0: no */
};

/* A read of another `type` is an operator's question, with `value` as its body. The engine repeats it like any read, but a question to any
 * member only when it is refused or its connection ends. engine_events.replied gets the final reply, with `expected` as id. Then ANSWER_OK
 * follows, with the number of earlier copies that may have been executed. Without a final reply the answer is LINE_E_UNKNOWN if a copy may
 * have been executed, or LINE_E_NO_QUORUM; its number is the last refusal (enum kv_answer), or 0. */

/* Of a REQUEST_STATUS: `type`. The answer is a struct kv_member_status as bytes, of the leader or of the member that is farthest. It is
 * empty if no member answered. */
#define STATUS_CALL_FACTS 1u

/* Of a REQUEST_WATCH: `type`. `expected` is the entry to go on after, and the range begins with the prefix. */
#define WATCH_CALL_LIST 1u  /* begin with the present keys */
#define WATCH_CALL_AFTER 2u /* begin after `expected` */

enum answer_kind {
	ANSWER_NONE,
	ANSWER_OK,	 /* number: revision */
	ANSWER_MISMATCH, /* number: revision */
	ANSWER_NOT_FOUND,
	ANSWER_VALUE, /* number: revision; the value is handed over with the answer. Of a hold: somebody else has the key */
	ANSWER_RESULTS,	     /* of steps; number: revision of the write, or of the state that was read */
	ANSWER_CHECK_FAILED, /* the same; the only result is that of the check */
	ANSWER_PAGE,	     /* of a range; number: revision of the state */
	ANSWER_PROBLEM,
	ANSWER_TEXT, /* complete lines, handed over with the answer */
};

/* What a codec writes an answer from. Keys are whole. */
struct answer {
	enum answer_kind kind;
	enum request_kind asked;
	uint8_t form; /* as in struct request_call */
	uint64_t number;
	uint64_t total;			    /* of a request that repeats: the keys that it has deleted */
	const struct line_problem *problem; /* ANSWER_PROBLEM */
	const uint8_t *data;		    /* a value, results, a page or text */
	uint32_t size;
	uint32_t body_size;
	const uint8_t *body; /* the steps or the range that were asked for */
	const uint8_t *notes;
	uint32_t notes_size;
};

/* Returns the step with this number, counted from 0, of the transaction that was asked for. */
static inline struct kv_step answer_step(const struct answer *answer, int64_t number)
{
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_step step = {0};
	while (number-- >= 0 && kv_steps_next(&steps, &step))
		;
	return step;
}

#endif
