/*
 * A session's window tracks the sequence number of each write, and the outcome of each copy that was sent.
 *
 * A write waits without a number until it is sent for the first time. Numbers are consecutive, and the store applies them without gaps. So
 * a write that failed before any member appended it gives its number back, or is replaced by a no-op if later writes may be in a log.
 *
 *     waiting --sent--> numbered --applied--> gone
 *        |                 |--- failed, in no log, nor are the later ones --> number given back, gone
 *        |                 |--- failed, in no log, but later ones may be --> voided: KV_NOTHING in its place
 *        `--- failed -->   `--- failed, may be in a log --> abandoned: only KV_NOTHING is resent, until the outcome is known
 *
 * All numbered writes are resent together, in a new epoch. Only the rejection of a copy of the current epoch begins another one, so that a
 * single cause leads to a single resend.
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_WINDOW_H
#define RAFT_KV_KV_CLIENT_ENGINE_WINDOW_H

#include "kv/client/engine/engine.h"

#include <sys/queue.h>

/* A session's numbers end here, well before they no longer fit into an id (request.h). Another session is then registered. */
#define SEQUENCE_END (UINT64_C(1) << 36)

/* The state of a write in the window of the session. */
struct window_write {
	TAILQ_ENTRY(window_write) entry; /* while the write waits for a sequence number */
	uint64_t sequence;		 /* This is 0 if the write has no number. */
	uint32_t size;			 /* the size of the encoded command */
	uint16_t copies;    /* the copies that were sent and are not known to be rejected. Saturates, and then never falls again. */
	bool abandoned : 1; /* the client got the error "unknown" */
	bool voided : 1;    /* the client got an error, and a no-op has replaced the command */
	bool in_flight : 1; /* a copy of the current epoch is unanswered */
};

/* The writes of the session whose outcome is not known yet. */
struct window {
	TAILQ_HEAD(window_queue, window_write) waiting; /* writes without a sequence number */
	uint64_t n_waiting;
	size_t waiting_bytes, numbered_bytes;
	uint64_t head, tail; /* the sequence numbers in use: head is the lowest without a reply, and tail the next free one */
	uint64_t next;	     /* the sequence number to be sent next in this epoch */
	uint64_t epoch;	     /* counts how often all numbered writes were resent */
	uint64_t n_in_flight;
	/* Indexed by the low bits of the sequence number; an element is NULL once its write is done. */
	struct window_write *numbered[WRITES_SENT_MAX];
};

enum window_verdict {
	WINDOW_FAILED,	/* the write has left the window, and no copy is or will be in a log */
	WINDOW_VOIDED,	/* the write has failed and is in no log, but a no-op must use its sequence number */
	WINDOW_UNKNOWN, /* the write may be applied, and stays in the window until that is known */
};

static inline bool window_is_empty(const struct window *window)
{
	return window->n_waiting == 0 && window->head == window->tail;
}

void window_init(struct window *window);
struct window_write *window_find(const struct window *window, uint64_t sequence);
/* Adds a write at the end of the waiting writes, or with `first` at their head. */
void window_push(struct window *window, struct window_write *write, bool first);
void window_remove(struct window *window, struct window_write *write);
/* Returns the write to be sent next, and numbers it if necessary. Returns NULL if there is none, or if the window is full. */
struct window_write *window_next(struct window *window);
void window_sent(struct window *window, struct window_write *write);
/* Records that the copy sent in `epoch` is no longer in flight, but may be in a log. Returns true if `epoch` is the current one. */
bool window_doubt(struct window *window, struct window_write *write, uint64_t epoch);
/* Records that the copy sent in `epoch` has had no effect. Returns true if `epoch` is the current one. */
bool window_reject(struct window *window, struct window_write *write, uint64_t epoch);
/* Records that the writes from `first` on could not be sent. */
void window_unsend(struct window *window, uint64_t first);
void window_restart(struct window *window);
/* Removes a write that was applied from the window. */
void window_done(struct window *window, struct window_write *write);
/* Frees the newest sequence number. If its write is in no log and its client has no reply yet, the write is queued again. Otherwise the
 * function returns the write. */
struct window_write *window_pop(struct window *window);
/* Returns the write with the newest number if no copy of it can be in a log, so that its number can be used again. */
const struct window_write *window_reusable(const struct window *window);
/* Decides which outcome the client of a failed write gets. */
enum window_verdict window_expire(struct window *window, struct window_write *write);
/* Call this when the session has expired on the members. They applied its writes in order and without gaps. So if one write certainly was
 * not applied, no later write was either, and their copies are no longer in doubt. */
void window_settle(struct window *window);
/* Frees all numbers, and returns the writes that cannot wait again (window_pop). Call it until it returns NULL. */
struct window_write *window_forget(struct window *window);

#endif
