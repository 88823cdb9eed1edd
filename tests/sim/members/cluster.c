/*
 * Members of the simulated cluster: start, crash, turns, death in the middle of a turn. Who of them belongs to the cluster: membership.c.
 * What clients and operators ask of them: member_requests.c.
 */
#include "tests/sim/members/cluster_internal.h"
#include "tests/sim/members/keys.h"
#include "tests/sim/members/machine.h"
#include "tests/sim/members/member_limits.h"
#include "tests/sim/clients/watchers.h"

#include "common/base/assert.h"
#include "daemon/replicator/for_raftd.h"
#include "kv/store/pack.h"
#include "kv/store/snapshots/snapshot_stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define APPLY_PAUSE_US 3000u
#define WAIT_MAX_MS 3600000u
#define NEAR_US 5000u

unsigned sim_members(const struct sim *sim)
{
	uint64_t n = sim->plan.members + sim->plan.spares;
	return n < SIM_MEMBERS_MAX ? (unsigned)n : SIM_MEMBERS_MAX;
}

static void add_founder(const struct sim *sim, struct raft_config *founders, unsigned member)
{
	struct raft_config_member *founder = &founders->members[founders->n_members++];
	*founder = (struct raft_config_member){.id = member + 1, .role = RAFT_MEMBER_JOINING};
	sim_endpoint_name(sim, member, founder->peer_endpoint);
}

struct raft_options sim_raft_options(const struct sim *sim, unsigned member)
{
	return (struct raft_options){.id = member + 1,
				     .heartbeat_us = sim->plan.heartbeat_us,
				     .election_timeout_min_us = sim->plan.election_min_us,
				     .election_timeout_max_us =
					     sim->plan.election_min_us + sim->plan.election_spread_us,
				     .backoff_max_us = sim_backoff_max_us(sim),
				     .stall_us = sim_blocked_us(sim) / 2,
				     .near_us = NEAR_US,
				     .batch_bytes_max = (uint32_t)sim->plan.batch_bytes,
				     .window_bytes_max = (uint32_t)sim->plan.window_bytes,
				     .bulk_bytes = SIM_SMALL_BYTES,
				     .uncommitted_bytes_max = sim->plan.uncommitted_bytes};
}

struct storage_options sim_storage_options(const struct sim *sim, unsigned member)
{
	return (struct storage_options){.cluster_id = SIM_CLUSTER,
					.member_id = member + 1,
					.incarnation = 1, /* drawn at each start */
					.segment_size = (uint32_t)sim->plan.segment_pages * 4096,
					.cache_bytes_max = sim->plan.cache_bytes};
}

struct replica_options sim_member_options(const struct sim *sim, unsigned member)
{
	struct replica_options options = {0};
	/* Most operators keep the file up to date: later it names the spares, too. Others add the member itself, no more. */
	bool all = sim->founded && sim->plan.old_files == 0;
	for (unsigned k = 0; k < sim_members(sim); k++)
		if (all || k < sim->plan.members || (k == member && sim->founded))
			add_founder(sim, &options.file_config, k);
	sim_earlier_endpoint_name(sim, member, options.also_peer);
	options.snapshot_log_bytes = sim->plan.snapshot_log_bytes;
	options.snapshot_log_percent = 100;
	options.apply_entries_max = (uint32_t)sim->plan.apply_entries;
	options.checkpoint_entries = sim->plan.checkpoint_entries;
	options.heal = sim->plan.heal != 0;
	options.level_max = sim_level_of_program(sim, member);
	if (options.level_max == RAFT_LEVEL_MAX)
		options.level_max = 0; /* as raftd leaves it */
	options.level_limit = sim_level_held(sim, member);
	options.raft = sim_raft_options(sim, member);
	options.storage = sim_storage_options(sim, member);
	return options;
}

/* Turns ----------------------------------------------------------------------------------------------- */

/* At this time of its own clock at the latest. An earlier wake-up stays, also one that is due now and has not happened yet. */
static void wake_at(struct sim *sim, unsigned number, uint64_t deadline)
{
	struct sim_member *member = &sim->members[number];
	if (deadline == UINT64_MAX || (member->wake_us != 0 && member->wake_us <= deadline))
		return;
	member->wake_us = deadline;
	sim_schedule(sim, sim_clock_until(sim, number, deadline),
		     (struct sim_event){.type = SIM_WAKE, .member = number, .life = member->life, .number = deadline});
}

