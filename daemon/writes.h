/*
 * Writes, from the request to the answer: whether the leader accepts one, and who waits for it. The leader's own commands go the same way:
 * they remove keys that are due, or step the cluster's time (expiry.h).
 */
#ifndef RAFT_KV_DAEMON_WRITES_H
#define RAFT_KV_DAEMON_WRITES_H

#include "daemon/applications.h"
#include "daemon/clients.h"
#include "daemon/expiry.h"
#include "daemon/limit.h"
#include "daemon/replicator/pending.h"

#define WRITES_AT_ONCE 8192U /* the replicator takes them all or none. A frame may hold more */

struct writes {
	struct member *member;
	const struct limit *limit;
	struct admission admission;
	struct applications applications;
	struct expiry expiry;
	struct pending_queue proposals; /* struct proposal, in the order of their tickets */
	uint16_t looks, unseen; /* which transactions are measured before they are accepted */
	uint64_t first_ticket;
	uint64_t outcomes[KV_ANSWERS], refused_growth;
	struct timing timing;
	struct writes_frame {
		uint64_t now_us; /* 0: the frame has had no write so far */
		struct admission_limit store_limit;
		bool out_of_order; /* a write of a session was refused, so its next ones must come again too */
		int refusal;	   /* the replicator's result; it holds for the rest of the frame */
		uint32_t n_taken;  /* the newest proposals, which the replicator does not have yet */
	} frame;
	struct replicator_command taken[WRITES_AT_ONCE];
};

/* False: no memory. */
bool writes_init(struct writes *writes, struct member *member, const struct limit *limit);
void writes_fini(struct writes *writes);

/* Takes KV_REQUEST_COMMAND. The frame must last until writes_end_frame, which proposes its writes together. */
void writes_take(struct writes *writes, struct client *client, const struct kv_frame_item *item);
void writes_end_frame(struct writes *writes);
void writes_take_time_step(struct writes *writes, struct client *client, const struct kv_frame_item *item);

/* Every ticket ends in one of these two. */
void writes_applied(struct writes *writes, uint64_t ticket, const struct kv_reply *reply);
void writes_dropped(struct writes *writes, uint64_t ticket, int why);

/* Ends the reservations of applied writes, and proposes the leader's own commands. */
uint64_t writes_tend(struct writes *writes);

/* All writes that were accepted so far are finished when first_ticket has reached this. */
static inline uint64_t writes_next_ticket(const struct writes *writes)
{
	return writes->first_ticket + writes->proposals.count;
}

#endif
