/*
 * Reacts to what the caller observes outside Raft's messages: a connection that closed or opened, and a write that is overdue.
 *
 * The paper has no such events. They only save time, and a wrong hint never affects safety.
 */
#include "daemon/raft/internal.h"

/* The kernel closes the connections of a process that has died, so this hint is usually right and comes long before a timeout. */
void raft_on_peer_down(struct raft *core, uint64_t id)
{
	struct raft_peer *peer = raft_find_peer(core, id);

	raft_assert(id != core->options.id);
	if (!peer)
		return;
	peer->closed_us = core->now_us;
	if (id == (core->leader != RAFT_NO_MEMBER ? core->leader : core->hard.vote)) {
		raft_failover_leader_closed(core, id);
	} else if (core->role == RAFT_LEADER && raft_peer_replicates(peer)) {
		raft_stall_record_close(core, peer);
		raft_progress_disconnected(&peer->progress);
		if (core->transfer.target == id)
			raft_transfer_target_closed(core);
	}
}

void raft_on_peer_up(struct raft *core, uint64_t id)
{
	struct raft_peer *peer = raft_find_peer(core, id);

	if (!peer)
		return;
	peer->closed_us = 0;
	peer->loss_check_us = 0;
	raft_failover_peer_up(core, peer);
}

/* When all disks are slow, a successor would be no faster, and the leadership would only rotate. */
static bool waits_for_disk(const struct raft *core, uint64_t age_us)
{
	if (age_us >= core->options.backoff_max_us || (core->role != RAFT_LEADER && core->role != RAFT_CANDIDATE))
		return false;
	for (unsigned i = 0; core->role == RAFT_LEADER && i < core->n_peers; i++)
		if (core->peers[i].voter && raft_keeps_up(core, &core->peers[i]))
			return false;
	return true;
}

/* The heartbeats of a leader that cannot write would keep the others from electing one that can. It therefore asks the best follower to
 * campaign, and steps down. */
void raft_on_disk_stalled(struct raft *core, uint64_t age_us)
{
	if (waits_for_disk(core, age_us))
		return;
	core->disk_stalled = core->writes.durable_seq < core->writes.seq; /* the next completed write clears it */
	if (core->role == RAFT_LEADER)
		raft_hand_over_at_once(core);
	if (core->role != RAFT_FOLLOWER && core->role != RAFT_LEARNER)
		raft_become_follower(core, core->hard.term);
	raft_assert(core->role == RAFT_FOLLOWER || core->role == RAFT_LEARNER);
}
