#include "daemon/replicator/observer.h"

static struct observer_beat *newest(struct observer *observer)
{
	return &observer->beats[observer->newest_beat % OBSERVER_BEATS_KEPT];
}

static bool has_answered(const struct replicator_beat *beat, uint64_t member)
{
	for (unsigned k = 0; k < beat->n_answers; k++)
		if (beat->answers[k].id == member)
			return true;
	return false;
}

static bool has_quorum(const struct replicator_beat *beat, const struct raft_config *config, uint64_t leader)
{
	unsigned n_voters = 0, n_answered = 0;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		if (member->role != RAFT_MEMBER_VOTER)
			continue;
		n_voters++;
		n_answered += member->id == leader || has_answered(beat, member->id);
	}
	return n_answered > n_voters / 2;
}

/* Starts recording a new heartbeat round (a "beat") if `append` begins one. An idle leader sends heartbeats twice as often to a silent
 * member as to the others (../raft/calm.c). These extra heartbeats start no round, because the healthy members would seem to have missed
 * that round. */
static void note_append(struct observer *observer, const struct raft_message *append, uint64_t heartbeat_us,
			uint64_t now_us)
{
	const struct observer_beat *beat = newest(observer);
	uint64_t lasts_us = has_answered(&beat->shown, append->to) ? heartbeat_us : 2 * heartbeat_us + heartbeat_us / 2;
	if (beat->shown.term == append->term && now_us - beat->began_us < lasts_us)
		return;
	observer->newest_beat++;
	*newest(observer) = (struct observer_beat){.shown = {.number = observer->newest_beat, .term = append->term},
						   .began_us = now_us};
}

static void note_append_reply(struct observer *observer, const struct raft *core, const struct raft_message *reply,
			      uint64_t now_us)
{
	struct replicator_beat *beat = &newest(observer)->shown;
	bool only_tells_term = reply->append_reply.rejected && reply->append_reply.prev_index == 0;
	if (reply->term != beat->term || only_tells_term || has_answered(beat, reply->from) ||
	    beat->n_answers == RAFT_MEMBERS_MAX)
		return;
	struct raft_status status;
	uint64_t config_index;
	raft_get_own_status(core, &status);
	const struct raft_config *config = raft_config_in_force(core, &config_index);
	if (status.role != RAFT_LEADER || status.hard_state.term != beat->term ||
	    raft_config_find(config, reply->from) == NULL)
		return;
	uint64_t after_us = now_us - newest(observer)->began_us;
	beat->answers[beat->n_answers].id = reply->from;
	beat->answers[beat->n_answers].after_us = after_us;
	beat->n_answers++;
	if (!beat->quorum && has_quorum(beat, config, status.id)) {
		beat->quorum = true;
		beat->quorum_us = after_us;
	}
}

static void note_vote(struct observer *observer, const struct raft *core, const struct raft_message *vote,
		      uint64_t timeout_us, uint64_t now_us)
{
	struct raft_status status;
	if (vote->vote_reply.pre_vote || vote->vote_reply.request_term != observer->campaign_term)
		return;
	raft_get_own_status(core, &status);
	if (status.leader == RAFT_NO_MEMBER && now_us - observer->votes_asked_us > timeout_us)
		observer->late_vote_us = now_us - observer->votes_asked_us;
}

void observer_note_step(struct observer *observer, const struct raft *core, const struct raft_options *options,
			const struct raft_event *event, const struct raft_update *update)
{
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_APPEND_REPLY)
		note_append_reply(observer, core, event->message, event->now_us);
	if (event->type == RAFT_EVENT_MESSAGE && event->message->type == RAFT_MESSAGE_VOTE_REPLY)
		note_vote(observer, core, event->message, options->election_timeout_min_us, event->now_us);
	for (size_t k = 0; k < update->n_messages; k++) {
		const struct raft_message *sent = &update->messages[k];
		if (sent->type == RAFT_MESSAGE_APPEND)
			note_append(observer, sent, options->heartbeat_us, event->now_us);
		if (sent->type == RAFT_MESSAGE_VOTE_REQUEST && !sent->vote_request.pre_vote &&
		    sent->term != observer->campaign_term) {
			observer->campaign_term = sent->term;
			observer->votes_asked_us = event->now_us;
		}
	}
	for (size_t k = 0; k < update->n_traces; k++)
		if (update->traces[k].type == RAFT_TRACE_LEADER || update->traces[k].type == RAFT_TRACE_FOLLOWER)
			observer->late_vote_us = 0;
}

unsigned observer_get_beats(const struct observer *observer, uint64_t now_us, uint64_t after,
			    struct replicator_beat *ret_beats, unsigned max)
{
	unsigned n = 0;
	if (observer->newest_beat > OBSERVER_BEATS_KEPT && after < observer->newest_beat - OBSERVER_BEATS_KEPT)
		after = observer->newest_beat - OBSERVER_BEATS_KEPT;
	for (; n < max && after < observer->newest_beat; n++) {
		const struct observer_beat *beat = &observer->beats[++after % OBSERVER_BEATS_KEPT];
		ret_beats[n] = beat->shown;
		ret_beats[n].age_us = now_us > beat->began_us ? now_us - beat->began_us : 0;
	}
	return n;
}
