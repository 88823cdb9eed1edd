/*
 * A bridge in the world of an epilogue. The real engine chooses the cluster and its leader, from the replies that raftd would send. Writes
 * and reads of one key then go directly to the process that the engine has chosen.
 *
 * Each write stores a higher number. The run fails if a bridge reads a lower number than it has written or read before.
 */
#ifndef RAFT_KV_TESTS_SIM_OPERATORS_EPILOGUE_BRIDGE_H
#define RAFT_KV_TESTS_SIM_OPERATORS_EPILOGUE_BRIDGE_H

#include "kv/client/engine/engine.h"
#include "tests/sim/operators/epilogue.h"

struct world_bridge {
	struct world *world;
	struct engine *engine; /* NULL while the bridge is down */
	struct pool pool;
	struct kv_membership file;
	struct kv_membership remembered; /* These two fields survive a restart, like the files in a bridge's state directory. */
	struct cluster_ids cluster_ids;
	struct bridge_link {
		char endpoint[KV_ENDPOINT_MAX + 1];
		struct process *process; /* NULL: not connected */
		uint64_t start;		 /* that process's restart count when the connection was made */
		struct kv_frame replies;
	} links[RAFT_MEMBERS_MAX];
	uint64_t newest; /* the highest number that was acknowledged to this bridge, or read by it */
};

void world_bridge_start(struct world_bridge *bridge, struct world *world, const struct raft_config *file);
/* Restarts the process. The state directory stays. */
void world_bridge_restart(struct world_bridge *bridge);
void world_bridge_stop(struct world_bridge *bridge);
/* Runs the world together with the bridge. */
void world_bridge_run(struct world_bridge *bridge, uint64_t span_us);
/* Each of these tries once, and lets a little time pass. They return false if the request failed or has an unknown outcome. */
bool world_bridge_write(struct world_bridge *bridge, uint64_t number);
bool world_bridge_read(struct world_bridge *bridge);
/* Writes the next number and reads it, until that works. Fails the run after `limit_us`. `when` is for the message. */
void world_bridge_expect_service(struct world_bridge *bridge, uint64_t limit_us, const char *when);

#endif
