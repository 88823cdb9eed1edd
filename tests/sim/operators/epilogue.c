/*
 * An epilogue follows a run. In it, an operator recovers or restores the whole cluster, or gives members new addresses.
 * second_cluster.c has more epilogues. The parameter `epilogue` says which. All of it happens to copies of the voters' directories, in the
 * world of epilogue.h.
 *
 * Only a process with old data may stop, as removed. Each epilogue ends with a leader that stays and commits, and that all members follow.
 */
#include "tests/sim/operators/epilogue_bridge.h"

#include "common/base/assert.h"

#include <inttypes.h>
#include <stdlib.h>

#define STREAM UINT64_C(0x7265636f76657279)
#define SECOND UINT64_C(1000000)
#define POLL_US (10 * EPILOGUE_STEP_US)
#define WAIT_LIMIT_US (100 * SECOND) /* far longer than a member needs to try all endpoints */
#define COEXIST_US (30 * SECOND)     /* how long the members with old data run alongside the recovered member */
#define LASTING_US (6 * SECOND)	     /* longer than a member tries one endpoint */

static bool flip_coin(struct world *world)
{
	return sim_random_below(&world->random, 2) == 0;
}

static struct process *any_process(struct world *world)
{
	return &world->processes[sim_random_below(&world->random, world->n_processes)];
}

static bool takes_part(const struct process *process)
{
	return process->replica != NULL && !process->is_former;
}

void world_start_all(struct world *world)
{
	for (unsigned k = 0; k < world->n_processes; k++)
		if (world->processes[k].replica == NULL)
			process_start(&world->processes[k]);
}

static void stop_all(struct world *world)
{
	for (unsigned k = 0; k < world->n_processes; k++)
		process_stop(&world->processes[k]);
}

/* All processes but one run for a while. If they form a quorum, their term gets ahead of that process's term. */
static void elect_without(const struct process *absent)
{
	struct world *world = absent->world;
	for (unsigned k = 0; k < world->n_processes; k++)
		if (&world->processes[k] != absent)
			process_start(&world->processes[k]);
	world_run(world, 2 * SECOND);
	stop_all(world);
}

static void give_new_address(struct world *world, uint64_t id)
{
	world_give_address(world, &world->file, id);
}

/* Starts a process with an empty directory and the id of `old`. If it gets a new address, `old` keeps running. */
static struct process *replace(struct process *old, bool moves)
{
	if (moves)
		give_new_address(old->world, old->id);
	else
		process_stop(old);
	old->is_former = true;
	struct process *process = world_add_process(old->world, old->id);
	process_start(process);
	return process;
}

/* What must hold ------------------------------------------------------------------------------------------ */

static struct process *find_leader(struct world *world)
{
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (takes_part(process) && process_status(process).role == RAFT_LEADER)
			return process;
	return NULL;
}

/* True if all processes that take part are voters, have applied the entry, and have acknowledged it to the leader. */
static bool all_follow(const struct process *leader, uint64_t index)
{
	const struct world *world = leader->world;
	struct replicator_status leading = process_status(leader);
	for (const struct process *process = world->processes; process < world->processes + world->n_processes; process++) {
		if (!takes_part(process))
			continue;
		struct replicator_status status = process_status(process);
		if (!status.voter || status.leader != leader->id || status.applied < index)
			return false;
		for (unsigned k = 0; k < leading.n_peers; k++)
			if (leading.peers[k].id == process->id && leading.peers[k].match < index)
				return false;
	}
	return true;
}

struct process *world_await_leader(struct world *world, uint64_t lasting_us, const char *when)
{
	uint64_t term = 0, since_us = 0, written = 0;
	for (uint64_t end_us = world->now_us + WAIT_LIMIT_US; world->now_us < end_us; world_run(world, POLL_US)) {
		struct process *leader = find_leader(world);
		if (leader == NULL)
			continue;
		if (process_status(leader).term != term) {
			term = process_status(leader).term;
			since_us = world->now_us;
			written = 0;
		}
		if (written == 0 && process_propose(leader) == 0)
			written = process_status(leader).last_index;
		if (written != 0 && world->now_us >= since_us + lasting_us && all_follow(leader, written))
			return leader;
	}
	sim_fail(world->sim, "epilogue: there is no stable leader that all members follow %s", when);
}

static void change(struct world *world, enum replicator_change_type type, uint64_t id)
{
	for (uint64_t end_us = world->now_us + WAIT_LIMIT_US; world->now_us < end_us; world_run(world, POLL_US)) {
		struct process *leader = find_leader(world);
		if (leader != NULL && process_change(leader, type, id) == 0)
			return;
	}
	sim_fail(world->sim, "epilogue: no leader accepts a change of member %" PRIu64, id);
}