static void schedule_wake(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	uint64_t now_us = sim_clock_us(sim, number);
	uint64_t deadline = replica_deadline_us(member->replica);
	/* One that applies a few entries at a time does other things in between. */
	uint64_t soonest_us = now_us + (sim->plan.apply_entries > 0 ? APPLY_PAUSE_US : 0);
	if (deadline < soonest_us)
		deadline = soonest_us;
	wake_at(sim, number, deadline);
}

/* Clocks drift, so twice as long as their turns are apart. */
uint64_t sim_members_apply_us(const struct sim *sim)
{
	uint64_t most = 0, at_once = sim->plan.apply_entries;
	for (unsigned k = 0; k < sim_members(sim) && at_once > 0; k++) {
		struct replicator_status status;
		if (!sim->members[k].up || !sim_member_belongs(sim, k))
			continue;
		replicator_get_status(sim->members[k].replica, &status, sizeof status);
		if (status.commit > status.applied && status.commit - status.applied > most)
			most = status.commit - status.applied;
	}
	return at_once > 0 ? 2 * APPLY_PAUSE_US * ((most + at_once - 1) / at_once) : 0;
}

uint64_t sim_members_behind(const struct sim *sim)
{
	struct replicator_status status;
	uint64_t last = 0, behind = 0;
	for (unsigned pass = 0; pass < 2; pass++)
		for (unsigned k = 0; k < sim_members(sim); k++) {
			if (!sim->members[k].up || !sim_member_belongs(sim, k))
				continue;
			replicator_get_status(sim->members[k].replica, &status, sizeof status);
			if (pass == 0 && status.last_index > last)
				last = status.last_index;
			else if (pass == 1)
				behind += last - status.applied + (last - status.last_index);
		}
	return behind;
}

/* Each of its turns costs a slow member time; what happens meanwhile waits for the next. */
static bool is_busy(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	uint64_t mark = ~member->busy_until_us; /* no deadline is that late */
	if (sim->now_us >= member->busy_until_us) {
		if (sim->now_us < member->slow_until_us)
			member->busy_until_us = sim->now_us + member->slow_us;
		return false;
	}
	if (member->wake_us != mark)
		sim_schedule(
			sim, member->busy_until_us - sim->now_us,
			(struct sim_event){.type = SIM_WAKE, .member = number, .life = member->life, .number = mark});
	member->wake_us = mark;
	return true;
}

bool sim_member_listens(const struct sim *sim, unsigned number)
{
	const struct sim_member *member = &sim->members[number];
	return member->up && !member->paused && sim->now_us >= member->busy_until_us;
}

bool sim_member_operation(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	if (member->dying)
		return false;
	if (!member->doom.armed)
		return true;
	if (member->doom.operations_left > 0) {
		member->doom.operations_left--;
		return true;
	}
	member->dying = true;
	return false;
}

/* Down time is drawn by whoever armed the death. */
static void die(struct sim *sim, unsigned number)
{
	struct sim_doom doom = sim->members[number].doom;
	sim_member_crash(sim, number, doom.how);
	sim_fault_restart(sim, number, doom.down_us);
}

/* The replica refuses to go on: only a failing disk is a reason. As its service manager would, we start it again. */
static void stop(struct sim *sim, unsigned number, int why)
{
	struct sim_member *member = &sim->members[number];
	sim_note(sim, "%u stops: %d", number + 1, why);
	bool excused = why == REPLICATOR_E_DAMAGED ? sim_platter_damaged(member->disk_files)
		       : why == REPLICATOR_E_LEVEL ? sim_level_refused(sim, number)
		       : why == -ENOSPC		   ? sim_platter_lacked_reserve(member->disk_files)
						   : why < 0 && sim_platter_excused(member->disk_files);
	if (!excused)
		sim_fail(sim, "member %u stops with %d, and its disk did nothing wrong", number + 1, why);
	sim->counts.stops++;
	sim_member_crash(sim, number, SIM_KILL);
	sim_fault_restart(sim, number, 100000 + sim_random_below(&sim->random_member, 1000000));
}

/* It was removed, knows it and stops. Some operators start it again all the same; all do who have made it a member since, before it
 * could hear of that. */
