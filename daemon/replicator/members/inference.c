/*
 * Recognises frames from other clusters when the frame or this member has no cluster identity. All such heuristics are in this file.
 *
 * `raftctl recover` and `restore` skip at least RAFT_RECOVERY_GAP indexes. So if the indexes of two logs are far apart, the higher ones
 * belong to the recovered cluster.
 *
 * Within one cluster a leader has all committed entries (Raft paper, section 5.4), and one term has one leader (section 5.2). A frame
 * that contradicts either rule comes from a separately founded cluster.
 *
 * The receiver of a "not a member" frame can apply these heuristics, too. That frame carries the log index of the sender's
 * configuration, or 0 if the sender has seen one of the two rules contradicted. The frame's term field holds the id of the data
 * directory of the sender's leader.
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

uint64_t replica_infer_generation(const struct replicator *replica)
{
	return replica->status.config_index / RAFT_RECOVERY_GAP;
}

void replica_note_leader_directory(struct replicator *replica, const struct wire_message *append)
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

static enum replica_sender infer_from_not_a_member(const struct replicator *replica, const struct replica_frame *frame)
{
	uint64_t index = frame->wire.not_a_member.config_index;
	uint64_t leader = frame->wire.term, own_leader = replica_leader_directory(replica);

	if (index == 0)
		return SENDER_OTHER_FOUNDING;
	if (frame->sender != SENDER_MEMBER && is_far_behind(replica->status.last_index, index))
		return SENDER_SUCCESSOR;
	if (frame->sender != SENDER_MEMBER && is_far_behind(index, replica->status.config_index))
		return SENDER_FORMER;
	return leader != 0 && own_leader != 0 && leader != own_leader ? SENDER_OTHER_FOUNDING : frame->sender;
}

/* The last index that the sender of an append or a vote request is known to have. */
static uint64_t last_known(const struct wire_message *wire)
{
	return wire->type == WIRE_APPEND ? max_u64(wire->append.commit, wire->append.prev_index) : wire->vote_request.last_index;
}

/* An append of a newer program, or with an impossible term, is refused for that reason, and shows no other cluster. */
static bool contradicts(const struct replicator *replica, const struct wire_message *wire)
{
	struct raft_message message = replica_message_of(wire);
	return raft_contradicts(replica->core, &message) && !raft_is_far_term(replica->core, wire->term, true) &&
	       replica_entries_level(wire) <= replica->options.level_max;
}

enum replica_sender replica_infer_sender(const struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;

	if (wire->type == WIRE_NOT_A_MEMBER && replica->status.config_index != 0)
		return infer_from_not_a_member(replica, frame);
	/* A member that was away may campaign with a short log. But a member that leads with such a log leads the cluster from before a
	 * restore. */
	if (wire->type != WIRE_APPEND && (wire->type != WIRE_VOTE_REQUEST || frame->sender == SENDER_MEMBER))
		return frame->sender;
	if (is_far_behind(last_known(wire), replica->status.commit))
		return SENDER_FORMER;
	if (!contradicts(replica, wire))
		return frame->sender;
	return is_far_behind(replica->status.last_index, wire->append.commit) ? SENDER_SUCCESSOR : SENDER_OTHER_FOUNDING;
}

/* Returns the configuration index to send in a "not a member" frame to a former member, whose data is from before a recovery.
 *
 * If a current member has the same id, the frame may reach the current member instead. An index newer than its configuration would make
 * it stop as removed. So in that case the returned index lies in the range that the recovery skipped, but still far ahead of the former
 * member's log. */
uint64_t replica_index_for_former(const struct replicator *replica, const struct replica_frame *request)
{
	if (request->by_config >= SENDER_LISTED)
		return replica->status.config_index;
	return min_u64(replica->status.config_index, last_known(&request->wire) + FAR + FAR / 2);
}
