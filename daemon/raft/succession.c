/*
 * The order in which followers campaign after they have lost their leader. It decides only who campaigns when, so it cannot affect safety.
 *
 * The paper draws every election timeout at random, so a failover takes up to the longest timeout, and a distant member wins as often as
 * a near one. Here only the later attempts are random. In the first attempt the voters take turns in the order of their ids, one short step
 * apart, so a voter that is dead or cannot win costs one step. Where a step is shorter than the way between two voters, their pre-votes
 * cross, and the higher id withdraws. Members that disagree about the order at worst split a vote.
 *
 * Only the leader knows round-trip times, so it marks the distant followers in its AppendEntries. They take their turns after all near
 * voters. A head start alone would not keep them from winning, because a near candidate may need their votes, and thus several long round
 * trips. A distant follower therefore also briefly gives way to any candidate that it could vote for.
 */
#include "daemon/raft/internal.h"

/* The turns of all near followers together take 1/20 of the election timeout's random range, or 50 ms by default. The distant ones thus
 * begin equally soon in clusters of any size, which matters if the near ones have failed together with the leader. */
#define RANGE_PARTS 20U
/* When the connection to the leader has closed, the followers' campaigns are staggered more tightly, in steps of 12.5 ms by default. */
#define QUICK_STEPS 4U
/* A distant follower that receives a pre-vote request postpones its own campaign, by 200 ms by default, so that a nearer one can win. */
#define GIVING_WAY_QUICKS 4U

bool raft_has_succession(const struct raft *core)
{
	return core->options.near_us != 0;
}

/* The leader ------------------------------------------------------------------------------------------- */

/* Starts a new heartbeat sequence number under steady writes, which suppress heartbeats. Only a new number yields a sample of the
 * round-trip time. */
void raft_succession_on_propose(struct raft *core)
{
	if (raft_has_succession(core) &&
	    core->now_us - core->lease.began_us[core->reads.round % RAFT_ROUNDS_KEPT] > core->options.heartbeat_us)
		(void)raft_number_appends(core);
}

/* A follower without a round-trip time counts as distant, because a fast series of reads leaves late replies without a sample (rtt.c). */
void raft_succession_mark(struct raft *core)
{
	uint64_t nearest_us = UINT64_MAX;

	for (const struct raft_peer *peer = core->peers; peer < core->peers + core->n_peers; peer++)
		if (peer->voter && peer->rtt.us != 0 && raft_takes_entries(core, peer))
			nearest_us = min_u64(nearest_us, peer->rtt.us);
	const bool can_compare = raft_has_succession(core) && nearest_us != UINT64_MAX;

	for (struct raft_peer *peer = core->peers; peer < core->peers + core->n_peers; peer++)
		peer->is_distant = can_compare && (peer->rtt.us == 0 || peer->rtt.us > nearest_us + core->options.near_us);
}

/* The followers ---------------------------------------------------------------------------------------- */

/* Returns true if followers campaign in a fixed order. They do not while their timeouts are backed off, because an election is then much
 * slower than the gap between two campaigns. */
bool raft_takes_turns(const struct raft *core)
{
	return raft_has_succession(core) && core->backoff.doublings == 0;
}

static uint64_t count_rivals_below(const struct raft *core, uint64_t id)
{
	uint64_t n = 0;

	for (const struct raft_peer *peer = core->peers; peer < core->peers + core->n_peers; peer++)
		n += peer->voter && peer->id != core->leader && peer->id < id;
	return n;
}

static uint64_t count_turns(const struct raft *core)
{
	return count_rivals_below(core, UINT64_MAX) + 1;
}

/* Returns this follower's position in the order of campaigns, counted from 0. Distant followers come after all near ones. */
static uint64_t count_steps(const struct raft *core)
{
	return count_rivals_below(core, core->options.id) + (core->following.is_distant ? count_turns(core) : 0);
}

/* Returns how much longer than the minimum election timeout this follower waits for a silent leader before it starts a pre-vote. */
static uint64_t turn_us(const struct raft *core)
{
	const uint64_t step_us = (raft_timeout_max_us(core) - raft_timeout_min_us(core)) / (RANGE_PARTS * count_turns(core));
	/* ReadIndex heartbeats go only to the nearest quorum, so a distant follower's election timer may have started a heartbeat interval
	 * earlier than a near one's. */
	const uint64_t lag_us = core->following.is_distant ? core->options.heartbeat_us : 0;

	/* Even the first voter waits half a step, because its request would otherwise arrive just as the others' stickiness ends. */
	return (step_us / 2) + (count_steps(core) * step_us) + lag_us;
}

/* Records an AppendEntries from the leader, and replaces the random election timeout by the one for this follower's position in the order.
 */
void raft_succession_leader_heard(struct raft *core, bool is_marked)
{
	core->following.is_distant = is_marked && raft_has_succession(core);
	core->following.gives_way_until_us = 0;
	if (raft_takes_turns(core))
		core->election_deadline_us = core->now_us + min_u64(raft_timeout_min_us(core) + turn_us(core), raft_timeout_max_us(core));
}

/* Returns this follower's delay before a pre-vote after the leader's connection has closed. The delays of two voters differ by more than a
 * LAN's round trip, which avoids split votes. */
static uint64_t quick_turn_us(const struct raft *core)
{
	const uint64_t step_us = raft_quick_us(core) / QUICK_STEPS;
	const uint64_t lag_us = core->following.is_distant ? raft_quick_us(core) : 0;

	/* Even the first voter waits a little, so that the others have seen the connection close when its request arrives. */
	return (step_us / 4) + (count_steps(core) * step_us) + lag_us;
}

/* Returns how long this follower waits before it campaigns when the leader's connection has closed. */
uint64_t raft_succession_delay_us(struct raft *core)
{
	if (!raft_has_succession(core))
		return raft_random_below(core, (raft_quick_us(core) / QUICK_STEPS) + 1);
	return max_u64(core->now_us + quick_turn_us(core), core->following.gives_way_until_us) - core->now_us;
}

/* A member whose log is up to date has asked for a pre-vote. A distant follower leaves it the time for its next request. That time is
 * short, because the candidate may fail too. Repeated requests hold the follower back only until its longest election timeout. */
void raft_succession_candidate_heard(struct raft *core)
{
	struct raft_following *following = &core->following;

	if (core->role != RAFT_FOLLOWER || !following->is_distant || core->leader == RAFT_NO_MEMBER)
		return;
	const uint64_t until_us =
		min_u64(core->now_us + (GIVING_WAY_QUICKS * raft_quick_us(core)), following->heard_us + raft_timeout_max_us(core));

	following->gives_way_until_us = until_us + quick_turn_us(core);
	core->election_deadline_us = max_u64(core->election_deadline_us, following->gives_way_until_us);
}

/* Returns true if this member ends its own pre-vote, because it has granted that of a lower id. Each would otherwise pass with the other's
 * grant, and they would split the votes. The request arrives before its sender's grant, so this member has not counted that yet. */
bool raft_succession_withdraws(const struct raft *core, uint64_t candidate)
{
	return raft_has_succession(core) && core->role == RAFT_PRE_CANDIDATE && candidate < core->options.id;
}

/* Returns how long a member that has withdrawn waits for the other candidate, which may fail too. */
uint64_t raft_succession_withdrawal_us(const struct raft *core)
{
	return (GIVING_WAY_QUICKS * raft_quick_us(core)) + quick_turn_us(core);
}
