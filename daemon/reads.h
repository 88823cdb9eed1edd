/*
 * Reads, from the request to the answer: gets, transactions that write nothing, ranges, and changes of watched keys (changes.h). The reads of
 * a frame wait together until the replicator has confirmed them. They are answered in pieces, so that no turn gets too long and no slow client
 * holds up the others.
 */
#ifndef RAFT_KV_DAEMON_READS_H
#define RAFT_KV_DAEMON_READS_H

#include "daemon/changes.h"
#include "daemon/writes.h"

/* The reads of a frame make one batch of each kind. */
enum read_kind { READ_LINEARIZABLE, READ_ORDERED /* KV_GET_ORDERED */, READ_STALE, READ_KINDS };

struct reads {
	struct member *member;
	struct clients *clients;
	const struct writes *writes;
	/* Batches wait for the replicator, then for the writes before them if they are ordered, then for their turn. */
	struct pending_queue unconfirmed, ordered, ready;
	uint64_t next_ticket;
	uint64_t waiting;	      /* reads in all batches */
	uint64_t round;		      /* in a round, each client may spend the share of one turn */
	struct changes_waits watches; /* requests that wait for a change */
	bool more_to_wake;
	uint64_t outcomes[KV_ANSWERS], stale_answers;
	struct timing timing;
	struct read_count {
		uint32_t n;
		size_t size; /* of their copies */
	} frame[READ_KINDS];
};

void reads_init(struct reads *reads, struct member *member, struct clients *clients, const struct writes *writes);
void reads_fini(struct reads *reads);

/* Takes KV_REQUEST_GET, _READ, _RANGE or _WATCH. */
void reads_take(struct reads *reads, struct client *client, const struct kv_frame_item *item);
/* Starts the reads that were taken. reader stands at the frame's first item. */
void reads_end_frame(struct reads *reads, struct client *client, const struct kv_frame_reader *reader);
/* Every ticket ends here. result: 0, or why the replicator cannot confirm the reads. */
void reads_confirmed(struct reads *reads, uint64_t ticket, int result);

/* Wakes watchers and answers reads, a share of work each. */
void reads_tend(struct reads *reads);
/* When reads_tend needs the next turn. Ask after clients_tend, which may give clients room again. */
uint64_t reads_wait_us(const struct reads *reads);

#endif
