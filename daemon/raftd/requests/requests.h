/*
 * Receives the frames of clients, and passes each request to the part of raftd that serves it.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_REQUESTS_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_REQUESTS_H

#include "daemon/raftd/operations/admin.h"

#define CALLERS_MAX 64u /* maximum number of recent clients that are tracked; further clients are ignored */

struct requests {
	struct member *member;
	struct clients *clients;
	struct access *access;
	struct writes *writes;
	struct reads *reads;
	const struct admin *admin;
	/* Clients that recently asked who leads, or asked for the membership. A client that keeps asking who leads probably cannot reach
	 * the leader. */
	struct caller {
		uint64_t connection;
		uint64_t last_us; /* time of the client's last query; 0: the slot is free */
		/* times of the first and the last query in the client's current series of queries for the leader; asks_since_us is 0 if
		 * there is no series */
		uint64_t asks_since_us, asked_us;
	} callers[CALLERS_MAX];
	uint64_t callers_leader; /* the id of the member that led when a client last asked for the leader or the membership */
};

/* Receives and handles frames until none is left, or until the work reaches WORK_BUDGET. */
void requests_receive(struct requests *requests);

#endif
