/*
 * The time in entries (daemon/replicator/entries/clock.c). It never goes back along the log, except in an entry that steps it, and in the one that
 * raises the cluster to RAFT_LEVEL_CLOCK. A leader that knows the time counts on from it, whatever the wall clocks show. From
 * RAFT_LEVEL_MAJORITY_TIME on no entry is dated later than the clocks of a majority have ever been, so no key goes before that.
 */
#include "tests/sim/check.h"

#include "daemon/transport/wire.h"

#include <inttypes.h>

#define LEAPS_MS 600000u /* clocks of members leap by less between two entries; wall clocks jump by hours */
#define AWAY_MS 5000u	 /* a frame may be under way for so long, and the time that it has */
#define READ_MS 60000u	 /* a turn may be a long one, and begins with reading the clock */

static unsigned level_of(const struct sim_checks *checks, uint32_t config)
{
	return config > 0 ? checks->configs[config].config.level : RAFT_LEVEL_MIN;
}

static uint64_t distance(uint64_t a, uint64_t b)
{
	return a > b ? a - b : b - a;
}

/* 0: it is not known yet. */
static unsigned leader_of(const struct sim_checks *checks, uint64_t term)
{
	return term < checks->terms_capacity ? checks->terms[term].leader : 0;
}

/* The time that the cluster has at least by now, if it went on from there. */
static uint64_t least_ms(const struct sim *sim, const struct sim_pace *pace)
{
	return pace->ms + (sim->now_us - pace->us) / 1000 / 2;
}

/* Every later leader has an entry of that term, or of a later one. Leaders commit entries of their own term only. */
static bool is_settled(const struct sim_checks *checks, uint64_t term)
{
	return checks->committed_last > 0 && sim_committed(checks, checks->committed_last)->term >= term;
}

/*
 * A change of the leader must not make keys last longer, so the time goes on between two entries at least half as fast as the world's. Clocks
 * drift by at most half. Two kinds of leaders may be behind: one that has heard of no time since its start may begin with the time of its
 * log, and one that was paused in this turn uses the time from before the pause.
 *
 * Until an entry of a new leader is committed, other members may know only the time of the leader before it. The new leader may be hours
 * ahead, if it has heard of no time and begins with its wall clock. Both times are right until then, and the earlier one counts.
 *
 * A leader may go on writing after the next one was elected. Those entries are never committed, and do not count.
 */
static void check_pace(struct sim *sim, const char *where, const struct sim_entry *previous,
		       const struct raft_entry *entry)
{
	struct sim_checks *checks = sim->checks;
	if (entry->term < checks->terms_last)
		return;
	struct sim_pace from = is_settled(checks, checks->pace.term) ? checks->pace : checks->earlier;
	unsigned leader = leader_of(checks, entry->term);
	bool shared = level_of(checks, previous->config) >= RAFT_LEVEL_CLOCK;
	bool paused = leader != 0 && sim->members[leader - 1].stopped_us != 0;
	bool knows = shared && leader != 0 && sim->members[leader - 1].time.is_known && !paused;
	if (knows && !checks->clocks_leapt && sim->counts.time_steps == 0 &&
	    entry->time_ms + AWAY_MS < least_ms(sim, &from))
		sim_fail(sim,
			 "%s: time stands still: entry %" PRIu64 " of member %u is %" PRId64
			 " ms after an earlier one, and %" PRIu64 " have passed",
			 where, previous->index + 1, leader, (int64_t)(entry->time_ms - from.ms),
			 (sim->now_us - from.us) / 1000);
	checks->pace = (struct sim_pace){.term = entry->term, .ms = entry->time_ms, .us = sim->now_us};
	checks->earlier = entry->time_ms > least_ms(sim, &from) ? from : checks->pace;
}

/*
 * A leader counts on from the time that it heard last, or from its log's if that is later. The latest time in any log does not count: a
 * leader that has heard of no time may begin hours ahead, and die before anybody follows it. Nobody may come to that time later, not even
 * that member, once it has lost those entries and followed another leader.
 */
static void check_jump(struct sim *sim, const char *where, const struct sim_entry *previous,
		       const struct raft_entry *entry, unsigned leader)
{
	const struct sim_time *time = &sim->members[leader - 1].time;
	uint64_t passed_ms = (sim->now_us - time->us) / 1000;
	uint64_t latest_ms = time->ms + 2 * passed_ms + (sim->checks->clocks_leapt ? LEAPS_MS : AWAY_MS);
	if (time->is_known && entry->time_ms > latest_ms && entry->time_ms > previous->time_ms)
		sim_fail(sim,
			 "%s: time jumps: entry %" PRIu64 " of member %u is %" PRIu64
			 " ms after the time that it knew, and only %" PRIu64 " have passed",
			 where, previous->index + 1, leader, entry->time_ms - time->ms, passed_ms);
}

