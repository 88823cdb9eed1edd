/*
 * Follows a prefix with one watch. Every connection reads all keys again, because a position means nothing to a cluster that was restored
 * or created anew.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_PREFIX_WATCH_H
#define RAFT_KV_BRIDGE_SYNC_PREFIX_WATCH_H

#include "bridge/sync/keys.h"
#include "bridge/sync/problem.h"
#include "kv/client/blocking/bridge_connection.h"
#include "kv/client/blocking/bridge_settings.h"

enum prefix_watch_state {
	PREFIX_WATCH_LISTING,
	PREFIX_WATCH_FOLLOWING,
	PREFIX_WATCH_ENDING, /* A new watch was requested, and the lines still belong to the old one. */
};

struct prefix_watch {
	struct bridge_settings bridge;
	const char *prefix;
	struct bridge_connection connection;
	enum prefix_watch_state state;
	struct sync_keys keys;
	uint64_t revision;
};

/* Connects if necessary, and applies changes for about `ms`. CTL_OK means that the keys are a complete state, which a leader has
 * confirmed. CTL_TIMEOUT means that there is none yet. Any other result has closed the connection, and comes with a problem. */
int prefix_watch_wait(struct prefix_watch *watch, uint64_t ms, struct sync_problem *problem);
/* Waits up to `ms` for a complete state, also for a bridge that restarts. Every other result comes with a problem. */
int prefix_watch_await(struct prefix_watch *watch, uint64_t ms, struct sync_problem *problem);
/* Asks a leader for the state now, whereas an idle watch confirms it only every five seconds. */
void prefix_watch_read_again(struct prefix_watch *watch);
void prefix_watch_close(struct prefix_watch *watch);

#endif
