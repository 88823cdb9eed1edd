/* One turn of a replica's loop, and when the next is due. */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"

static void process_disk(struct replicator *replica)
{
	replica->failed = storage_process(replica->storage, replica->now_us);
}

static void flush(struct replicator *replica)
{
	process_disk(replica);
	/* That call has consumed the signal of writes that ended meanwhile. So the next turn must come at once. */
	if (storage_durable_seq(replica->storage) != replica->steps.durable_seq && !replica->steps.is_durable_held)
		replica->work_left = true;
}

/* One turn. A part that meets a fatal error sets replica->failed, and no part follows it, in this turn or a later one. */
static void (*const turn[])(struct replicator *replica) = {
	process_disk,
	replica_check_durable,
	replica_receive,
	replica_send_receipts,
	replica_watch_disk, /* in every turn, because a busy leader's tick never comes */
	replica_tick,
	replica_tick_slowness,
	replica_tick_warnings,
	replica_tick_conflict,
	replica_tick_membership,
	replica_tick_level,
	replica_tick_space,
	replica_tick_reachability,
	replica_tick_installing,
	replica_tick_keys,
	replica_tick_taking,
	replica_tick_clock_poll,
	replica_forward_submitted,
	replica_notify_submitters,
	replica_tick_sending,
	replica_tick_divergence,
	flush, /* what the steps queued goes to the disk before the time-consuming part */
	replica_drop_proposals,
	replica_apply_unless_restoring,
	replica_track_backlog,
	replica_track_lag,
	replica_release_reads,
	replica_complete_submitted,
	replica_send_hashes,
	replica_notify_leader_change,
	replica_notify_leading,
};

int replica_process(struct replicator *replica, uint64_t now_us, uint64_t wall_ms)
{
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	replica->is_in_call = true;
	replica->work_left = false;
	replica->requests.n_applied_in_turn = 0;
#pragma GCC unroll 32 /* makes the calls direct */
	for (size_t k = 0; k < sizeof turn / sizeof *turn; k++)
		if (replica->failed == 0)
			turn[k](replica);
	replica->is_in_call = false;
	if (replica->failed == 0 && replica->is_removed)
		replica->failed = REPLICATOR_E_REMOVED;
	return replica->failed;
}

uint64_t replica_deadline_us(const struct replicator *replica)
{
	uint64_t deadline = min_u64(replica_tick_deadline_us(replica), storage_deadline_us(replica->storage));
	if (replica->work_left || replica->transport->ops->pending(replica->transport))
		return 0;
	deadline = min_u64(deadline, min_u64(replica->membership.hello_us, replica->connections.review_us));
	deadline = min_u64(deadline, min_u64(replica->level_check_us, replica_taking_deadline_us(replica)));
	deadline = min_u64(deadline, min_u64(replica->keys.due_us, replica_submitted_deadline_us(replica)));
	deadline = min_u64(deadline, replica_disk_deadline_us(replica));
	if (replica->poll.term != 0 && replica->poll.due_us > replica->now_us)
		deadline = min_u64(deadline, replica->poll.due_us);
	if (replica->requests.apply_retry_us > replica->now_us)
		deadline = min_u64(deadline, replica->requests.apply_retry_us);
	return deadline;
}
