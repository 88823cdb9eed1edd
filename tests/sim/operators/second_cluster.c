/*
 * An epilogue in which a second cluster runs beside a healthy one. It is restored from a backup, recovered from a copy of a directory, or
 * cloned. The healthy cluster must keep serving and must lose no acknowledged write. Its bridge must never read an older value.
 */
#include "tests/sim/operators/epilogue_bridge.h"

#include <inttypes.h>

#define SECOND UINT64_C(1000000)
#define ROUNDS 8U
#define ROUND_US (2 * SECOND)
#define WAIT_LIMIT_US (20 * SECOND) /* enough for several elections, each after a restart of the leader */
#define OLDEST_NUMBER 0U	    /* The clone's bridge writes this, so that the first cluster's bridge would notice it. */

struct scene {
	struct world *world;
	unsigned n_first;	 /* The first processes of the world belong to the first cluster. */
	struct process *absent;	 /* a member of the first cluster that was stopped so that the second can use its host, or NULL */
	struct raft_config file; /* the second cluster's configuration file */
	struct world_bridge bridge;
};

static uint64_t draw(const struct scene *scene, uint64_t below)
{
	return sim_random_below(&scene->world->random, below);
}

static struct process *any_of_first(const struct scene *scene)
{
	return &scene->world->processes[draw(scene, scene->n_first)];
}

/* Adds a process of the second cluster. It starts with a copy of the original's directory, or an empty one if that is NULL. */
static struct process *add_second(struct scene *scene, uint64_t id, const struct process *original)
{
	struct process *process = world_add_process(scene->world, id);

	process->is_former = true;
	process->file = scene->file;
	if (original != NULL)
		copy_of(&process->directory, &original->directory);
	return process;
}

static uint64_t find_unused_id(const struct raft_config *file)
{
	for (uint64_t id = 1; id <= SIM_MEMBERS_MAX; id++)
		if (raft_config_find(file, id) == NULL)
			return id;
	return 0;
}

/* The backup is restored on a spare host, under a member's id or an id of its own, or on the host of a member that is stopped for it. */
static void restore_beside(struct scene *scene, const struct replicator_status *status)
{
	struct process *member = any_of_first(scene);
	uint64_t how = draw(scene, 3);
	uint64_t id = how == 0 && find_unused_id(&scene->file) != 0 ? find_unused_id(&scene->file) : member->id;

	/* Without a cluster ID, a bridge cannot tell which of two clusters replies at a member's address. */
	if (how == 1 && 2 * (scene->n_first - 1) > status->n_voters && status->identity != 0) {
		scene->absent = member;
		process_stop(member);
	} else {
		world_give_address(scene->world, &scene->file, id);
	}
	process_restore(add_second(scene, id, NULL));
}

static void recover_beside(struct scene *scene)
{
	struct process *member = any_of_first(scene);

	world_give_address(scene->world, &scene->file, member->id);
	process_stop(member);
	process_recover(add_second(scene, member->id, member));
	process_start(member);
}

/* All hosts are cloned, or all but one, whose address in the clones' file then leads to the first cluster. */
static void clone_beside(struct scene *scene)
{
	struct process *processes = scene->world->processes;
	unsigned n_clones = scene->n_first - (unsigned)draw(scene, 2);

	for (unsigned k = 0; k < n_clones; k++)
		world_give_address(scene->world, &scene->file, processes[k].id);
	for (unsigned k = 0; k < n_clones; k++) {
		process_stop(&processes[k]);
		(void)add_second(scene, processes[k].id, &processes[k]);
		process_start(&processes[k]);
	}
}

/* The bridge on a cloned host asks only the clones, and writes whatever they allow. */
static void write_to_clones(struct scene *scene)
{
	struct world *world = scene->world;
	struct raft_config clones = {0};
	struct world_bridge bridge;

	for (unsigned k = scene->n_first; k < world->n_processes; k++)
		clones.members[clones.n_members++] = *raft_config_find(&scene->file, world->processes[k].id);
	world_bridge_start(&bridge, world, &clones);
	for (uint64_t end_us = world->now_us + 5 * SECOND; world->now_us < end_us;)
		(void)world_bridge_write(&bridge, OLDEST_NUMBER);
	world_bridge_stop(&bridge);
}

