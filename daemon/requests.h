/*
 * Takes the frames of clients, and hands each request to the part that serves it.
 */
#ifndef RAFT_KV_DAEMON_REQUESTS_H
#define RAFT_KV_DAEMON_REQUESTS_H

#include "daemon/admin.h"

#define CALLERS_MAX 64u /* further clients are not counted */

struct requests {
	struct member *member;
	struct clients *clients;
	struct access *access;
	struct writes *writes;
	struct reads *reads;
	const struct admin *admin;
	/* The clients that reach this member, and those that ask it for a leader that they do not reach. */
	struct caller {
		uint64_t connection;
		uint64_t last_us;		  /* of any question; 0: the slot is free */
		uint64_t asks_since_us, asked_us; /* of its questions for the leader; 0: it asks none */
	} callers[CALLERS_MAX];
	uint64_t callers_leader; /* the leader at the last question */
};

/* Takes frames until none is left, or a share of work is spent. */
void requests_take(struct requests *requests);

#endif
