/*
 * One request of a client on its way through the bridge, and the numbers that requests to members carry.
 *
 * A request is in up to two places: in its stream until its answer is handed out, and in the session
 * until its fate is known. Whoever takes it out of the second one frees it.
 */
#ifndef RAFT_KV_BRIDGE_REQUEST_H
#define RAFT_KV_BRIDGE_REQUEST_H

#include "bridge/base/call.h"
#include "bridge/base/memory.h"
#include "bridge/engine/deadlines.h"
#include "bridge/engine/window.h"
#include "daemon/base/assert.h"
#include "kv/protocol/request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct stream;
struct key_space;

struct request {
	struct request *next;  /* in its stream */
	struct stream *stream; /* NULL: its connection is gone, or needs no answer any more */
	void *own; /* of a write of the engine itself, which has no stream and no deadline: what it is for */
	struct request *older; /* among the reads that wait */
	struct request *newer;
	struct window_write write;
	struct deadline deadline; /* set while it is in the session and unanswered */
	uint64_t since_ms;	  /* when its time began; at first, when it was read */
	uint64_t id;		  /* reads: of the last copy sent */
	uint64_t expected;	  /* cas */
	uint64_t number;	  /* of the answer */
	uint64_t total;		  /* of a request that repeats: the keys that it has deleted */
	struct line_problem problem;
	uint8_t *kept; /* the data of an answer that waits for its turn; from the pool */
	uint32_t kept_size, kept_capacity;
	uint32_t key_hash;	/* see requests_may_share_key; 0: not computed yet */
	uint32_t value_size;	/* of what is sent, in bytes[] after the key; 0 once the write was made to do nothing */
	uint32_t asked_size;	/* the same as it was asked: the value, the steps or the range */
	uint32_t notes_size;	/* of the codec's notes in bytes[], after these */
	uint32_t capacity;	/* of this object, for the pool */
	uint32_t expected_size; /* reads: of the answer, by what others were like */
	uint32_t timeout_ms;	/* as in struct request_call */
	uint16_t key_size;
	uint16_t slot;	   /* reads: in the session's table */
	uint8_t kind;	   /* enum request_kind */
	uint8_t operation; /* enum kv_operation */
	uint8_t type;	   /* reads: enum kv_request_type */
	uint8_t form;	   /* the codec's own */
	uint8_t answer;	   /* enum answer_kind */
	uint8_t member;	   /* reads: where it was sent */
	uint8_t cause;	   /* reads: the last rejection, enum kv_answer */
	bool repeats;	   /* as in struct request_call */
	bool returns;	   /* a write whose answer has stored values: the members keep it until it is acknowledged */
	bool urgent;	   /* a write that goes before all that wait */
	bool in_session;
	bool over_quota;    /* a write that was refused because of a quota, not because the store is full */
	bool lacks_time;    /* a write that was refused because the cluster's time is provisional */
	bool in_flight;	    /* reads: sent and unanswered */
	bool again;	    /* reads: its stream asks for it again */
	bool follows_write; /* a write of its stream was unanswered when it came */
	bool aged;	    /* nothing of its kind worked when its turn came, and its time began earlier */
	uint8_t bytes[];
};

static inline struct request *request_of_write(struct window_write *write)
{
	return (struct request *)(void *)((uint8_t *)write - offsetof(struct request, write));
}
static inline struct request *request_of_deadline(struct deadline *deadline)
{
	return (struct request *)(void *)((uint8_t *)deadline - offsetof(struct request, deadline));
}

/* A request with copies of all that the call points to, with whole keys: key_space_allows was asked. In no queue yet. NULL: no memory. */
struct request *request_new(struct pool *pool, const struct request_call *call, const struct key_space *space);

/* False only if each of the two concerns one key, and the keys differ. */
bool requests_may_share_key(struct request *a, struct request *b);

extern const char request_no_memory_text[];

/* What its connection's codec writes, with these bytes. */
static inline struct answer request_answer(const struct request *request, const void *data, uint32_t size)
{
	const uint8_t *body = request->bytes + request->key_size;
	return (struct answer){.kind = (enum answer_kind)request->answer,
			       .asked = (enum request_kind)request->kind,
			       .form = request->form,
			       .number = request->number,
			       .total = request->total,
			       .problem = &request->problem,
			       .data = data,
			       .size = size,
			       .body = body,
			       .body_size = request->asked_size,
			       .notes = body + request->asked_size,
			       .notes_size = request->notes_size};
}

/* Frees the request if neither its stream nor the session holds it. */
static inline void request_release(struct pool *pool, struct request *request)
{
	if (request->in_session || request->stream != NULL)
		return;
	pool_put(pool, request->kept, request->kept_capacity);
	pool_put(pool, request, request->capacity);
}

/* Ids of requests to members: three bits say what it is. */
enum request_id_type {
	ID_MEMBERS = 0,	 /* questions of members.c */
	ID_REGISTER = 1, /* the rest: generation of the session */
	ID_WRITE = 2,	 /* generation of the session (5 bits), epoch (12), sequence (44) */
	ID_READ = 3,	 /* counter (45 bits), slot (16) */
	ID_STATUS = 4,	 /* number of the round */
	ID_WATCH = 5,	 /* counter, slot (8): watch.h */
	ID_OWNER = 7,	 /* engine_ask */
};
#define ID_TYPE_SHIFT 61u
#define ID_REST_MASK ((UINT64_C(1) << ID_TYPE_SHIFT) - 1)

static inline uint64_t request_id(enum request_id_type type, uint64_t rest)
{
	return (uint64_t)type << ID_TYPE_SHIFT | (rest & ID_REST_MASK);
}
static inline unsigned request_id_type(uint64_t id)
{
	return (unsigned)(id >> ID_TYPE_SHIFT);
}

#endif
