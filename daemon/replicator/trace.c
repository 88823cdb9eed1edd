/* Lines in the journal for what the core reports about elections, leaders and the log. */
#include "daemon/replicator/trace.h"

#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"

#include "daemon/base/assert.h"

static const char *trace_event_name(enum raft_trace_type type)
{
	switch (type) {
	case RAFT_TRACE_TERM:
		return "term";
	case RAFT_TRACE_PRE_CANDIDATE:
		return "pre-candidate";
	case RAFT_TRACE_CANDIDATE:
		return "candidate";
	case RAFT_TRACE_LEADER:
		return "leader";
	case RAFT_TRACE_FOLLOWER:
		return "follower";
	case RAFT_TRACE_STEP_DOWN:
		return "step-down";
	case RAFT_TRACE_VOTE_GRANTED:
		return "vote-granted";
	case RAFT_TRACE_VOTE_REFUSED:
		return "vote-refused";
	case RAFT_TRACE_TRUNCATE:
		return "truncate";
	case RAFT_TRACE_TRANSFER:
		return "transfer";
	case RAFT_TRACE_TRANSFER_ABORTED:
		return "transfer-aborted";
	case RAFT_TRACE_CONFIG:
		return "membership";
	case RAFT_TRACE_PROMOTE:
		return "promoted";
	case RAFT_TRACE_REMOVED:
		return "removed";
	case RAFT_TRACE_SNAPSHOT_NEEDED:
		return "snapshot-needed";
	case RAFT_TRACE_LOST:
		return "lost-entries";
	case RAFT_TRACE_RESET:
		return "log-reset";
	}
	return "unknown";
}

/* Reported once for each loss of a leader: a minority starts pre-votes for as long as it is cut off. */
static void trace_pre_candidate(struct replica *replica, const char *event, uint64_t term)
{
	int level = replica->trace->is_leader_missed ? 7 : 6;
	replica->trace->is_leader_missed = true;
	replica_log(replica, level, event, "no leader; starting pre-vote for term %llu", (unsigned long long)term);
}

static void trace_step_down(const struct replica *replica, const char *event, uint64_t term, uint64_t new_term)
{
	if (term == new_term)
		replica_log(replica, 4, event,
			    "stepped down as leader of term %llu: no quorum answers, the disk hangs, or this member is "
			    "no longer a voter",
			    (unsigned long long)term);
	else
		replica_log(replica, 5, event, "stepped down as leader of term %llu: saw term %llu",
			    (unsigned long long)term, (unsigned long long)new_term);
}

/* The leader's journal has the change itself. The other members report only what it means for them. */
static void trace_config(struct replica *replica, const char *event, uint64_t index, uint64_t n_voters)
{
	unsigned role = replica_own_role(replica);
	struct replica_about about = {.index = index};

	replica_log_about(replica, about, 7, event, "using the membership from entry %llu, voters: %llu",
			  (unsigned long long)index, (unsigned long long)n_voters);
	if (role != replica->trace->own_role && role == REPLICATOR_VOTER && n_voters > 1)
		replica_log_about(replica, about, 5, "voter", "became a voter with entry %llu",
				  (unsigned long long)index);
	else if (role != replica->trace->own_role && role == REPLICATOR_LEARNER)
		replica_log_about(replica, about, 5, "learner", "became a learner, which has no vote, with entry %llu",
				  (unsigned long long)index);
	replica->trace->own_role = role;
}

