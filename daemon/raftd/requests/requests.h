/*
 * Receives the frames of clients, and passes each request to the part of raftd that serves it.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_REQUESTS_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_REQUESTS_H

#include "daemon/raftd/operations/admin.h"
#include "daemon/raftd/requests/callers.h"

struct requests {
	struct member *member;
	struct clients *clients;
	struct access *access;
	struct writes *writes;
	struct reads *reads;
	const struct admin *admin;
	struct callers *callers;
};

/* Receives and handles frames until none is left, or until the work reaches WORK_BUDGET. */
void requests_receive(struct requests *requests);

#endif
