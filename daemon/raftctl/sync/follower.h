/*
 * Follows a prefix with one watch. Every connection reads all keys again, because a position means nothing to a cluster that was restored
 * or created anew.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_FOLLOWER_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_FOLLOWER_H

#include "daemon/raftctl/cluster/bridge_connection.h"
#include "daemon/raftctl/sync/keys.h"
#include "daemon/raftctl/sync/problem.h"

#define SYNC_TICK_MS 1000U

enum sync_watch_state {
	SYNC_WATCH_LISTING,
	SYNC_WATCH_FOLLOWING,
	SYNC_WATCH_ENDING, /* A new watch was requested, and the lines still belong to the old one. */
};

struct sync_follower {
	const struct ctl_options *options;
	const char *prefix;
	struct bridge_connection connection;
	enum sync_watch_state state;
	struct sync_keys keys;
	uint64_t revision;
};

/* Connects if necessary, and applies changes for about `ms`. CTL_OK means that the keys are a complete state, which a leader has
 * confirmed. CTL_TIMEOUT means that there is none yet. Any other result has closed the connection, and comes with a problem. */
int sync_follower_wait(struct sync_follower *follower, uint64_t ms, struct sync_problem *problem);
/* Waits up to `ms` for a complete state, also for a bridge that restarts. Every other result comes with a problem. */
int sync_follower_await(struct sync_follower *follower, uint64_t ms, struct sync_problem *problem);
/* Asks a leader for the state now, whereas an idle watch confirms it only every five seconds. */
void sync_follower_read_again(struct sync_follower *follower);
void sync_follower_close(struct sync_follower *follower);

#endif
