/* The bodies of Raft's messages, which the core and the frames between members share. The core ignores time_ms, lost_clients,
 * calm and patience_us. */
#ifndef RAFT_KV_DAEMON_RAFT_MESSAGE_H
#define RAFT_KV_DAEMON_RAFT_MESSAGE_H

#include "common/base/entry.h"

#include <stdbool.h>

struct raft_vote_request {
	uint64_t last_index;
	uint64_t last_term;
	bool pre_vote; /* dissertation, section 9.6: changes nothing at the receiver */
	bool transfer; /* asked for by the leader: not refused for leader stickiness */
};

struct raft_vote_reply {
	bool granted;
	bool pre_vote;
	uint64_t request_term; /* the term of the request that this answers */
};

struct raft_append {
	uint64_t prev_index;
	uint64_t prev_term;
	uint64_t commit;
	uint64_t round;	    /* ReadIndex and CheckQuorum round, never reused within a term */
	uint64_t time_ms;   /* the cluster's time at the leader; 0: it does not say */
	uint32_t n_entries; /* entries prev_index + 1 .. prev_index + n_entries */
	bool calm;	    /* only release 0.5 sets it, for followers that report patience_us */
	/* Not owned. NULL in the core's update: the caller takes the entries from its log, where they are still unchanged. */
	const struct raft_entry *entries;
};

struct raft_append_reply {
	bool rejected;
	uint64_t match;		 /* accepted: durable at the follower and verified against the leader's log */
	uint64_t round;		 /* highest round seen from this leader */
	uint64_t prev_index;	 /* rejected: the prev_index of the request that this answers */
	uint64_t conflict_index; /* rejected: where the leader should look next … */
	uint64_t conflict_term;	 /* … and the follower's term there, 0 if its log is shorter */
	/* Accepted: for so long, counted from when an append of that round arrived, the follower helps
	 * nobody to become leader whom the leader did not ask to; 0: no promise. */
	uint64_t promise_us;
	uint64_t patience_us;  /* accepted: only release 0.5 reports it; 0 makes its leaders send every heartbeat */
	uint64_t lost_clients; /* accepted: clients that ask the follower for a leader that they cannot reach */
};

/* Lets one assignment copy the body of any message. */
union raft_body {
	struct raft_vote_request vote_request;
	struct raft_vote_reply vote_reply;
	struct raft_append append;
	struct raft_append_reply append_reply;
};

#endif
