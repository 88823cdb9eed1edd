/*
 * Reads that wait for an answer, in the order of their arrival, and the table that finds one by the id of its copy sent
 * last. A read is sent again freely: only the answer to the last copy counts, whatever became of the earlier ones.
 *
 * Pure: no I/O, no clock. bridge/engine/session.c drives it.
 */
#ifndef RAFT_KV_BRIDGE_READS_H
#define RAFT_KV_BRIDGE_READS_H

#include "bridge/engine/request.h"

#define READS_MAX 65536u /* waiting in all; a slot number is 16 bits of an id */
#define READS_EXPECTED_MAX                                                                                             \
	(64u * 1024u * 1024u) /* bytes of answers to what was sent; one more of any size may follow */

struct read_table {
	struct request **slots;
	uint16_t *free; /* slots that are free, n_free of them */
	uint32_t capacity;
	uint32_t n_free;
	uint64_t counter; /* of copies sent */
};

/* What became of the last requests of a kind. */
struct record {
	uint64_t worked_ms; /* when one was last done */
	uint8_t refusal;    /* the last rejection since then, enum kv_answer; 0: none */
	bool failed;	    /* one has failed since then, and since the leader was found */
};

struct read_queue {
	struct request *oldest;
	struct request *newest;
	struct request *cursor; /* the first that may have to be sent; NULL: none */
	unsigned member;	/* where the last copy went */
	uint64_t n_in_flight;
	uint64_t expected_bytes; /* of the answers to them */
	uint64_t progress_ms;	 /* when the oldest was last answered, or sent after a time of nothing in flight */
	uint64_t hold_until_ms;
	uint64_t pace_ms;   /* of holding after a rejection */
	uint64_t resend_ms; /* without progress for so long all is sent again */
	struct record record;
};

void reads_fini(struct read_table *table);
uint32_t reads_count(const struct read_table *table);
/* Puts a read at the end of the queue. 0, -ENOMEM or -EBUSY. */
int reads_push(struct read_table *table, struct read_queue *queue, struct request *request)
	__attribute__((warn_unused_result));
void reads_remove(struct read_table *table, struct read_queue *queue, struct request *request);
/* The read whose last copy has this id; NULL: none. */
struct request *reads_find(const struct read_table *table, uint64_t id);

/* The next one to be sent, passed over by the next call; NULL: none, or the answers under way are enough for now. */
struct request *reads_take(struct read_queue *queue);
void reads_sent(struct read_table *table, struct read_queue *queue, struct request *request, unsigned member);
/* The frame with all copies after `counter` was not sent; `first` is the first read in it. */
void reads_unsent(struct read_queue *queue, struct request *first, uint64_t counter);
/* It was not answered, or with a rejection: it is to be sent again. */
void reads_again(struct read_queue *queue, struct request *request);
/* The same for all, or those that were sent to one member. */
void reads_restart(struct read_queue *queue);
void reads_restart_member(struct read_queue *queue, unsigned member);

#endif
