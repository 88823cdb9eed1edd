/*
 * A replica from opening to closing, and one turn of its loop. See replica.h.
 */
#include "daemon/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"

#include <errno.h>
#include <stdlib.h>

/* A replica and its parts, in one piece of memory. */
struct replica_parts {
	struct replica replica; /* first, so that freeing the replica frees all parts */
	struct replica_clock clock;
	struct replica_connections connections;
	struct replica_damage damage;
	struct replica_divergence divergence;
	struct replica_door door;
	struct replica_installing installing;
	struct replica_keys keys;
	struct replica_levels levels;
	struct replica_membership membership;
	struct replica_peer peers[REPLICA_PEERS_MAX];
	struct replica_poll poll;
	struct replica_reach reach;
	struct replica_requests requests;
	struct replica_room room;
	struct replica_sending sending;
	struct replica_submitted submitted;
	struct replica_submitters submitters;
	struct replica_taking taking;
	struct replica_trace trace;
	struct replica_writes writes;
};

struct storage *replica_storage(struct replica *replica)
{
	return replica->storage;
}

struct raft *replica_core(struct replica *replica)
{
	return replica->core;
}

/* Opening and closing ---------------------------------------------------------------------------------- */

static struct replica *allocate(void)
{
	struct replica_parts *parts = calloc(1, sizeof *parts);
	if (parts == NULL)
		return NULL;
	parts->replica = (struct replica){
		.clock = &parts->clock,
		.connections = &parts->connections,
		.damage = &parts->damage,
		.divergence = &parts->divergence,
		.door = &parts->door,
		.installing = &parts->installing,
		.keys = &parts->keys,
		.levels = &parts->levels,
		.membership = &parts->membership,
		.peers = parts->peers,
		.poll = &parts->poll,
		.reach = &parts->reach,
		.requests = &parts->requests,
		.room = &parts->room,
		.sending = &parts->sending,
		.submitted = &parts->submitted,
		.submitters = &parts->submitters,
		.taking = &parts->taking,
		.trace = &parts->trace,
		.writes = &parts->writes,
	};
	return &parts->replica;
}

int replica_open(const struct replica_options *options, struct disk *disk, struct transport *transport,
		 const struct replicator_machine *machine, void *arg, uint64_t now_us, struct replica **ret_replica,
		 char *message)
{
	struct replica *replica = allocate();

	message[0] = '\0';
	if (replica == NULL)
		return -ENOMEM;
	replica->now_us = now_us;
	replica->options = *options;
	if (replica->options.level_max == 0)
		replica->options.level_max = RAFT_LEVEL_MAX;
	replica->level = RAFT_LEVEL_MIN;
	replica->disk = disk;
	replica->machine = machine;
	replica->machine_arg = arg;
	replica_requests_start(replica);
	replica_submitted_start(replica);
	replica->entries = malloc(WIRE_ENTRIES_MAX * sizeof *replica->entries);
	replica->sizes = malloc(WIRE_ENTRIES_MAX * sizeof *replica->sizes);
	replica->warnings = replica_warnings_new();
	bool has_memory = replica->entries != NULL && replica->sizes != NULL && replica->warnings != NULL;
	int r = has_memory ? replica_start(replica, message) : -ENOMEM;
	if (r != 0) {
		if (replica->storage == NULL)
			disk->ops->close(disk);
		transport->ops->close(transport);
		replica_free(replica);
		return r;
	}
	replica->transport = transport;
	replica_ahead_init(replica);
	const struct raft_config_member *self = replica_find_member(replica, options->raft.id);
	replica->trace->own_role = self != NULL ? (unsigned)self->role : 0;
	replica_membership_start(replica);
	*ret_replica = replica;
	return 0;
}

struct replica *replica_free(struct replica *replica)
{
	if (replica == NULL)
		return NULL;
	if (replica->transport != NULL)
		replica->transport->ops->close(replica->transport);
	replica_keys_fini(replica);
	replica_taking_fini(replica);
	replica_installing_fini(replica);
	storage_free(replica->storage);
	raft_free(replica->core);
	replica_requests_fini(replica);
	replica_submitted_fini(replica);
	free(replica->every_entry);
	free(replica->warnings);
	free(replica->entries);
	free(replica->sizes);
	free(replica);
	return NULL;
}