/* How far the clocks of so many members have been ahead of the true time, each at some moment. */
static int64_t most_ahead_ms(const struct sim *sim, unsigned n)
{
	int64_t found_ms = 0;
	for (unsigned k = 0; k < sim_members(sim); k++) {
		int64_t ahead_ms = sim->members[k].clock.most_ahead_ms;
		unsigned n_reached = 0;
		for (unsigned j = 0; j < sim_members(sim); j++)
			n_reached += sim->members[j].clock.most_ahead_ms >= ahead_ms;
		if (n_reached >= n && ahead_ms > found_ms)
			found_ms = ahead_ms;
	}
	return found_ms;
}

/* Every configuration file has the founders, so a majority is at least one of them. The clocks of the timeouts drift and leap. */
static void check_majority(struct sim *sim, const char *where, const struct sim_entry *previous, int64_t ahead_ms)
{
	int64_t allowed_ms = most_ahead_ms(sim, (unsigned)sim->plan.members / 2 + 1);
	if (previous->stepped_ahead_ms > allowed_ms)
		allowed_ms = previous->stepped_ahead_ms;
	if (ahead_ms > allowed_ms + (int64_t)(READ_MS + sim->now_us / 1000 / 2 + sim->checks->leapt_ms))
		sim_fail(sim,
			 "%s: keys go early: entry %" PRIu64 " is %" PRId64
			 " ms ahead of the true time, and a majority's clocks and steps allow %" PRId64,
			 where, previous->index + 1, ahead_ms, allowed_ms);
}

static bool is_step(const struct sim_checks *checks, const struct sim_entry *previous, const struct raft_entry *entry)
{
	for (unsigned k = 0; k < SIM_STEPS_KEPT; k++)
		if (checks->stepped_ms[k] == entry->time_ms && entry->time_ms != previous->time_ms)
			return entry->type == RAFT_ENTRY_COMMAND;
	return false;
}

/* The leader asks the others for the time, or has done so since its last entry. */
static bool has_asked(struct sim *sim, unsigned leader)
{
	struct sim_member *member = &sim->members[leader - 1];
	struct replicator_status status;
	if (member->replica == NULL)
		return true;
	replica_get_status(member->replica, &status);
	bool has_started = status.time_steps != member->time.n_steps;
	member->time.n_steps = status.time_steps;
	return status.level_max >= RAFT_LEVEL_MAJORITY_TIME && status.level_held == 0 &&
	       (has_started || status.time_ms == 0);
}

int64_t sim_check_time(struct sim *sim, const char *where, const struct sim_entry *previous,
		       const struct raft_entry *entry, uint32_t config)
{
	struct sim_checks *checks = sim->checks;
	unsigned level = level_of(checks, previous->config), leader = leader_of(checks, entry->term);
	bool sets = level < RAFT_LEVEL_CLOCK && level_of(checks, config) >= RAFT_LEVEL_CLOCK;
	bool sets_by_majority = sets && level_of(checks, config) >= RAFT_LEVEL_MAJORITY_TIME;
	bool steps = is_step(checks, previous, entry);
	int64_t ahead_ms = (int64_t)(entry->time_ms - sim_clock_true_ms(sim));

	if (sets && !sets_by_majority && leader != 0 &&
	    distance(entry->time_ms, sim_clock_wall_ms(sim, leader - 1)) > READ_MS)
		sim_fail(sim, "%s: entry %" PRIu64 " sets the clock to %" PRIu64 ", and its leader's shows %" PRIu64,
			 where, previous->index + 1, entry->time_ms, sim_clock_wall_ms(sim, leader - 1));
	if (!sets && !steps && entry->time_ms < previous->time_ms)
		sim_fail(sim, "%s: time goes back along the log: entry %" PRIu64 " at %" PRIu64 " after %" PRIu64,
			 where, previous->index + 1, entry->time_ms, previous->time_ms);
	if (leader != 0 && (has_asked(sim, leader) || steps))
		sim->members[leader - 1].time.is_known = false;
	if (level >= RAFT_LEVEL_CLOCK && leader != 0)
		check_jump(sim, where, previous, entry, leader);
	check_pace(sim, where, previous, entry);
	if (steps)
		return ahead_ms;
	if (sets_by_majority && !checks->has_bootstrapped) {
		check_majority(sim, where, &(struct sim_entry){.index = previous->index}, ahead_ms);
		return 0;
	}
	if (level < RAFT_LEVEL_MAJORITY_TIME)
		return most_ahead_ms(sim, 1);
	check_majority(sim, where, previous, ahead_ms);
	return previous->stepped_ahead_ms;
}

