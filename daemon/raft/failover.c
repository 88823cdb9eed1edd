/*
 * Elections that do not wait for the election timeout. The paper has none of this.
 *
 * The kernel closes the connections of a process that has died, so a follower usually knows within a millisecond that its leader is gone.
 * It then starts a pre-vote at once. If the hint is wrong, the other members still hear the leader and reject the pre-vote, so nothing
 * here can depose a working leader or affects safety.
 */
#include "daemon/raft/internal.h"

static void campaign_within(struct raft *core, uint64_t least_us, uint64_t spread_us)
{
	uint64_t soon_us = core->now_us + least_us + raft_random_below(core, spread_us + 1);

	if (raft_may_campaign(core))
		core->election_deadline_us = min_u64(core->election_deadline_us, soon_us);
}

/* After a restart of the whole cluster there is no leader to wait for. A leader that exists is usually heard within this delay. */
void raft_failover_start(struct raft *core)
{
	campaign_within(core, 3 * raft_quick_us(core), 3 * raft_quick_us(core));
}

static void give_up_leader(struct raft *core)
{
	core->following.sticky = false;
	campaign_within(core, 0, raft_quick_us(core) / 4);
}

void raft_failover_leader_closed(struct raft *core)
{
	core->failover = (struct raft_failover){.leader = core->leader, .closed_us = core->now_us};
	give_up_leader(core);
}

/* An AppendEntries that is received just after the connection closed was sent before, and does not show that the leader is alive. */
void raft_failover_leader_heard(struct raft *core)
{
	if (core->failover.leader == core->leader && core->now_us - core->failover.closed_us < raft_quick_us(core))
		give_up_leader(core);
	else
		core->failover.leader = RAFT_NO_MEMBER;
}

static bool is_failing_over(const struct raft *core)
{
	return core->role == RAFT_PRE_CANDIDATE && core->failover.leader != RAFT_NO_MEMBER &&
	       core->now_us - core->failover.closed_us < core->options.election_timeout_min_us;
}

/* The voter that rejected the pre-vote may not have seen the leader's connection close yet, so it is asked again soon. */
void raft_failover_rejected(struct raft *core)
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
	if (!is_failing_over(core))
		return false;
	for (unsigned i = 0; i < core->n_peers; i++)
		ask_again(&core->peers[i]);
	return true;
}

/* A pre-vote request that was sent before the connection existed is lost. */
void raft_failover_peer_up(const struct raft *core, struct raft_peer *peer)
{
	if (core->role == RAFT_PRE_CANDIDATE)
		ask_again(peer);
}