static void leave(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	bool again = ((sim->committed.members >> number) & 1) != 0;
	sim_note(sim, "%u was removed and stops", number + 1);
	if (again && !sim_check_left_out(sim, number))
		sim_fail(sim, "member %u says that it was removed, and it was not", number + 1);
	member->removed = true;
	sim->counts.departures++;
	sim_member_crash(sim, number, SIM_KILL);
	if (again)
		sim_fault_restart(sim, number, 100000 + sim_random_below(&sim->random_member, 1000000));
	else if (!sim->calm && sim_random_below(&sim->random_member, 2) == 0)
		sim_fault_restart(sim, number, 100000 + sim_random_below(&sim->random_member, 20000000));
}

/* How long a wrong hash may be on its way, or in somebody's memory, after the member that had it is gone: a leader that sleeps, up to
 * a minute, finds it in its socket when it wakes, or remembers it, and judges before it looks whether it still leads. */
#define WRONG_HASH_US 90000000u

/* Its state differs from the others', or nobody can say whose is right. As its directory is good, it starts again. */
static void diverge(struct sim *sim, unsigned number)
{
	bool somebody = sim->now_us < sim->wrong_until_us;
	for (unsigned k = 0; k < sim_members(sim); k++)
		somebody |= sim->members[k].wrong_state;
	sim_note(sim, "%u stops: its state differs from the others'", number + 1);
	if (!somebody)
		sim_fail(sim, "member %u says that its state differs, and all are equal", number + 1);
	sim->counts.divergences++;
	sim->diverged_us = sim->now_us;
	sim_member_crash(sim, number, SIM_KILL);
	sim_fault_restart(sim, number, 100000 + sim_random_below(&sim->random_member, 1000000));
}

/* A leader that has refused a write for want of room must call itself full, even if smaller writes still fit. Only then does it hand over. */
static void check_room(struct sim *sim, unsigned number)
{
	const struct replicator *replica = sim->members[number].replica;
	struct storage_stats stats;
	storage_get_stats(sim->members[number].replica->storage, &stats);
	if (stats.full && (replicator_failed_checks(replica) & REPLICATOR_CHECK_ROOM) == 0)
		sim_fail(sim, "member %u has refused a write for want of room, and does not call itself full", number + 1);
}

/* What a turn decided was decided even if the member does not outlive it: some of its frames have left. */
static void end_turn(struct sim *sim, unsigned number, int r)
{
	sim_check_turn(sim, number);
	sim_leases_turn(sim, number);
	if (sim->members[number].follows_anew || sim->members[number].unconnected_us != 0)
		sim_places_turn(sim, number);
	sim_membership_update(sim, number);
	sim_keys_turn(sim, number);
	if (sim->members[number].refused_for_room && r == 0 && !sim->members[number].dying)
		check_room(sim, number);
	sim->members[number].refused_for_room = false;
	if (sim->members[number].dying) {
		sim->counts.deaths_within++;
		die(sim, number);
		return;
	}
	if (r != 0)
		sim_check_stopped(sim, number, r);
	if (r == REPLICATOR_E_REMOVED) {
		leave(sim, number);
		return;
	}
	if (r == REPLICATOR_E_DIVERGED) {
		diverge(sim, number);
		return;
	}
	if (r != 0) {
		stop(sim, number, r);
		return;
	}
	schedule_wake(sim, number);
}

/* When the leader has to propose that keys are removed, by the cluster's clock; EXPIRY_NEVER: it need not. */
static uint64_t expiry_due(const struct sim_member *member)
{
	struct replicator_status status;
	if (kv_store_next_deadline(member->store) == UINT64_MAX && kv_store_lease_due(member->store) == UINT64_MAX)
		return EXPIRY_NEVER;
	replicator_get_status(member->replica, &status, sizeof status);
	return expiry_due_ms(&member->expiry, &status, member->store);
}

static int propose_removal(struct sim *sim, unsigned number, uint64_t time_ms)
{
	struct sim_member *member = &sim->members[number];
	uint8_t bytes[EXPIRY_COMMAND_SIZE];
	const struct replicator_command command = {bytes, sizeof bytes};
	expiry_encode((struct kv_time_step){.step_ms = 0}, member->replica->level, false, bytes);
	int r = sim_member_propose(sim, number, &command, 1, sim_ticket_expiry());
	expiry_proposed(&member->expiry, r, time_ms);
	if (r == 0)
		sim_check_write_taken(sim, number);
	return r;
}

