/* These read-only functions report a member's Raft state: its role, term, log indexes, membership and followers' progress. */
#include "daemon/raft/internal.h"

static void get_progress(const struct raft *core, const struct raft_peer *peer, struct raft_progress *progress)
{
	*progress = (struct raft_progress){.id = peer->id,
					   .incarnation = peer->incarnation,
					   .role = peer->member_role,
					   .voter = peer->voter,
					   .last_contact_us = peer->last_contact_us};
	if (core->role != RAFT_LEADER)
		return;
	progress->match = peer->progress.match;
	progress->next = peer->progress.next;
	progress->last_ack_us = peer->last_ack_us;
	progress->inflight_bytes = raft_peer_inflight(core, peer);
	progress->probing = peer->progress.state != RAFT_PROGRESS_REPLICATE;
	progress->snapshot = peer->progress.state == RAFT_PROGRESS_SNAPSHOT;
	progress->caught_up = peer->catch_up.caught_up;
	progress->losses = peer->loss.count;
	progress->trip_us = peer->rtt.us;
}

static void get_membership(const struct raft *core, struct raft_status *status)
{
	const struct raft_config_record *latest = raft_configs_latest(&core->configs);

	status->config_pending = raft_config_pending(core);
	status->member = core->self_member;
	status->self_voter = core->self_voter;
	status->removed = core->removed;
	status->level = raft_level(core);
	status->n_voters = core->n_voters;
	status->n_peers = 0;
	status->config_index = latest ? latest->index : 0;
}

static void get_peers(const struct raft *core, struct raft_status *status)
{
	const struct raft_config_record *latest = raft_configs_latest(&core->configs);

	for (unsigned i = 0; latest && i < latest->config.n_members; i++) {
		const struct raft_peer *peer = raft_find_peer_const(core, latest->config.members[i].id);

		if (peer)
			get_progress(core, peer, &status->peers[status->n_peers++]);
	}
}

void raft_get_own_status(const struct raft *core, struct raft_status *ret_status)
{
	struct raft_status *status = ret_status;
	bool leads = core->role == RAFT_LEADER;

	/* Field by field: this is called in every turn, and clearing the structure first would take most of its time. */
	status->id = core->options.id;
	status->role = core->role;
	status->leader = core->leader;
	status->hard_state = core->hard;
	status->base_index = core->log.base_index;
	status->last_index = core->log.last_index;
	status->durable_index = core->writes.durable_index;
	status->commit = core->commit;
	status->uncommitted_bytes = leads ? raft_log_bytes(&core->log, core->commit, core->log.last_index) : 0;
	status->election_timeout_min_us = raft_timeout_min_us(core);
	status->election_timeout_max_us = raft_timeout_max_us(core);
	status->transferring = leads && core->transfer.target != RAFT_NO_MEMBER;
	status->lease_us = raft_leads_alone(core) ? 0 : raft_lease_until(core);
	status->promise_us = core->promise.until_us;
	status->term_start = leads ? core->term_start : 0;
	status->term_committed = leads && core->commit >= core->term_start;
	get_membership(core, status);
}

void raft_get_status(const struct raft *core, struct raft_status *ret_status)
{
	raft_get_own_status(core, ret_status);
	get_peers(core, ret_status);
}

uint64_t raft_term_at(const struct raft *core, uint64_t index)
{
	return raft_log_term_at(&core->log, index);
}
