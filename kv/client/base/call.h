/*
 * The requests of clients and their replies, in the form that codecs and the rest of the bridge exchange. This form depends neither on the
 * client's protocol nor on the cluster's members.
 */
#ifndef RAFT_KV_KV_CLIENT_BASE_CALL_H
#define RAFT_KV_KV_CLIENT_BASE_CALL_H

#include "kv/client/base/line.h"
#include "kv/format/range.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct key_space;
struct kv_step;

#define CALL_NO_MEMORY_TEXT "the bridge is out of memory; the request was not executed. Try again"

enum request_kind {
	REQUEST_WRITE,	/* a put, delete or cas, which gets a sequence number so that it is applied at most once (engine/session.c) */
	REQUEST_READ,	/* a read that the leader must serve, such as `get` */
	REQUEST_STALE,	/* a read that any member may serve, such as `get -s` */
	REQUEST_STATUS, /* a status query, which is sent to every member */
	REQUEST_WATCH,	/* reports changes of keys until the connection sends its next request */
	REQUEST_LOCAL,	/* a request that the bridge handles by itself: help, ping, quit, or an invalid request */
	/* with operation KV_PUT, acquires a key as the connection's lock; with KV_DELETE, releases the lock (engine/locks/holds.c) */
	REQUEST_HOLD,
};

/*
 * A client's request, independent of its protocol. A codec (codec.h) parses bytes into a call, and formats the reply. No code in between
 * knows the protocol.
 */
struct request_call {
	enum request_kind kind;
	uint8_t operation; /* for a write, the enum kv_operation */
	uint8_t type;	   /* for a read, KV_REQUEST_GET, _READ or _RANGE; for a watch or a status query, WATCH_CALL_* or STATUS_CALL_* */
	uint8_t form;	   /* tells the codec how to format the reply; opaque to the engine */
	bool repeats;	   /* the write is a single KV_STEP_CLEAR, which the bridge repeats until no matching keys remain */
	const struct key_space *space; /* If this is not NULL, the request's keys lie in this space instead of the connection's. */
	/* A codec can describe the reply by a constant structure of its own. Like `form`, this comes back with every reply to the call. */
	const void *reply_type;
	uint64_t expected; /* for cas, the expected revision; for REQUEST_HOLD, how many ms to wait for the locked key */
	uint64_t ttl_ms;   /* for REQUEST_HOLD, the key's TTL, which a repeated request restarts, or 0 for no TTL */
	struct bytes key;
	struct bytes value;
	const struct kv_step *steps; /* the operations of a KV_TRANSACTION or KV_REQUEST_READ */
	size_t n_steps;
	const struct kv_range *range; /* the key range of a KV_REQUEST_RANGE or REQUEST_WATCH */
	const void *context;	      /* the codec's own data, which it gets back with the reply */
	uint32_t context_size;
	uint32_t timeout_ms; /* This timeout applies to the request if it is shorter than request_timeout_ms and not 0. */
};

/* A read of type KV_REQUEST_WATCH fetches one page of changes, and gets ANSWER_PAGE. request_call.value holds its encoded body, with whole
 * keys. The caller sends it only while its stream is idle. */

/* A REQUEST_READ with this `type` and without a body reads the table of applications from the leader, and gets ANSWER_APPS. */
#define READ_CALL_APPS UINT8_MAX

/* An operator's query is a read request whose `type` is not KV_REQUEST_GET, _READ, _RANGE, _WATCH or READ_CALL_APPS. request_call.value
 * holds the query's body. A query to the leader is retried like any read, so it may be executed twice. A REQUEST_STALE query is retried
 * only if the member rejects it or the connection to the member ends.
 *
 * The engine passes the member's final reply to the callback engine_events.replied, with request_call.expected as the id. The client's
 * stream then gets ANSWER_OK, and answer.number says how many earlier attempts may have been executed.
 *
 * If no final reply comes, the stream gets LINE_E_UNKNOWN when an attempt may have been executed, and otherwise LINE_E_NO_QUORUM.
 * answer.number is then the last rejection (enum kv_answer), or 0. */

/* A REQUEST_STATUS with this `type` is answered with the leader's encoded kv_member_status. Without a leader, the status comes from the
 * member that has applied the most entries. The reply is empty if no member replied. */
#define STATUS_CALL_ENCODED 1u
#define STATUS_CALL_HEALTH 2u /* The reply is a line that says whether the bridge is stuck. */

/* The WATCH_CALL_* flags go into the `type` of a REQUEST_WATCH. The watched key prefix is in request_call.range->from. */
#define WATCH_CALL_LIST 1u    /* the watch first reports the keys that already exist */
#define WATCH_CALL_AFTER 2u   /* the watch starts after the log index in request_call.expected */
#define WATCH_CALL_DETAILS 4u /* the events of puts need kv_event.details */

enum answer_kind {
	ANSWER_NONE,
	ANSWER_OK,	 /* `number` is the key's current revision. */
	ANSWER_MISMATCH, /* `number` is the key's current revision. */
	ANSWER_NOT_FOUND,
	ANSWER_VALUE,	/* `number` is the revision and `data` the value. A REQUEST_HOLD gets this reply when another client has the key. */
	ANSWER_RESULTS, /* `data` holds the results of a transaction's operations; `number` is the revision that was written or read */
	ANSWER_CHECK_FAILED, /* a transaction's check failed; `data` holds only the result of that check, and `number` is the revision */
	ANSWER_PAGE,	     /* `data` holds one page of a range read; `number` is the store's revision at that read */
	ANSWER_PROBLEM,
	ANSWER_TEXT, /* `data` holds complete lines. */
	ANSWER_APPS, /* `data` holds a valid table of applications (kv/format/app_table.h). */
};

/* The reply to a client's request, before a codec formats it. Keys in the reply still begin with the socket's key prefix. */
struct answer {
	enum answer_kind kind;
	enum request_kind request_kind;
	/* These two are copies from struct request_call. They are zero for an error that belongs to no call. */
	uint8_t form;
	const void *reply_type;
	bool is_logged_read; /* The read went through the log, so later writes of its keys may have been executed already. */
	uint64_t number;
	uint64_t total;			    /* the number of keys that a repeated KV_STEP_CLEAR has deleted in all */
	const struct line_problem *problem; /* the error of an ANSWER_PROBLEM */
	const uint8_t *data;		    /* depending on `kind`: a key's value, a transaction's results, a page of a range, or text */
	uint32_t size;
	uint32_t body_size;
	const uint8_t *body; /* the request's encoded transaction operations or key range */
	const uint8_t *context;
	uint32_t context_size;
};

/* Returns the operation with this zero-based index in the request's transaction. */
struct kv_step answer_step(const struct answer *answer, int64_t number);

#endif
