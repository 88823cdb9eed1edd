/*
 * Recognises frames from other clusters when the frame or this member has no cluster identity. All such heuristics are in this file.
 *
 * They can only cause a rejection, and never decide which cluster is the right one.
 *
 * `raftctl recover` and `restore` skip at least RAFT_RECOVERY_GAP indexes. So logs whose indexes are far apart belong to different
 * clusters.
 *
 * Within one cluster a leader has all committed entries (Raft paper, section 5.4), and one term has one leader (section 5.2). A frame that
 * contradicts either rule comes from a separately bootstrapped cluster.
 *
 * The receiver of a "not a member" frame can apply these heuristics, too. That frame carries the log index of the sender's configuration,
 * or 0 if the sender has recognised another cluster. The frame's term field holds the incarnation of the sender's leader.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

/* A recovery makes the log skip RAFT_RECOVERY_GAP indexes. The old cluster may have appended entries since, which brings the two logs
 * closer. So two logs whose indexes differ by half that gap already indicate a recovery. */
#define FAR (RAFT_RECOVERY_GAP / 2)

static bool is_far_behind(uint64_t index, uint64_t other)
{
	return other >= FAR && index <= other - FAR;
}

void replica_record_leader_directory(struct replicator *replica, const struct wire_message *append)
{
	if (replica->status.leader == append->from && replica_term(replica) == append->term)
		replica->membership.leader_incarnation = append->from_incarnation;
}

uint64_t replica_leader_directory(const struct replicator *replica)
{
	if (replica->status.leader == RAFT_NO_MEMBER)
		return 0;
	return replica_leads(replica) ? replica->incarnation : replica->membership.leader_incarnation;
}

/* True if an index from the frame cannot belong to this member's log. An empty log fits every cluster. A member that the configuration
 * names may be far ahead, because this one may have been away for long. */
static bool is_far_ahead(const struct replicator *replica, const struct replica_frame *frame, uint64_t index)
{
	return frame->by_config != SENDER_MEMBER && replica->status.last_index != 0 && is_far_behind(replica->status.last_index, index);
}

static bool infer_from_not_a_member(const struct replicator *replica, const struct replica_frame *frame)
{
	uint64_t index = frame->wire.not_a_member.config_index;
	uint64_t leader = frame->wire.term, own_leader = replica_leader_directory(replica);

	if (index == 0 || is_far_ahead(replica, frame, index))
		return true;
	if (frame->by_config != SENDER_MEMBER && is_far_behind(index, replica->status.config_index))
		return true;
	return leader != 0 && own_leader != 0 && leader != own_leader;
}

/*
 * Every leader of a cluster with an identity sends it, once it knows that the configuration with the identity is committed. A leader that
 * does not know this yet is a member of the latest or of the committed configuration.
 */
static bool lacks_identity(const struct replicator *replica, const struct replica_frame *frame)
{
	uint64_t index = 0;

	if (replica->identity == 0 || frame->by_config == SENDER_MEMBER)
		return false;
	const struct raft_config_member *member = raft_config_find(replica_committed_config(replica, &index), frame->wire.from);
	return member == NULL || member->incarnation != frame->wire.from_incarnation;
}

/* An append from a newer program, or with an implausible term, is rejected for that reason and is no sign of another cluster. */
static bool contradicts(const struct replicator *replica, const struct wire_message *wire)
{
	struct raft_message message = replica_message_of(wire);
	return raft_contradicts(replica->core, &message) && !raft_is_far_term(replica->core, wire->term, true) &&
	       replica_entries_level(wire) <= replica->options.level_max;
}

bool replica_infer_other_cluster(const struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	uint64_t index = 0;

	switch (wire->type) {
	case WIRE_NOT_A_MEMBER:
		return replica->status.config_index != 0 && infer_from_not_a_member(replica, frame);
	case WIRE_SNAPSHOT_OFFER:
		return lacks_identity(replica, frame) || is_far_ahead(replica, frame, wire->snapshot_offer.index);
	case WIRE_VOTE_REQUEST:
		/* A member that was away may campaign with a short log. */
		index = wire->vote_request.last_index;
		if (index > RAFT_INDEX_MAX)
			return false; /* The core rejects the request as invalid. */
		return frame->by_config != SENDER_MEMBER &&
		       (is_far_behind(index, replica->status.commit) || is_far_ahead(replica, frame, index));
	case WIRE_APPEND:
		index = max_u64(wire->append.commit, wire->append.prev_index);
		return lacks_identity(replica, frame) || is_far_behind(index, replica->status.commit) ||
		       is_far_ahead(replica, frame, index) || contradicts(replica, wire);
	default:
		return false;
	}
}