/* `raftctl recover`, while the other members come back with their old data --------------------------------- */

/* The recovered member accepts writes all the time, even if the others form a quorum. */
static void serve_beside(struct process *survivor)
{
	struct world *world = survivor->world;
	for (uint64_t end_us = world->now_us + COEXIST_US; world->now_us < end_us;) {
		uint64_t commit = process_status(survivor).commit;
		int r = process_propose(survivor);
		world_run(world, POLL_US);
		if (r != 0 || process_status(survivor).commit <= commit)
			sim_fail(world->sim, "recovered member %" PRIu64 " does not accept writes beside former members: %d", survivor->id,
				 r);
		if (replicator_failed_checks(survivor->replica) != 0)
			sim_fail(world->sim, "recovered member %" PRIu64 " is not ready beside former members", survivor->id);
	}
}

static void expect_rejections(struct world *world)
{
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (process->is_former && process->replica != NULL && (!process_status(process).former || process_propose(process) == 0))
			sim_fail(world->sim, "member %" PRIu64 " has the data from before a recovery, and does not know it", process->id);
}

/* The old members return while the recovered one is down, and may form a quorum. A bridge that has used the recovered cluster must not
 * read their data, even after its own restart. */
static void return_unfenced(struct process *survivor, struct world_bridge *bridge)
{
	struct world *world = survivor->world;
	process_stop(survivor);
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (process->is_former)
			process_start(process);
	if (flip_coin(world))
		world_bridge_restart(bridge);
	for (uint64_t end_us = world->now_us + UINT64_C(1500) * CLUSTER_ID_MOVE_MS; world->now_us < end_us;)
		(void)world_bridge_read(bridge);
	process_start(survivor);
	/* The recovered member usually fences the old leader within milliseconds. It must also serve while it only hears that leader. */
	survivor->is_mute = flip_coin(world);
	if (survivor->is_mute)
		world_run(world, SECOND);
	(void)world_await_leader(world, 0, "after a recovered member has restarted");
	survivor->is_mute = false;
}

/* The fence outlasts a restart of the old members, while the recovered member is down. */
static void restart_fenced(struct process *survivor)
{
	struct world *world = survivor->world;
	stop_all(world);
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (process->is_former)
			process_start(process);
	world_run(world, SECOND);
	expect_rejections(world);
	process_start(survivor);
}

/* A replacement misses a configuration, and returns while no leader can be elected. The former process with its id restarts and
 * campaigns. The rejection of that campaign goes to the replacement, which must not take it for its removal. */
static void campaign_beside_replacement(struct process *former, struct process *replacement, struct process *survivor)
{
	struct world *world = former->world;
	process_stop(former);
	process_stop(replacement);
	change(world, REPLICATOR_MOVE, replacement->id);
	world_run(world, SECOND);
	for (unsigned k = 0; k < world->n_processes; k++)
		world->processes[k].is_mute = &world->processes[k] != survivor && &world->processes[k] != former;
	world_run(world, 3 * SECOND);
	process_start(replacement);
	process_start(former);
	world_run(world, 4 * SECOND);
	for (unsigned k = 0; k < world->n_processes; k++)
		world->processes[k].is_mute = false;
}

/* An empty member follows the first leader that reaches it. Returns true if that was a leader of the old cluster. */
static bool joins_old_cluster(const struct process *empty)
{
	struct world *world = empty->world;
	for (uint64_t end_us = world->now_us + WAIT_LIMIT_US; world->now_us < end_us; world_run(world, POLL_US))
		if (process_status(empty).last_index > 0)
			return process_status(empty).last_index < RAFT_RECOVERY_GAP;
	sim_fail(world->sim, "epilogue: member %" PRIu64 " stays empty after it was added to a recovered cluster", empty->id);
}

/* The manual says to stop old members that are not fenced. This operator does so only after they have recruited a member, and then empties
 * that member again. */
static void repair_split_brain(struct process *recruited)
{
	struct world *world = recruited->world;
	sim_note(world->sim, "epilogue: the old cluster has recruited member %" PRIu64, recruited->id);
	for (struct process *process = world->processes; process < world->processes + world->n_processes; process++)
		if (process->is_former || process == recruited)
			process_stop(process);
	copy_fini(&recruited->directory);
	process_start(recruited);
}

