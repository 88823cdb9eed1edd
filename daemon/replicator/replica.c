/* A replica from opening to closing, and one turn of its loop. */
#include "daemon/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"

#include <errno.h>
#include <stdlib.h>

#define CHECKPOINT_ENTRIES 1024u

/* A replica and its parts, in one piece of memory. */
struct replica_parts {
	struct replica replica; /* first, so that freeing the replica frees all parts */
	struct replica_clock clock;
	struct replica_connections connections;
	struct replica_divergence divergence;
	struct replica_door door;
	struct replica_installing installing;
	struct replica_keys keys;
	struct replica_membership membership;
	struct replica_peer peers[REPLICA_PEERS_MAX];
	struct replica_poll poll;
	struct replica_requests requests;
	struct replica_room room;
	struct replica_sending sending;
	struct replica_submitted submitted;
	struct replica_submitters submitters;
	struct replica_taking taking;
	struct replica_steps steps;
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
		.divergence = &parts->divergence,
		.door = &parts->door,
		.installing = &parts->installing,
		.keys = &parts->keys,
		.membership = &parts->membership,
		.peers = parts->peers,
		.poll = &parts->poll,
		.requests = &parts->requests,
		.room = &parts->room,
		.sending = &parts->sending,
		.submitted = &parts->submitted,
		.submitters = &parts->submitters,
		.taking = &parts->taking,
		.steps = &parts->steps,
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
	if (replica->options.checkpoint_entries == 0)
		replica->options.checkpoint_entries = CHECKPOINT_ENTRIES;
	replica->level = RAFT_LEVEL_MIN;
	replica->disk = disk;
	replica->machine = machine;
	replica->machine_arg = arg;
	replica->keys->due_us = UINT64_MAX;
	replica->requests->runs.element_size = sizeof(struct pending_run);
	replica->requests->reads.element_size = sizeof(struct pending_read);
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
	if (machine->restore_begin != NULL)
		storage_watch_received(replica->storage, replica_on_received_block, replica);
	const struct raft_config_member *self = replica_find_member(replica, options->raft.id);
	replica->steps->own_role = self != NULL ? (unsigned)self->role : 0;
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
	free(replica->installing->keys);
	(void)snapshot_reader_free(replica->installing->restoring.reader);
	storage_free(replica->storage);
	raft_free(replica->core);
	pending_free(&replica->requests->runs);
	pending_free(&replica->requests->reads);
	replica_submitted_fini(replica);
	free(replica->every_entry);
	free(replica->warnings);
	free(replica->entries);
	free(replica->sizes);
	free(replica);
	return NULL;
}

/* One turn -------------------------------------------------------------------------------------------- */

static void process_disk(struct replica *replica)
{
	replica->failed = storage_process(replica->storage, replica->now_us);
}

static void flush(struct replica *replica)
{
	process_disk(replica);
	/* That call has consumed the signal of writes that ended meanwhile. So the next turn must come at once. */
	if (storage_durable_seq(replica->storage) != replica->steps->durable_seq && !replica->steps->is_durable_held)
		replica->work_left = true;
}

/* One turn. A part that meets a fatal error sets replica->failed, and no part follows it, in this turn or a later one. */
static void (*const turn[])(struct replica *replica) = {
	process_disk,
	replica_note_durable,
	replica_receive,
	replica_watch_disk, /* in every turn, because a busy leader's tick never comes */
	replica_tick,
	replica_tend_warnings,
	replica_tend_membership,
	replica_tend_level,
	replica_tend_room,
	replica_tend_reach,
	replica_tend_installing,
	replica_tend_keys,
	replica_tend_taking,
	replica_tend_poll,
	replica_pass_on_submitted,
	replica_tell_submitters,
	replica_tend_sending,
	replica_tend_divergence,
	flush, /* what the steps queued goes to the disk before the time-consuming part */
	replica_drop_proposals,
	replica_apply_unless_restoring,
	replica_release_reads,
	replica_answer_submitted,
	replica_send_hashes,
	replica_tell_leader_news,
};

int replica_process(struct replica *replica, uint64_t now_us, uint64_t wall_ms)
{
	(void)replica_enter(replica, now_us, wall_ms);
	replica->work_left = false;
	replica->requests->n_applied_in_turn = 0;
#pragma GCC unroll 32 /* makes the calls direct */
	for (size_t k = 0; k < sizeof turn / sizeof *turn; k++)
		if (replica->failed == 0)
			turn[k](replica);
	if (replica->failed == 0 && replica->is_removed)
		replica->failed = REPLICATOR_E_REMOVED;
	return replica->failed;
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
	deadline = min_u64(deadline, min_u64(replica->keys->due_us, replica_submitted_deadline_us(replica)));
	if (replica->installing->receiving.index != 0)
		deadline = min_u64(deadline, replica->installing->receiving.again_us);
	if (replica->poll->term != 0 && replica->poll->due_us > replica->now_us)
		deadline = min_u64(deadline, replica->poll->due_us);
	if (replica->requests->apply_retry_us > replica->now_us)
		deadline = min_u64(deadline, replica->requests->apply_retry_us);
	return deadline;
}
