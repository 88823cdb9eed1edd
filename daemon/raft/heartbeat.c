/*
 * Sends AppendEntries messages, and keeps heartbeats from waiting behind bulk data.
 *
 * In the paper a heartbeat is an empty AppendEntries at nextIndex. It follows the entries on their connection, so the follower rejects it
 * if entries were lost. On a slow link it may wait there for longer than an election timeout. While that can happen, the two jobs are
 * therefore separated:
 *
 *   - The heartbeat overtakes the entries on the control connection. It names matchIndex, which the follower is known to have, so it is
 *     not rejected and causes no resend.
 *   - The loss check is the paper's heartbeat. It is sent after a reconnect, and when nothing else was sent for an election timeout. At
 *     most one is thus under way, whereas the rejections of many would each make the leader send the same entries again.
 */
#include "daemon/raft/internal.h"

/* Until a probe is answered, entries of an earlier term or chunks of a snapshot may fill the connection. */
static bool may_be_congested(const struct raft *core, const struct raft_peer *peer, uint32_t n_new_entries)
{
	uint64_t last = peer->progress.next - 1;

	if (core->options.bulk_bytes == 0 || raft_level(core) < RAFT_LEVEL_CONTROL)
		return false;
	return peer->progress.state != RAFT_PROGRESS_REPLICATE ||
	       raft_peer_inflight(core, peer) + raft_log_bytes(&core->log, last, last + n_new_entries) > core->options.bulk_bytes;
}

static struct raft_message *emit_append(struct raft *core, const struct raft_peer *peer, uint64_t prev_index)
{
	struct raft_message *message = raft_emit(core, RAFT_MESSAGE_APPEND, peer->id, core->hard.term);

	message->append.prev_index = prev_index;
	message->append.prev_term = raft_log_term_at(&core->log, prev_index);
	message->append.commit = core->commit; /* the follower uses it only as far as it has verified its log */
	message->append.round = core->reads.round;
	return message;
}

static void note_heartbeat(const struct raft *core, struct raft_peer *peer)
{
	peer->last_sent_us = core->now_us;
	peer->heartbeat_due = false;
}

/* Sends entries from nextIndex on, in order with all earlier ones. The caller advances nextIndex. */
void raft_send_append(struct raft *core, struct raft_peer *peer, uint32_t n_entries)
{
	raft_assert(peer->progress.next > core->log.base_index);
	raft_assert(peer->progress.next - 1 + n_entries <= core->log.last_index);
	emit_append(core, peer, peer->progress.next - 1)->append.n_entries = n_entries;
	peer->loss_check_us = core->now_us + core->options.election_timeout_min_us;
	if (!may_be_congested(core, peer, n_entries))
		note_heartbeat(core, peer);
}

void raft_send_heartbeat(struct raft *core, struct raft_peer *peer)
{
	if (!may_be_congested(core, peer, 0) || core->now_us >= peer->loss_check_us)
		raft_send_append(core, peer, 0);
	if (!peer->heartbeat_due)
		return;
	/* Every log matches at index 0, which serves if the term of matchIndex is compacted away. */
	emit_append(core, peer, peer->progress.match >= core->log.base_index ? peer->progress.match : 0)->overtakes = true;
	note_heartbeat(core, peer);
}
