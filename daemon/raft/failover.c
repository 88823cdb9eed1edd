/*
 * Elections that do not wait for the election timeout. The paper has none of this.
 *
 * The kernel closes the connections of a process that has died, so a follower usually knows within a millisecond that its leader is gone.
 * It then starts a pre-vote at once. If the hint is wrong, the other members still hear the leader and reject the pre-vote, so nothing
 * here can depose a working leader or affects safety.
 */
#include "daemon/raft/internal.h"

static void campaign_after(struct raft *core, uint64_t delay_us)
{
	if (raft_may_campaign(core))
		core->election_deadline_us = min_u64(core->election_deadline_us, core->now_us + delay_us);
}

static void campaign_within(struct raft *core, uint64_t least_us, uint64_t spread_us)
{
	campaign_after(core, least_us + raft_random_below(core, spread_us + 1));
}

/* After a restart of the whole cluster there is no leader to wait for. A leader that exists is usually heard within this delay. */
void raft_failover_start(struct raft *core)
{
	campaign_within(core, 3 * raft_quick_us(core), 3 * raft_quick_us(core));
}

static void give_up_leader(struct raft *core)
{
	core->following.sticky = false;
	campaign_after(core, raft_succession_delay_us(core));
}

/* The retries outlast the voters' lease grants, and the time for which distant voters give way (succession.c). */
static void allow_retries(struct raft *core)
{
	core->failover.retry_until_us = core->now_us + core->options.election_timeout_max_us;
}

/* `leader` may also be the candidate that has this member's vote. */
void raft_failover_leader_closed(struct raft *core, uint64_t leader)
{
	core->failover = (struct raft_failover){.leader = leader, .term = core->hard.term, .closed_us = core->now_us};
	allow_retries(core);
	give_up_leader(core);
}

/* A vote request may have waited in a queue while its sender's connection closed. */
void raft_failover_voted(struct raft *core, const struct raft_peer *candidate)
{
	if (candidate->closed_us != 0 && core->now_us - candidate->closed_us < raft_quick_us(core))
		raft_failover_leader_closed(core, candidate->id);
}

/* This leader is about to adopt the peer's term. If the peer lacks entries, it may be unable to win, while the other voters still protect
 * this member. So this member may be the only one that can end the election before a timeout. */
void raft_failover_deposed(struct raft *core, const struct raft_peer *peer)
{
	if (peer->progress.match < core->log.last_index)
		allow_retries(core);
}

/* Lets this member retry its first pre-vote at once, because a voter that heard the leader slightly later is still sticky and rejects it.
 */
void raft_failover_leader_timed_out(struct raft *core)
{
	if (core->leader != RAFT_NO_MEMBER && raft_takes_turns(core))
		allow_retries(core);
}

static bool is_failing_over(const struct raft *core)
{
	return core->now_us < core->failover.retry_until_us;
}

/* An AppendEntries that is received after the connection closed may have waited in a queue. It shows that its sender is alive only if
 * the sender accepts connections again, or when an election timeout has passed. */
void raft_failover_leader_heard(struct raft *core)
{
	const bool has_just_closed = core->failover.leader == core->leader && core->failover.term == core->hard.term &&
				     core->now_us - core->failover.closed_us < core->options.election_timeout_min_us;

	if (has_just_closed && !core->failover.has_reconnected)
		give_up_leader(core);
	else
		core->failover = (struct raft_failover){.leader = RAFT_NO_MEMBER};
}

/*
 * This member may be the only one that can win, so during a failover it tries again soon after every setback:
 *
 *   - A voter has rejected the pre-vote, perhaps because it had not seen the leader's connection close yet.
 *   - A candidate's higher term has ended the pre-vote. That candidate loses if this member has received the old leader's last entries
 *     in the meantime. If it gets this member's vote instead, the vote restarts the timer.
 *   - The pre-vote could not begin, because such a term was not durable yet.
 */
void raft_failover_retry(struct raft *core)
{
	if (is_failing_over(core))
		campaign_within(core, raft_quick_us(core) / 4, raft_quick_us(core) / 4);
}

static void ask_again(struct raft_peer *peer)
{
	if (!peer->voter || peer->ballot == RAFT_BALLOT_GRANTED)
		return;
	peer->ballot = RAFT_BALLOT_NONE;
	peer->vote_request_due = true;
}

/* Repeats the pre-vote of a failover, and keeps the votes that were granted. Returns false if there is no such pre-vote. */
bool raft_failover_repeat(struct raft *core)
{
	if (core->role != RAFT_PRE_CANDIDATE || !is_failing_over(core))
		return false;
	for (unsigned i = 0; i < core->n_peers; i++)
		ask_again(&core->peers[i]);
	return true;
}

/* A pre-vote request that was sent before the connection existed is lost. */
void raft_failover_peer_up(struct raft *core, struct raft_peer *peer)
{
	core->failover.has_reconnected |= peer->id == core->failover.leader;
	if (core->role == RAFT_PRE_CANDIDATE)
		ask_again(peer);
}

/* The peer's request shows that it knows no leader, can reach this member now, and needs a candidate with a longer log. Its reply to this
 * member's pre-vote may have been sent before its connection existed. Only the longer log asks again, so the two never loop. */
void raft_failover_peer_is_behind(const struct raft *core, struct raft_peer *peer)
{
	if (core->role == RAFT_PRE_CANDIDATE)
		ask_again(peer);
}

/* A leader that asks for votes in a later term has stepped down, as it does when a rival's campaign overlaps its own. Its followers need
 * not protect it any longer. Their lease grants still hold. */
void raft_failover_vote_requested(struct raft *core, const struct raft_message *request)
{
	if (request->from == core->leader && request->term > core->hard.term)
		core->following.sticky = false;
}
