/*
 * Requests that are answered at once: who leads, status, the membership and its changes, snapshots, reloads, pages of the store and the log.
 */
#ifndef RAFT_KV_DAEMON_ADMIN_H
#define RAFT_KV_DAEMON_ADMIN_H

#include "daemon/health.h"

struct admin {
	struct member *member;
	const struct access *access;
	struct kv_pins *pins;
	struct applications *applications;
	struct reload *reload;
	struct health *health;
};

/* A request of any other type is answered as malformed. */
void admin_take(const struct admin *admin, struct client *client, const struct kv_frame_item *item);

#endif