/* As in raftd. Returns true if the member has had another turn. */
static bool record_lag(struct sim *sim, unsigned number, const struct replicator_status *status)
{
	struct sim_member *member = &sim->members[number];
	uint8_t bytes[EXPIRY_COMMAND_SIZE];
	if (!expiry_encode_lag(&member->expiry, status, member->store, bytes))
		return false;
	int r = replicator_propose(member->replica, &(struct replicator_command){bytes, sizeof bytes}, 1, sim_ticket_expiry());
	sim_note(sim, "%u records the lag of the time: %s", number + 1, replicator_result_name(r));
	expiry_lag_proposed(&member->expiry, r, status);
	if (r == 0)
		sim_check_write_taken(sim, number);
	sim_member_go_on(sim, number, r);
	return true;
}

/* As in raftd. True: the member has had another turn. */
static bool step_time(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	struct replicator_status status;
	struct raft_status core;
	raft_get_own_status(member->replica->core, &core);
	if (core.role != RAFT_LEADER)
		return false;
	replicator_get_status(member->replica, &status, sizeof status);
	int64_t step_ms = expiry_step_ms(&member->expiry, &status, member->store);
	if (step_ms == 0)
		return record_lag(sim, number, &status);
	sim_check_step_measured(sim, number, step_ms);
	int r = propose_removal(sim, number, replicator_time_ms(member->replica));
	if (r != 0 || member->dying)
		sim_member_go_on(sim, number, r);
	else
		(void)sim_member_step_time(sim, number, step_ms, true); /* a refusal is tried again */
	return true;
}

/* As in raftd's loop: what is due is proposed after a turn, and calls for the next one. */
static void propose_expiry(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	uint64_t due_ms = expiry_due(member);
	if (due_ms == EXPIRY_NEVER)
		return;
	uint64_t now_us = sim_clock_us(sim, number);
	uint64_t time_ms = replicator_time_ms(member->replica);
	if (due_ms > time_ms) {
		uint64_t wait_ms = due_ms - time_ms < WAIT_MAX_MS ? due_ms - time_ms : WAIT_MAX_MS;
		wake_at(sim, number, now_us + wait_ms * 1000);
		return;
	}
	sim_member_go_on(sim, number, propose_removal(sim, number, time_ms));
}

/* Returns true if the member has had another turn. */
static bool propose_evictions(struct sim *sim, unsigned number)
{
	uint64_t wait_us;
	if (sim_limits_tick(sim, number, &wait_us))
		return true;
	if (wait_us != UINT64_MAX)
		wake_at(sim, number, sim_clock_us(sim, number) + wait_us + 1);
	return false;
}

/* A turn takes time by the work that it did. In some turns the store is packed, as in raftd. */
static void charge_turn(struct sim *sim, struct sim_member *member)
{
	uint64_t effort = kv_store_effort(member->store) - member->effort + member->machine->read_work;
	member->machine->read_work = 0;
	if (sim->plan.effort_us == 0 || sim->calm || effort == 0)
		return;
	if (member->busy_until_us < sim->now_us + effort * sim->plan.effort_us)
		member->busy_until_us = sim->now_us + effort * sim->plan.effort_us;
	for (struct kv_pack pack = {.tree = 0}; effort % 8 == 0 && kv_store_pack(member->store, &pack);)
		;
}

/* False: not now. */
static bool take_turn(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	if (!member->up || member->paused || is_busy(sim, number))
		return false;
	uint64_t now_us = sim_clock_us(sim, number);
	uint64_t read_us = member->stopped_us != 0 ? member->stopped_us : now_us;
	unsigned life = member->life;
	member->effort = kv_store_effort(member->store);
	if (member->stopped_us == 0)
		replica_read_now(member->replica);
	int r = replica_process(member->replica, read_us, sim_clock_seen_wall_ms(sim, number));
	raft_settle_promise(member->replica->core, now_us);
	charge_turn(sim, member);
	member->goes_on = r == 0;
	end_turn(sim, number, r);
	member->goes_on = false;
	if (r == 0 && member->up && member->life == life)
		sim_watchers_turn(sim, number);
	member->stopped_us = 0; /* what follows reads the clock again */
	if (r == 0 && member->up && member->life == life && !propose_evictions(sim, number) && !step_time(sim, number))
		propose_expiry(sim, number);
	return true;
}

void sim_member_go_on(struct sim *sim, unsigned number, int r)
{
	if (sim->members[number].dying || r < 0)
		end_turn(sim, number, r);
	else if (!take_turn(sim, number))
		end_turn(sim, number, 0);
}

void sim_member_turn(struct sim *sim, unsigned number)
{
	(void)take_turn(sim, number); /* else the wake-up that is due comes back to it */
}