/* One turn -------------------------------------------------------------------------------------------- */

/* Everything that a member does besides following the log. */
static int replica_tend(struct replica *replica)
{
	replica_tend_warnings(replica);
	int r = replica_tend_membership(replica);
	if (r == 0)
		r = replica_tend_level(replica);
	if (r == 0)
		r = replica_tend_room(replica, replica_log_waits_in_vain(replica));
	if (r == 0)
		r = replica_tend_reach(replica);
	if (r == 0)
		r = replica_tend_installing(replica);
	if (r == 0)
		r = replica_tend_keys(replica);
	if (r == 0)
		r = replica_tend_taking(replica);
	replica_tend_poll(replica);
	if (r == 0 && replica_has_submitted(replica))
		r = replica_pass_on_submitted(replica);
	if (r == 0 && replica->submitters->some_wait)
		r = replica_tell_submitters(replica);
	replica_tend_sending(replica);
	replica_tend_divergence(replica);
	return r;
}

int replica_process(struct replica *replica, uint64_t now_us, uint64_t wall_ms)
{
	int r = replica->failed;
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	replica->work_left = false;
	replica->requests->n_applied_in_turn = 0;
	if (r == 0)
		r = storage_process(replica->storage, now_us);
	if (r == 0)
		r = replica_note_durable(replica);
	if (r == 0)
		r = replica_receive(replica);
	if (r == 0) /* in every turn, because a busy leader's tick never comes */
		r = replica_watch_disk(replica);
	if (r == 0)
		r = replica_tick(replica);
	if (r == 0)
		r = replica_tend(replica);
	if (r == 0) {
		/* What the steps queued goes to the disk before the time-consuming part. */
		r = storage_process(replica->storage, now_us);
		/* That call has consumed the signal of writes that ended meanwhile. So the next turn must come at once. */
		replica->work_left |= replica_has_durable_news(replica);
	}
	if (r == 0)
		replica_drop_proposals(replica);
	if (r == 0 && replica_make_way_for_entries(replica))
		r = replica_apply(replica);
	if (r == 0)
		replica_release_reads(replica);
	if (r == 0 && replica_has_submitted(replica))
		replica_answer_submitted(replica);
	if (r == 0 && replica->every_entry != NULL)
		replica_send_hashes(replica);
	if (r == 0 && replica->machine->leader_changed != NULL)
		replica_tell_leader_news(replica);
	if (r == 0)
		r = replica->failed; /* a function without a result may have set it */
	if (r == 0 && replica->is_removed)
		r = REPLICATOR_E_REMOVED;
	replica->failed = r;
	return r;
}

void replica_settle(struct replica *replica, uint64_t now_us)
{
	raft_settle_promise(replica->core, now_us);
}

uint64_t replica_deadline_us(const struct replica *replica)
{
	uint64_t deadline = min_u64(replica_tick_deadline_us(replica), storage_deadline_us(replica->storage));
	if (replica->work_left || replica->transport->ops->pending(replica->transport))
		return 0;
	deadline = min_u64(deadline, min_u64(replica->membership->hello_us, replica->connections->review_us));
	deadline = min_u64(deadline, min_u64(replica->level_look_us, replica_taking_deadline_us(replica)));
	deadline = min_u64(deadline, replica_receiving_deadline_us(replica));
	deadline = min_u64(deadline, replica_poll_deadline_us(replica));
	if (replica_has_submitted(replica))
		deadline = min_u64(deadline, replica_submitted_deadline_us(replica));
	deadline = min_u64(deadline, replica_keys_deadline_us(replica));
	if (replica->requests->apply_retry_us > replica->now_us)
		deadline = min_u64(deadline, replica->requests->apply_retry_us);
	return deadline;
}