static void trace_progress(struct replica *replica, const struct raft_trace *trace, const char *event)
{
	unsigned long long a = trace->a;
	unsigned long long b = trace->b;

	switch (trace->type) {
	case RAFT_TRACE_TRUNCATE:
		replica_log_about(replica, (struct replica_about){.index = a}, 6, event,
				  "truncated entries %llu to %llu: they conflict with the leader's log", a, b);
		break;
	case RAFT_TRACE_CONFIG:
		trace_config(replica, event, a, b);
		break;
	case RAFT_TRACE_PROMOTE:
		replica_log_about(replica, (struct replica_about){a, b}, 5, event,
				  "member %llu has caught up and becomes a voter with entry %llu", b, a);
		break;
	case RAFT_TRACE_REMOVED:
		replica_log_about(replica, (struct replica_about){.index = a}, 4, event,
				  "entry %llu removed this member from the cluster", a);
		break;
	case RAFT_TRACE_SNAPSHOT_NEEDED:
		replica_log_about(replica, (struct replica_about){b, a}, 6, event,
				  "sending a snapshot to member %llu: it needs entries that were compacted; the log "
				  "begins after entry %llu",
				  a, b);
		break;
	case RAFT_TRACE_LOST:
		replica_log_about(replica, (struct replica_about){a, b}, 3, event,
				  "member %llu has lost entry %llu, which it had acknowledged. Sending it the entries "
				  "again; check its disk",
				  b, a);
		break;
	case RAFT_TRACE_RESET:
		replica_log_about(replica, (struct replica_about){.index = a}, 5, event,
				  "discarded the log; it continues after the snapshot of entry %llu, term %llu", a, b);
		break;
	case RAFT_TRACE_TERM:
	case RAFT_TRACE_PRE_CANDIDATE:
	case RAFT_TRACE_CANDIDATE:
	case RAFT_TRACE_LEADER:
	case RAFT_TRACE_FOLLOWER:
	case RAFT_TRACE_STEP_DOWN:
	case RAFT_TRACE_VOTE_GRANTED:
	case RAFT_TRACE_VOTE_REFUSED:
	case RAFT_TRACE_TRANSFER:
	case RAFT_TRACE_TRANSFER_ABORTED:
		raft_assert(false); /* replica_trace */
	}
}

void replica_trace(struct replica *replica, const struct raft_trace *trace)
{
	unsigned long long a = trace->a;
	unsigned long long b = trace->b;
	const char *event = trace_event_name(trace->type);
	struct replica_about other = {.peer = b};

	switch (trace->type) {
	case RAFT_TRACE_TERM:
		replica_log_about(replica, other, 7, event, "saw term %llu from member %llu", a, b);
		break;
	case RAFT_TRACE_PRE_CANDIDATE:
		trace_pre_candidate(replica, event, a);
		break;
	case RAFT_TRACE_CANDIDATE:
		replica->trace->n_elections++;
		replica_log(replica, 6, event, "became a candidate in term %llu", a);
		break;
	case RAFT_TRACE_LEADER:
		replica->trace->n_leader_changes++;
		replica->trace->is_leader_missed = false;
		replica_log(replica, 5, event, "became leader of term %llu, votes: %llu", a, b);
		break;
	case RAFT_TRACE_FOLLOWER:
		replica->trace->n_leader_changes++;
		replica->trace->is_leader_missed = false;
		replica_log_about(replica, other, 6, event, "follows member %llu in term %llu", b, a);
		break;
	case RAFT_TRACE_STEP_DOWN:
		trace_step_down(replica, event, a, b);
		break;
	case RAFT_TRACE_VOTE_GRANTED:
		replica_log_about(replica, other, 6, event, "voted for member %llu in term %llu", b, a);
		break;
	case RAFT_TRACE_VOTE_REFUSED:
		replica_log_about(replica, other, 7, event, "refused to vote for member %llu in term %llu", b, a);
		break;
	case RAFT_TRACE_TRANSFER:
		replica_log_about(replica, other, 5, event, "transferring leadership to member %llu in term %llu", b,
				  a);
		break;
	case RAFT_TRACE_TRANSFER_ABORTED:
		replica_log_about(replica, other, 4, event,
				  "leadership transfer to member %llu timed out; this member still leads term %llu", b,
				  a);
		break;
	case RAFT_TRACE_TRUNCATE:
	case RAFT_TRACE_CONFIG:
	case RAFT_TRACE_PROMOTE:
	case RAFT_TRACE_REMOVED:
	case RAFT_TRACE_SNAPSHOT_NEEDED:
	case RAFT_TRACE_LOST:
	case RAFT_TRACE_RESET:
		trace_progress(replica, trace, event);
		break;
	}
}

void replica_trace_start(struct replica *replica)
{
	replica->trace->own_role = replica_own_role(replica);
}