static bool has_alarm(const struct scene *scene)
{
	for (const struct process *process = scene->world->processes; process < scene->world->processes + scene->n_first; process++)
		if (process->replica != NULL && process_status(process).other_founding != 0)
			return true;
	return false;
}

/* The alarm may need two probes of the second cluster, which are seconds apart. A member that restarts between them forgets the first. */
static void await_alarm(struct scene *scene)
{
	const uint64_t end_us = scene->world->now_us + WAIT_LIMIT_US;

	while (!has_alarm(scene)) {
		if (scene->world->now_us >= end_us)
			sim_fail(scene->world->sim, "epilogue: no member raises an alarm about a second cluster");
		world_bridge_run(&scene->bridge, ROUND_US);
	}
}

/* Restarts a member of the first cluster or its bridge, so that both have to find their leader again while the second cluster runs. */
static void restart_member_or_bridge(struct scene *scene)
{
	struct process *member = any_of_first(scene);

	if (draw(scene, 4) == 0)
		world_bridge_restart(&scene->bridge);
	if (member->replica == NULL || draw(scene, 2) == 0)
		return;
	process_stop(member);
	world_bridge_run(&scene->bridge, draw(scene, SECOND));
	process_start(member);
}

static void expect_acknowledged_writes(const struct scene *scene)
{
	for (const struct process *process = scene->world->processes; process < scene->world->processes + scene->n_first; process++)
		if (process->replica != NULL && process_status(process).role == RAFT_LEADER &&
		    process_number(process) < scene->bridge.newest)
			sim_fail(scene->world->sim, "epilogue: the healthy cluster has lost an acknowledged write");
}

static void expect_own_data(const struct scene *scene)
{
	for (const struct process *process = scene->world->processes; process < scene->world->processes + scene->n_first; process++)
		if (process->replica != NULL && process_status(process).last_index >= RAFT_RECOVERY_GAP)
			sim_fail(scene->world->sim,
				 "epilogue: member %" PRIu64 " has lost acknowledged writes to another cluster's snapshot", process->id);
}

void epilogue_second_cluster(struct world *world)
{
	struct scene scene = {.world = world, .n_first = world->n_processes, .file = world->file};
	bool is_clone = world->sim->plan.epilogue == SIM_EPILOGUE_CLONED_BESIDE;
	bool had_alarm = false;

	world_start_all(world);
	struct replicator_status status = process_status(world_await_leader(world, SECOND, "after a restart"));
	world_bridge_start(&scene.bridge, world, &world->file);
	world_bridge_expect_service(&scene.bridge, WAIT_LIMIT_US, "before a second cluster runs");
	if (is_clone)
		clone_beside(&scene);
	else if (world->sim->plan.epilogue == SIM_EPILOGUE_RESTORED_BESIDE)
		restore_beside(&scene, &status);
	else
		recover_beside(&scene);
	for (unsigned k = scene.n_first; k < world->n_processes; k++)
		process_start(&world->processes[k]);
	for (unsigned round = 0; round < ROUNDS; round++) {
		world_bridge_run(&scene.bridge, ROUND_US);
		had_alarm |= has_alarm(&scene);
		expect_own_data(&scene);
		world_bridge_expect_service(&scene.bridge, WAIT_LIMIT_US, "beside a second cluster");
		if (is_clone && round == ROUNDS / 2)
			write_to_clones(&scene);
		expect_acknowledged_writes(&scene);
		restart_member_or_bridge(&scene);
	}
	if (!is_clone && status.identity != 0 && process_status(&world->processes[scene.n_first]).identity != 0 && !had_alarm)
		await_alarm(&scene);
	for (unsigned k = scene.n_first; k < world->n_processes; k++)
		process_stop(&world->processes[k]);
	if (scene.absent != NULL)
		process_start(scene.absent);
	(void)world_await_leader(world, SECOND, "after a second cluster has stopped");
	world_bridge_expect_service(&scene.bridge, WAIT_LIMIT_US, "after a second cluster has stopped");
	world_bridge_stop(&scene.bridge);
}
