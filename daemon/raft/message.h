/* The bodies of Raft's messages, which the core and the frames between members share. The core ignores time_ms and lost_clients. */
#ifndef RAFT_KV_DAEMON_RAFT_MESSAGE_H
#define RAFT_KV_DAEMON_RAFT_MESSAGE_H

#include "common/base/entry.h"

#include <stdbool.h>

struct raft_vote_request {
	uint64_t last_index;
	uint64_t last_term;
	bool pre_vote; /* a pre-vote changes nothing at the receiver (dissertation, section 9.6) */
	bool transfer; /* the leader asked for this election, so leader stickiness does not apply */
};

struct raft_vote_reply {
	bool granted;
	bool pre_vote;
	uint64_t request_term; /* the term of the request that this replies to */
};

struct raft_append {
	uint64_t prev_index;
	uint64_t prev_term;
	uint64_t commit;
	uint64_t round;	    /* the heartbeat sequence number, which is never reused within a term */
	uint64_t time_ms;   /* the cluster's time at the leader, or 0 if it is not stated */
	uint32_t n_entries; /* entries prev_index + 1 .. prev_index + n_entries */
	bool is_distant;    /* the receiver campaigns after nearer voters */
	/* The message does not own the entries. In the core's update this is NULL, and the caller reads them from its log. */
	const struct raft_entry *entries;
};

struct raft_append_reply {
	bool rejected;
	uint64_t match;		 /* on success, the index up to which the follower's log is durable and matches the leader's */
	uint64_t round;		 /* the highest sequence number that the follower has seen from this leader */
	uint64_t prev_index;	 /* on rejection, the prev_index of the rejected request */
	uint64_t conflict_index; /* on rejection, the index from which the leader should try next */
	uint64_t conflict_term;	 /* on rejection, the follower's term at conflict_index, or 0 if its log is shorter */
	/* On success, the length of the follower's lease grant, or 0. It counts from the arrival of a request with this sequence number.
	 * Until it ends, the follower votes only for a candidate that the leader has chosen. */
	uint64_t promise_us;
	uint64_t lost_clients; /* on success, the number of clients that have told the follower that they cannot reach the leader */
};

/* Lets one assignment copy the body of any message. */
union raft_body {
	struct raft_vote_request vote_request;
	struct raft_vote_reply vote_reply;
	struct raft_append append;
	struct raft_append_reply append_reply;
};

#endif
