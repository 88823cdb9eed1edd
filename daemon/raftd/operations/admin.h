/*
 * Serves the requests that get an immediate reply: the leader's id, status, membership and its changes, snapshots, reloads, and pages of
 * the store and the log.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_ADMIN_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_ADMIN_H

#include "daemon/raftd/operations/health.h"

struct admin {
	struct member *member;
	const struct access *access;
	struct kv_pins *pins;
	struct applications *applications;
	struct reload *reload;
	struct health *health;
};

/* Serves one request. An unknown type gets KV_ANSWER_BAD_REQUEST. */
void admin_receive(const struct admin *admin, struct client *client, const struct kv_frame_item *item);

#endif