static void recover(struct world *world)
{
	struct process *survivor = any_process(world), *outlived = NULL, *replacement = NULL;
	unsigned n_old = world->n_processes;
	bool moves = flip_coin(world);
	bool lists_others = flip_coin(world); /* otherwise the operator has removed the lost members from the survivor's file */
	struct world_bridge bridge;

	/* The bridge learns the old cluster's ID, if that cluster can elect a leader. */
	world_bridge_start(&bridge, world, &world->file);
	world_start_all(world);
	world_bridge_run(&bridge, 3 * SECOND);
	bool knows_old_cluster = bridge.cluster_ids.own != 0;
	stop_all(world);
	if (moves)
		give_new_address(world, survivor->id);
	survivor->file = world->file;
	if (!lists_others)
		survivor->file = (struct raft_config){
			.level = RAFT_LEVEL_MIN, .n_members = 1, .members = {*raft_config_find(&world->file, survivor->id)}};
	for (unsigned k = 0; k < n_old; k++)
		world->processes[k].is_former = &world->processes[k] != survivor;
	for (uint64_t n = sim_random_below(&world->random, 3); n > 0; n--)
		elect_without(survivor);
	process_recover(survivor);
	process_start(survivor);
	(void)world_await_leader(world, 0, "after a recovery");
	if (knows_old_cluster && !moves) {
		world_bridge_expect_service(&bridge, WAIT_LIMIT_US, "after a recovery");
		if (flip_coin(world))
			return_unfenced(survivor, &bridge);
	}
	world_bridge_stop(&bridge);
	world_start_all(world);
	serve_beside(survivor);
	bool is_fenced = !moves;
	if (is_fenced) {
		expect_rejections(world);
		restart_fenced(survivor);
	}
	for (struct process *old = world->processes; old < world->processes + n_old; old++) {
		if (old == survivor)
			continue;
		struct process *process = replace(old, flip_coin(world));
		change(world, REPLICATOR_ADD, old->id);
		if (!is_fenced && joins_old_cluster(process))
			repair_split_brain(process);
		(void)world_await_leader(world, 0, "after a member was added to a recovered cluster");
		if (old->replica != NULL) {
			outlived = old;
			replacement = process;
		}
	}
	if (outlived != NULL && n_old >= 3)
		campaign_beside_replacement(outlived, replacement, survivor);
	(void)world_await_leader(world, LASTING_US, "beside former members");
}

/* `raftctl restore` ---------------------------------------------------------------------------------------- */

/* Some other members run with their old data at first, at their old addresses or beside their replacements. They keep these data until the
 * operator stops them, and empties their directories. */
static void restore(struct world *world)
{
	struct process *first = any_process(world), *const end = world->processes + world->n_processes;

	if (flip_coin(world))
		give_new_address(world, first->id);
	for (struct process *old = world->processes; old < end; old++) {
		old->is_former = old != first;
		if (old->is_former && sim_random_below(&world->random, 4) == 0)
			give_new_address(world, old->id);
		if (old->is_former && flip_coin(world))
			process_start(old);
	}
	if (flip_coin(world)) /* the old cluster has a leader before the restored member starts */
		world_run(world, 2 * SECOND);
	first->file = world->file;
	process_restore(first);
	process_start(first);
	world_run(world, 6 * SECOND);
	for (struct process *old = world->processes; old < end; old++) {
		if (old->is_former && old->replica != NULL && process_status(old).last_index >= RAFT_RECOVERY_GAP)
			sim_fail(world->sim, "epilogue: a restored cluster has replaced the data of member %" PRIu64, old->id);
		if (old->is_former)
			process_stop(old);
	}
	for (struct process *old = world->processes; old < end; old++)
		if (old->is_former)
			(void)replace(old, false);
	if (process_status(world_await_leader(world, LASTING_US, "after a restore")).commit < RAFT_RECOVERY_GAP)
		sim_fail(world->sim, "epilogue: the data from before a restore have won");
}

/* New addresses ------------------------------------------------------------------------------------------- */

/* Some or all members get new addresses while all are down, and all files say so. At first only a bare quorum starts, seconds apart.
 * One of these lacks the newest entry, and so cannot be elected. */
static void move_while_down(struct world *world)
{
	world_start_all(world);
	struct process *leader = world_await_leader(world, 0, "after a restart");
	unsigned n_voters = process_status(leader).n_voters;
	struct process *behind = any_process(world);
	if (behind != leader)
		process_stop(behind);
	(void)process_propose(leader);
	world_run(world, POLL_US);
	stop_all(world);

	bool all_move = flip_coin(world);
	for (unsigned k = 0; k < world->n_processes; k++)
		if (all_move || flip_coin(world))
			give_new_address(world, world->processes[k].id);
	for (unsigned k = 0; k < world->n_processes; k++)
		world->processes[k].file = world->file;
	struct process *next = behind;
	for (unsigned k = 0; k <= n_voters / 2; k++) {
		process_start(next);
		next = next + 1 < world->processes + world->n_processes ? next + 1 : world->processes;
		world_run(world, sim_random_below(&world->random, 8 * SECOND));
	}
	(void)world_await_leader(world, LASTING_US, "after members have moved while all were down");
	/* The leader logs the new addresses only if all members have one. Otherwise the operator does. */
	for (unsigned k = 0; k < world->n_processes && !all_move; k++)
		change(world, REPLICATOR_MOVE, world->processes[k].id);
	world_start_all(world);
	(void)world_await_leader(world, LASTING_US, "after the last moved members have started");
}

