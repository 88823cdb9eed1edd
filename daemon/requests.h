/*
 * Receives the frames of clients, and passes each request to the part of raftd that serves it.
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
	/* Clients that recently asked for the leader or the membership. They show how many clients cannot reach the leader. */
	struct caller {
		uint64_t connection;
		uint64_t last_us;		  /* time of the client's last query; 0: the slot is free */
		/* times of the first and last of its repeated queries for the leader; asks_since_us 0: none */
		uint64_t asks_since_us, asked_us;
	} callers[CALLERS_MAX];
	uint64_t callers_leader; /* the leader's id at the time of the last query */
};

/* Receives and handles frames until none is left, or one share of work is used up. */
void requests_take(struct requests *requests);

#endif
