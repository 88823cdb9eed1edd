/*
 * Measurements for operators, taken from the messages that enter and leave the consensus core. No decision depends on them.
 *
 * A "beat" records one round of a leader's heartbeats: which members replied, and how fast (see replicator_get_beats in replicator.h).
 *
 * A "late vote" is one that arrived after the election timeout. It shows that no candidate wins because the round-trip time is too long.
 */
#include "daemon/replicator/entries/entries.h"

static struct replica_beat *newest(struct replicator *replica)
{
	return &replica->observer.beats[replica->observer.newest_beat % REPLICA_BEATS_KEPT];
}

static bool has_replied(const struct replicator_beat *beat, uint64_t member)
{
	for (unsigned k = 0; k < beat->n_answers; k++)
		if (beat->answers[k].id == member)
			return true;
	return false;
}

/* Starts recording a new heartbeat round (a "beat") if `append` begins one. */
static void record_append(struct replicator *replica, const struct raft_message *append)
{
	const struct replica_beat *beat = newest(replica);
	if (beat->shown.term == append->term && replica->now_us - beat->began_us < replica->options.raft.heartbeat_us)
		return;
	uint64_t number = ++replica->observer.newest_beat;
	*newest(replica) = (struct replica_beat){{.number = number, .term = append->term}, .began_us = replica->now_us};
}

static void record_append_reply(struct replicator *replica, const struct raft_message *reply)
{
	struct replicator_beat *beat = &newest(replica)->shown;
	bool only_reports_term = reply->append_reply.rejected && reply->append_reply.prev_index == 0;
	if (reply->term != beat->term || only_reports_term || has_replied(beat, reply->from) || beat->n_answers == RAFT_MEMBERS_MAX)
		return;
	const struct raft_config_member *member = replica_find_member(replica, reply->from);
	if (!replica_leads(replica) || replica_term(replica) != beat->term || member == NULL)
		return;
	uint64_t after_us = replica->now_us - newest(replica)->began_us;
	beat->answers[beat->n_answers].id = reply->from;
	beat->answers[beat->n_answers].after_us = after_us;
	beat->n_answers++;
	newest(replica)->n_voters += member->role == RAFT_MEMBER_VOTER;
	if (!beat->quorum && newest(replica)->n_voters + replica->status.self_voter > replica->status.n_voters / 2) {
		beat->quorum = true;
		beat->quorum_us = after_us;
	}
}

static void record_vote(struct replicator *replica, const struct raft_vote_reply *vote)
{
	uint64_t rtt_us = replica->now_us - replica->observer.votes_asked_us;
	if (!vote->pre_vote && vote->request_term == replica->observer.campaign_term && replica->status.leader == RAFT_NO_MEMBER &&
	    rtt_us > replica->options.raft.election_timeout_min_us)
		replica->counted.late_vote_us = rtt_us;
}

void replica_observe(struct replicator *replica, const struct raft_event *event, const struct raft_update *update)
{
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_APPEND_REPLY)
		record_append_reply(replica, event->message);
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_VOTE_REPLY)
		record_vote(replica, &event->message->vote_reply);
	for (size_t k = 0; k < update->n_messages; k++) {
		const struct raft_message *sent = &update->messages[k];
		if (sent->type == RAFT_MESSAGE_APPEND)
			record_append(replica, sent);
		if (sent->type == RAFT_MESSAGE_VOTE_REQUEST && !sent->vote_request.pre_vote &&
		    sent->term != replica->observer.campaign_term) {
			replica->observer.campaign_term = sent->term;
			replica->observer.votes_asked_us = replica->now_us;
		}
	}
}

unsigned replicator_get_beats(const struct replicator *replica, uint64_t after, struct replicator_beat *ret_beats, unsigned max)
{
	const struct replica_observer *observer = &replica->observer;
	uint64_t now_us = replica_read_clock_us(replica, CLOCK_BOOTTIME);
	unsigned n = 0;
	if (observer->newest_beat > REPLICA_BEATS_KEPT && after < observer->newest_beat - REPLICA_BEATS_KEPT)
		after = observer->newest_beat - REPLICA_BEATS_KEPT;
	for (; n < max && after < observer->newest_beat; n++) {
		const struct replica_beat *beat = &observer->beats[++after % REPLICA_BEATS_KEPT];
		ret_beats[n] = beat->shown;
		ret_beats[n].age_us = span_us(beat->began_us, now_us);
	}
	return n;
}