/* While a member is down, another one moves, perhaps with a new directory, and becomes the leader. The first one returns with its old
 * file. */
static void move_while_away(struct world *world)
{
	world_start_all(world);
	unsigned n_voters = process_status(world_await_leader(world, 0, "after a restart")).n_voters;
	struct process *away = any_process(world);
	struct process *moved = away == world->processes ? away + 1 : away - 1;
	if (2 * (world->n_processes - 1) <= n_voters)
		return;
	process_stop(away);
	(void)world_await_leader(world, 0, "after a member has stopped");
	give_new_address(world, moved->id);
	change(world, REPLICATOR_MOVE, moved->id);
	world_run(world, POLL_US);
	process_stop(moved);
	moved->file = world->file;
	process_start(moved);
	struct process *leader = world_await_leader(world, 0, "after a member has moved");
	/* A new directory joins only if the other voters form a quorum without the old one. */
	if (2 * (world->n_processes - 2) > n_voters && flip_coin(world)) {
		moved = replace(moved, false);
		leader = world_await_leader(world, 0, "after a moved member has got a new directory");
	}
	if (leader != moved && replicator_transfer(leader->replica, moved->id) == 0)
		world_run(world, SECOND);
	process_start(away);
	(void)world_await_leader(world, LASTING_US, "after a member has returned to a leader that has moved");
}

/* The beginning ------------------------------------------------------------------------------------------- */

static bool find_members(const struct sim *sim, struct raft_config *ret)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		struct replicator_status status;
		uint64_t index;
		if (!sim->members[k].up)
			continue;
		replicator_get_status(sim->members[k].replica, &status, sizeof status);
		const struct raft_config *config = raft_config_in_force(sim->members[k].replica->core, &index);
		if (status.role != RAFT_LEADER || config == NULL)
			continue;
		*ret = *config;
		ret->keys = NULL; /* a configuration file contains no credentials */
		ret->keys_size = 0;
		return true;
	}
	return false;
}

static void put_file(void *arg, const char *name, const uint8_t *bytes, uint64_t size)
{
	(void)copy_put(arg, name, bytes, size);
}

/* Adds a process for each healthy voter. Returns true if these are a quorum of the voters. */
static bool copy_voters(struct world *world)
{
	unsigned n_voters = 0;
	for (unsigned k = 0; k < world->file.n_members; k++) {
		uint64_t id = world->file.members[k].id;
		const struct sim_member *member = &world->sim->members[id - 1];
		if (world->file.members[k].role != RAFT_MEMBER_VOTER)
			continue;
		n_voters++;
		if (member->up && !sim_platter_excused(member->disk_files))
			sim_platter_each(member->disk_files, put_file, &world_add_process(world, id)->directory);
	}
	return 2 * world->n_processes > n_voters;
}

void sim_epilogue(struct sim *sim)
{
	static void (*const epilogues[])(struct world *) = {[SIM_EPILOGUE_RECOVER] = recover,
							    [SIM_EPILOGUE_RESTORE] = restore,
							    [SIM_EPILOGUE_MOVE_WHILE_DOWN] = move_while_down,
							    [SIM_EPILOGUE_MOVE_WHILE_AWAY] = move_while_away,
							    [SIM_EPILOGUE_RESTORED_BESIDE] = epilogue_second_cluster,
							    [SIM_EPILOGUE_RECOVERED_BESIDE] = epilogue_second_cluster,
							    [SIM_EPILOGUE_CLONED_BESIDE] = epilogue_second_cluster};
	if (sim->plan.epilogue == SIM_EPILOGUE_NONE)
		return;
	struct world *world = calloc(1, sizeof *world);
	raft_assert(world != NULL);
	world->sim = sim;
	world->random = (struct sim_random){sim->plan.seed ^ STREAM};
	world->now_us = sim->now_us;
	bool has_majority = find_members(sim, &world->file) && copy_voters(world);
	if (world->n_processes >= 2 && (has_majority || sim->plan.epilogue <= SIM_EPILOGUE_RESTORE)) {
		epilogues[sim->plan.epilogue](world);
		sim->counts.epilogues++;
	}
	stop_all(world);
	for (unsigned k = 0; k < world->n_processes; k++)
		copy_fini(&world->processes[k].directory);
	free(world);
}
