/*
 * The requests of clients and their answers, in the form that codecs and the rest of the bridge exchange. This form depends neither on
 * the client's protocol nor on the cluster's members.
 */
#ifndef RAFT_KV_BRIDGE_BASE_CALL_H
#define RAFT_KV_BRIDGE_BASE_CALL_H

#include "bridge/common/line.h"
#include "kv/store/range.h"
#include "kv/store/transaction.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CALL_NO_MEMORY_TEXT "the bridge is short of memory; the request was not executed, try again"

enum request_kind {
	REQUEST_WRITE,	/* put, delete, cas: numbered, so that each is applied at most once (engine/window.h) */
	REQUEST_READ,	/* get: from the leader */
	REQUEST_STALE,	/* get -s: from any member */
	REQUEST_STATUS, /* status: every member is asked */
	REQUEST_WATCH,	/* reports changes of keys until the connection sends its next request */
	REQUEST_LOCAL,	/* answered by the bridge: help, ping, quit, errors */
	REQUEST_HOLD,	/* KV_PUT holds a key for the connection, KV_DELETE releases it (engine/holds.c) */
};

/*
 * A client's request, independent of its protocol. A codec (codec.h) parses bytes into a call, and formats the answer. No code between
 * these two steps knows the protocol.
 */
struct request_call {
	enum request_kind kind;
	uint8_t operation; /* of a write: enum kv_operation */
	uint8_t type;	   /* of a read: KV_REQUEST_GET, _READ or _RANGE */
	uint8_t form;	   /* tells the codec how to format the answer; opaque to the engine */
	bool repeats;	   /* of a write: its only step is a KV_STEP_CLEAR, to be repeated while there are more keys */
	uint64_t expected; /* for cas, the expected revision; for a hold, the time to wait for the key, in ms */
	struct line_word key;
	struct line_word value;
	const struct kv_step *steps; /* KV_TRANSACTION, KV_REQUEST_READ */
	size_t n_steps;
	const struct kv_range *range; /* KV_REQUEST_RANGE, REQUEST_WATCH */
	const void *notes;	      /* the codec's own data, which it gets back with the answer */
	uint32_t notes_size;
	uint32_t timeout_ms; /* used if it is shorter than request_timeout_ms; 0: not set */
};

/* An operator's question is a read whose `type` is not KV_REQUEST_GET, _READ or _RANGE. `value` is the body of the question. A question
 * to the leader is retried like any read, so it may be executed twice. A REQUEST_STALE question is retried only when it is refused or
 * its connection ends.
 *
 * The member's final reply goes to engine_events.replied, with `expected` as its id. The stream then gets ANSWER_OK, whose `number` says
 * how many earlier attempts may have been executed.
 *
 * If no final reply comes, the stream gets LINE_E_UNKNOWN when an attempt may have been executed, and otherwise LINE_E_NO_QUORUM.
 * `number` is then the last refusal (enum kv_answer), or 0. */

/* A `type` for REQUEST_STATUS. The answer is the encoded kv_member_status of the leader, or else of the member that has applied most. It
 * is empty if no member answered. */
#define STATUS_CALL_FACTS 1u

/* Values of `type` for REQUEST_WATCH. The prefix is `range->from`. */
#define WATCH_CALL_LIST 1u  /* begin with the present keys */
#define WATCH_CALL_AFTER 2u /* begin after the log entry whose index is in `expected` */

enum answer_kind {
	ANSWER_NONE,
	ANSWER_OK,	 /* number: revision */
	ANSWER_MISMATCH, /* number: revision */
	ANSWER_NOT_FOUND,
	ANSWER_VALUE, /* `number` is the revision and `data` the value. A REQUEST_HOLD gets this answer when another client has the key. */
	ANSWER_RESULTS,	     /* data: results of steps; number: revision of the write, or of the state that was read */
	ANSWER_CHECK_FAILED, /* like ANSWER_RESULTS, with only the result of the failed check */
	ANSWER_PAGE,	     /* data: a page of a range; number: revision of the state */
	ANSWER_PROBLEM,
	ANSWER_TEXT, /* data: complete lines */
};

/* The answer that a codec formats. Its keys still have the socket's prefix. */
struct answer {
	enum answer_kind kind;
	enum request_kind asked;
	uint8_t form; /* as in struct request_call */
	uint64_t number;
	uint64_t total;			    /* the number of keys that a request with `repeats` has deleted */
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