/* Starting and dying ---------------------------------------------------------------------------------- */

static void release(struct sim_member *member)
{
	member->replica = replica_free(member->replica);
	sim_limits_free(member);
	kv_pins_fini(&member->pins);
	changes_end_waits(&member->waits, NULL, NULL);
	member->store = kv_store_free(member->store);
	member->transport = NULL;
	if (member->machine != NULL)
		kv_store_load_free(((struct machine *)member->machine)->loader);
	free(member->machine);
	member->machine = NULL;
	member->up = false;
	member->paused = false;
	member->stopped_us = 0;
	member->n_held_reads = 0;
	member->dying = false;
	member->follows_anew = false;
	member->unconnected_us = 0;
	member->configured_us = 0;
	member->wrong_state = false;
	member->spoilt = false;
	member->doom.armed = false;
	member->expiry = (struct expiry){0};
	member->stall = (struct stall){0};
	free(member->overdue);
	member->overdue = NULL;
	member->admission = (struct admission){0};
}

static void excuse_start(struct sim *sim, unsigned number, int why, const char *message)
{
	const struct disk *files = sim->members[number].disk_files;
	if (why == REPLICATOR_E_DAMAGED ? !sim_platter_damaged(files) : !sim_platter_excused(files))
		sim_fail(sim, "member %u does not start: %d %s", number + 1, why, message);
}

static void refuse_start(struct sim *sim, unsigned number, int why, const char *message)
{
	struct sim_member *member = &sim->members[number];
	sim_note(sim, "%u does not start: %d %s", number + 1, why, message);
	bool waits = sim_promises_refused(sim, number, why);
	if (!waits && (why != REPLICATOR_E_LEVEL || !sim_level_refused(sim, number)))
		excuse_start(sim, number, why, message);
	sim_platter_crash(member->disk_files, SIM_KILL);
	release(member);
	/* If no page is readable, the member assumes a disconnected disk and keeps refusing to start, so it counts as lost. */
	bool has_dead_disk = why == -EIO && sim->calm && sim_platter_reads_no_page(member->disk_files);
	if (why == REPLICATOR_E_DAMAGED || has_dead_disk) {
		member->lost = true;
		sim->counts.lost_members++;
		return;
	}
	sim->counts.refused_starts++;
	if (waits)
		sim_fault_restart(sim, number, member->promises_over_us - sim->now_us);
	else
		sim_fault_restart(sim, number, 100000 + sim_random_below(&sim->random_member, 1000000));
}

static uint64_t read_clock_us(void *arg, clockid_t clock)
{
	const struct machine *machine = arg;
	return sim_clock_read_us(machine->sim, machine->member, clock);
}

static uint64_t recorded_lag_ms(void *arg, uint64_t time_ms)
{
	const struct machine *machine = arg;
	return kv_store_lag_ms(machine->sim->members[machine->member].store, time_ms);
}

static int open_replica(struct sim *sim, unsigned number, char *message)
{
	struct sim_member *member = &sim->members[number];
	struct replica_options options = sim_member_options(sim, number);
	options.read_clock_us = read_clock_us;
	options.raft.seed = sim_random_u64(&sim->random_member);
	options.storage.incarnation = sim_random_u64(&sim->random_member) | 1;
	sim_promises_choose(sim, number, &options.raft);
	member->snapshot_log_bytes = options.snapshot_log_bytes;
	member->pins = (struct kv_pins){.turns = 0};
	member->store = kv_store_new();
	member->transport = sim_transport_new(sim, number);
	member->machine = sim_machine_new(sim, number);
	raft_assert(member->store != NULL);
	struct disk *disk = sim_platter_open(member->disk_files);
	if (sim_member_is_whole(sim, number) || sim_member_is_warned(sim, number))
		sim_platter_tidy_up(disk);
	return replica_open(&options, disk, member->transport, &sim_machine_table, member->machine, &member->replica,
			    message);
}