/* All wall clocks have been right for a while. A time that is still wrong must be known to be, so that an operator can correct it. */
void sim_check_time_calm(struct sim *sim, const struct replicator_status *leader)
{
	uint64_t majority_ms = leader->time_ms + (uint64_t)leader->majority_ahead_ms;
	if (!leader->majority_heard || distance(majority_ms, sim_clock_true_ms(sim)) > AWAY_MS)
		sim_fail(sim,
			 "liveness: leader %" PRIu64 " takes the majority's time to be %" PRIu64 ", and it is %" PRIu64,
			 leader->id, leader->majority_heard ? majority_ms : 0, sim_clock_true_ms(sim));
}

void sim_check_time_heard(struct sim *sim, unsigned number, const struct wire_message *append)
{
	const struct sim_checks *checks = sim->checks;
	struct sim_time *time = &sim->members[number].time;
	uint64_t time_ms = append->append.time_ms;
	/* An append that waited while its receiver was down has an old time. When no newer one follows, nobody knows how long the outage
	 * was. */
	if (time_ms + AWAY_MS >= least_ms(sim, &checks->pace))
		time->from = append->from;
	if (append->term > time->heard_term || (append->term == time->heard_term && time_ms > time->heard_ms)) {
		time->heard_from = append->from;
		time->heard_term = append->term;
		time->heard_ms = time_ms;
		time->is_news = true;
	}
	if (append->append.n_entries == 0 && time_ms > time->beat.ms)
		time->beat = (struct sim_beat){.term = append->term, .index = append->append.prev_index, .ms = time_ms};
}

/* While its log stays as it is, a follower's time does not fall behind a heartbeat that it has taken: older ones come late, or again. */
static void check_late_heartbeat(struct sim *sim, unsigned number, const struct raft_status *before,
				 const struct raft_status *after)
{
	struct sim_member *member = &sim->members[number];
	const struct sim_beat beat = member->time.beat, taken = member->time.taken;
	struct replicator_status status;
	member->time.beat.ms = 0;
	if (beat.ms == 0 || member->replica == NULL || sim->counts.time_steps > 0 || after->role == RAFT_LEADER ||
	    after->leader == RAFT_NO_MEMBER || before->level < RAFT_LEVEL_CLOCK ||
	    before->hard_state.term != after->hard_state.term || before->commit != after->last_index)
		return;
	replica_get_status(member->replica, &status);
	if (taken.term == after->hard_state.term && taken.index == after->last_index && status.time_ms != 0 &&
	    status.time_ms < taken.ms)
		sim_fail(sim, "member %u sets its time back to %" PRIu64 ", and its leader has told it %" PRIu64,
			 number + 1, status.time_ms, taken.ms);
	if (beat.term == after->hard_state.term && beat.index == after->last_index && status.time_ms >= beat.ms &&
	    (beat.ms > taken.ms || beat.term != taken.term))
		member->time.taken = beat;
}

static void know(struct sim *sim, unsigned number, uint64_t time_ms)
{
	struct sim_member *member = &sim->members[number];
	bool paused = member->stopped_us != 0; /* then it counts on from before the pause */
	if (time_ms != member->time.ms && !paused)
		member->time.us = sim->now_us;
	member->time.ms = time_ms;
}

/* After the entries of this turn were looked at. */
void sim_check_time_turn(struct sim *sim, unsigned number, const struct raft_status *before,
			 const struct raft_status *after)
{
	const struct sim_checks *checks = sim->checks;
	struct sim_time *time = &sim->members[number].time;
	bool leads_on = before->role == RAFT_LEADER && after->role == RAFT_LEADER && before->level >= RAFT_LEVEL_CLOCK;
	if (leads_on || (after->leader != RAFT_NO_MEMBER && after->leader == time->from))
		time->is_known = true;
	check_late_heartbeat(sim, number, before, after);
	bool news = time->is_news;
	time->is_news = false;
	if (after->role == RAFT_LEADER) {
		const struct sim_entry *last = sim_entry(checks, sim_log_last(checks, &checks->members[number].log));
		if (last->term == after->hard_state.term)
			know(sim, number, last->time_ms);
		return;
	}
	/* It may have followed that leader for a part of the turn, or not at all. Then the later time counts, and it counts on itself. */
	bool follows = after->leader == time->heard_from && after->hard_state.term == time->heard_term;
	if (news && (follows || time->heard_ms > time->ms + (sim->now_us - time->us) / 1000))
		know(sim, number, time->heard_ms);
}