void sim_member_start(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	char message[REPLICATOR_MESSAGE_MAX];
	raft_assert(!member->up && !member->lost);
	sim_promises_await(sim, number);
	member->absent = false;
	member->life++;
	member->time = (struct sim_time){0};
	member->wake_us = 0;
	member->busy_until_us = 0;
	if (member->doom.in_recovery)
		member->doom.armed = true;
	member->doom.in_recovery = false;
	int r = open_replica(sim, number, message);
	if (member->dying) {
		sim->counts.deaths_in_recovery++;
		die(sim, number);
		return;
	}
	if (r != 0) {
		refuse_start(sim, number, r, message);
		return;
	}
	replica_set_lag_source(member->replica, recorded_lag_ms);
	struct replicator_status status;
	if (sim_platter_set_aside(member->disk_files)) {
		sim->counts.set_aside++;
		sim_durable_restart(sim, number);
	}
	replicator_get_status(member->replica, &status, sizeof status);
	member->incarnation = status.incarnation;
	member->up = true;
	sim->members[number].refused_for_room = false;
	sim_keys_started(sim, number);
	member->went_on_us = sim->now_us;
	member->view = (struct sim_view){0}; /* what its last life knew may never have reached the disk */
	sim_membership_update(sim, number);
	member->started_us = sim_clock_us(sim, number);
	sim_check_started(sim, number);
	sim_level_started(sim, number); /* by now the checks know which snapshot it has begun with */
	sim_promises_started(sim, number);
	sim_progress_started(sim, number);
	sim_reads_started(sim, number);
	sim_leases_started(sim, number);
	sim_note(sim, "%u starts", number + 1);
	sim_network_member_starts(sim, number);
	sim_member_turn(sim, number);
}

void sim_member_crash(struct sim *sim, unsigned number, enum sim_crash how)
{
	struct sim_member *member = &sim->members[number];
	sim_note(sim, "%u %s", number + 1, how == SIM_KILL ? "is killed" : "loses power");
	if (member->up)
		sim_check_proved(sim, number);
	sim_platter_crash(member->disk_files, how);
	if (member->wrong_state)
		sim->wrong_until_us = sim->now_us + WRONG_HASH_US;
	release(member);
	member->older_level = 0; /* it was for this life */
	sim_snapshots_release(sim, number);
	sim_clock_wake(sim, number);
	if (how == SIM_POWER_CUT)
		sim_clock_reset(sim, number);
	sim->counts.crashes++;
	if (how == SIM_KILL)
		sim->counts.kills++;
	else
		sim->counts.power_cuts++;
	sim_network_member_ends(sim, number);
}

void sim_members_new(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		sim->members[k].id = k + 1;
		sim->members[k].absent = true;
		sim->members[k].level = sim_level_at_first(&sim->plan, k);
		sim->members[k].disk_files = sim_platter_new(sim, k);
	}
	sim_clock_set_wall(sim, 0, (int64_t)sim->plan.founder_ahead_ms);
	for (unsigned k = 0; k < sim->plan.members; k++)
		sim_member_start(sim, k);
}

void sim_members_free(struct sim *sim)
{
	for (unsigned k = 0; k < sim_members(sim); k++) {
		release(&sim->members[k]);
		sim_platter_free(sim->members[k].disk_files);
	}
}

/* Stopped and going on -------------------------------------------------------------------------------- */

/* By SIGSTOP, or because its machine sleeps. within_turn: it had read its clock, and takes the turn up from there. */
void sim_member_pause(struct sim *sim, unsigned number, bool within_turn)
{
	struct sim_member *member = &sim->members[number];
	raft_assert(member->up && !member->paused);
	sim_note(sim, "%u pauses%s", number + 1, within_turn ? " within a turn" : "");
	member->paused = true;
	if (within_turn)
		replica_read_now(member->replica);
	member->stopped_us = within_turn ? sim_clock_us(sim, number) : 0;
	member->stopped_wall_ms = sim_clock_wall_ms(sim, number);
	sim_duties_paused(sim, number);
}

/* What clients asked meanwhile is taken first, as the daemon's loop does, unless it was in the middle of a turn. */
void sim_member_resume(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	uint64_t reads[SIM_HELD_READS];
	unsigned n = member->n_held_reads, life = member->life;
	raft_assert(member->up && member->paused);
	memcpy(reads, member->held_reads, sizeof reads);
	member->n_held_reads = 0;
	member->paused = false;
	member->went_on_us = sim->now_us;
	sim_note(sim, "%u resumes", number + 1);
	sim_duties_resumed(sim, number);
	if (member->stopped_us != 0)
		sim_member_turn(sim, number);
	member->stopped_us = 0;
	for (unsigned k = 0; k < n && member->up && member->life == life; k++)
		sim_member_read(sim, number, reads[k]);
	if (member->up && member->life == life)
		sim_member_turn(sim, number);
}
