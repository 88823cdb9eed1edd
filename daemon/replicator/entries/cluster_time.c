/*
 * Keeps the time of log entries, in milliseconds since 1970, from one clock for the whole cluster. A new leader continues from the last
 * time that it received, by its steady clock. ../README.md, "The time of entries", has the rules.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"

#include <stdlib.h>
#include <syslog.h>

#define SLEW_DIVISOR 1000u
/* If a command's timestamp is more than this far behind this member's cluster time, the cluster time may have been set back. */
#define STEP_BACK_MS 2000u
#define SMALL_STEP_MS 1000
#define ROUNDING_MS 1u
/* The leader does not slew away a lead of up to this size. NTP moves clocks back and forth, and each move forward would need a step. */
#define WANDER_MS 20u
#define STALE_MS 60000u /* an append this far behind both of a member's clocks has waited in a buffer while the member hung */

#define JUMP_MS 2	    /* a smaller change of the wall clock against CLOCK_BOOTTIME can come from rounding */
#define LARGE_LAG_MS 60000u /* a program may keep such a lag instead of stepping it */

#define POLL_US 2000000u
#define URGENT_POLL_US 100000u	      /* while the time is unknown, may lag, or is a recent provisional guess */
#define READING_US 10000000u	      /* a clock reading stays valid for this time after it was requested */
#define DISAGREEMENT_WAIT_US 1000000u /* how long a leader waits for more readings if the clocks disagree */
#define AGREEMENT_MS 1000u
#define PLAUSIBLE_MS 1000000000000u /* the year 2001; an earlier date comes from a clock that was never set */

/* Every running time advances by this clock alone, so that a slew speeds up none of them. */
static uint64_t steady_us(const struct replicator *replica)
{
	return steady_clock_us(&replica->steady, replica->now_us);
}

static struct replica_running_time running_from(const struct replicator *replica, uint64_t time_ms)
{
	return (struct replica_running_time){.ms = time_ms, .at_us = steady_us(replica)};
}

static uint64_t age_ms(const struct replicator *replica, struct replica_running_time time)
{
	return (steady_us(replica) - time.at_us) / 1000u;
}

static uint64_t running_ms(const struct replicator *replica, struct replica_running_time time)
{
	return time.ms + age_ms(replica, time);
}

/* The part of the gradual correction (slew) that has been applied so far. */
static int64_t slewed_ms(const struct replicator *replica)
{
	const struct replica_clock *clock = &replica->clock;
	int64_t most = (int64_t)(age_ms(replica, clock->time) / SLEW_DIVISOR);
	return clock->slew_ms > most ? most : clock->slew_ms < -most ? -most : clock->slew_ms;
}

static uint64_t counted_ms(const struct replicator *replica)
{
	return running_ms(replica, replica->clock.time) + (uint64_t)slewed_ms(replica);
}

uint64_t replica_clock_now_ms(const struct replicator *replica)
{
	const struct replica_clock *clock = &replica->clock;
	if (replica->level < RAFT_LEVEL_CLOCK)
		return max_u64(replica->wall_ms, clock->last_ms);
	return clock->state != REPLICA_TIME_UNKNOWN ? max_u64(counted_ms(replica), clock->last_ms) : clock->last_ms;
}

bool replica_clock_is_waiting(const struct replicator *replica)
{
	return replica->level >= RAFT_LEVEL_CLOCK && replica->clock.state == REPLICA_TIME_UNKNOWN;
}

bool replica_clock_may_lag(const struct replicator *replica)
{
	bool has_compared = replica->poll.majority.at_us != 0;
	return replica->clock.is_inherited && !has_compared && replica->clock.state == REPLICA_TIME_KNOWN && replica_leads(replica);
}

static int64_t wall_offset_ms(const struct replicator *replica, uint64_t now_us)
{
	return (int64_t)(replica->wall_ms - (now_us / 1000u));
}

/* True if the wall clock has been set forward since the last event loop iteration, as happens when a paused virtual machine resumes.
 * CLOCK_BOOTTIME is read again, because a delay between the readings of the two clocks would look the same. */
static bool has_wall_jumped(const struct replicator *replica)
{
	int64_t limit_ms = replica->poll.wall_offset_ms + JUMP_MS;
	return wall_offset_ms(replica, replica->now_us) > limit_ms &&
	       wall_offset_ms(replica, replica_read_clock_us(replica, CLOCK_BOOTTIME)) > limit_ms;
}

bool replica_clock_hides_lag(const struct replicator *replica)
{
	return replica->clock.recorded_lag_ms != NULL && has_wall_jumped(replica);
}

static void set(struct replicator *replica, uint64_t time_ms)
{
	replica->clock.time = running_from(replica, time_ms);
	replica->clock.slew_ms = 0;
}

/* Returns how long ago this event loop iteration has read the clock. A frame may have arrived since, and if the member was paused
 * meanwhile, the frame's time would be ahead of `now_us` by that pause. A fast slew makes the result too large, which
 * can only put a received time behind. */
static uint64_t iteration_ms(const struct replicator *replica)
{
	return span_us(replica->now_us, replica_read_clock_us(replica, CLOCK_BOOTTIME)) / 1000u;
}

/* Converts a time that has just arrived to the beginning of this iteration. 0 stays 0, which means "no time". */
static uint64_t backdate(uint64_t time_ms, uint64_t elapsed_ms)
{
	return time_ms > elapsed_ms ? time_ms - elapsed_ms : min_u64(time_ms, 1);
}

static void forget(struct replica_clock *clock)
{
	clock->state = REPLICA_TIME_UNKNOWN;
	clock->heard_term = 0;
}

/* Following the log ----------------------------------------------------------------------------------- */

/* Keeps this member's time from undoing a step back. A command that is older than the previous entry is such a step. If that entry is
 * recent, so is the step, and the time continues from it. Any other old command may be a step, or late by any amount. */
static void follow_step_back(struct replicator *replica, uint64_t command_ms)
{
	struct replica_clock *clock = &replica->clock;
	uint64_t own_ms = counted_ms(replica);
	bool is_step = command_ms < clock->last_ms;
	bool is_recent = clock->last_ms + STEP_BACK_MS >= own_ms && clock->last_ms <= own_ms + STEP_BACK_MS;

	if (is_step && is_recent) {
		set(replica, command_ms);
		clock->may_have_stepped = true;
	} else if (is_step || command_ms + STEP_BACK_MS < own_ms) {
		forget(clock);
	}
}

void replica_clock_entries(struct replicator *replica, const struct raft_entry *entries, uint32_t n)
{
	struct replica_clock *clock = &replica->clock;

	for (const struct raft_entry *entry = entries; entry < entries + n; entry++) {
		if (entry->type == RAFT_ENTRY_COMMAND && clock->state != REPLICA_TIME_UNKNOWN)
			follow_step_back(replica, entry->time_ms);
		if (replica->level >= RAFT_LEVEL_CLOCK || entry->time_ms > clock->last_ms)
			clock->last_ms = entry->time_ms;
	}
}

void replica_clock_truncate(struct replicator *replica)
{
	struct replica_clock *clock = &replica->clock;

	clock->last_ms = 0; /* the entries that replace the truncated ones set it again */
	if (clock->may_have_stepped)
		forget(clock); /* the step may have been in a truncated entry */
}

void replica_clock_restore(struct replicator *replica, uint64_t time_ms)
{
	replica->clock.last_ms = time_ms;
	forget(&replica->clock);
}

/* True if an append's time is far behind both this member's estimate of the cluster time and its wall clock. The estimate keeps running
 * while the time counts as unknown, so every append of a delayed burst is recognised. */
static bool is_stale(const struct replicator *replica, uint64_t time_ms)
{
	bool has_counted = replica->clock.time.ms != 0;
	return has_counted && time_ms + STALE_MS < min_u64(counted_ms(replica), replica->wall_ms);
}

/* Takes the cluster time only from the leader's newest append. A late or repeated append would set this member's clock back, or undo a
 * deliberate change of the cluster time. Without a leader, nothing would correct that error. */
void replica_clock_receive(struct replicator *replica, const struct wire_message *append)
{
	struct replica_clock *clock = &replica->clock;
	uint64_t round = append->append.round, time_ms = append->append.time_ms;

	if (time_ms == 0 || replica->status.leader != append->from || replica_term(replica) != append->term)
		return;
	if (append->append.prev_index + append->append.n_entries < replica->status.last_index)
		return;
	if (append->term == clock->heard_term &&
	    (round < clock->heard_round || (round == clock->heard_round && time_ms <= clock->heard_ms)))
		return;
	if (is_stale(replica, time_ms)) {
		forget(clock); /* this member's own count is no better, because its clocks may have leapt */
		return;
	}
	clock->heard_term = append->term;
	clock->heard_round = round;
	clock->heard_ms = time_ms;
	clock->may_have_stepped = false;
	clock->state = replica->poll.is_provisional ? REPLICA_TIME_PROVISIONAL : REPLICA_TIME_KNOWN;
	set(replica, backdate(time_ms, iteration_ms(replica)));
}

/* Counting wall clocks -------------------------------------------------------------------------------- */

/*
 * The result of reading the members' wall clocks is a range of times. It begins at the latest time that a quorum of clocks has reached,
 * and ends at the earliest time that a quorum has not passed. A minority of wrong clocks can widen the range, but the true time stays
 * within it. A median would be unsafe: if three of five members reply, two of the three readings may be wrong.
 */

struct tally {
	bool has_majority;
	bool is_clear;	     /* further clock readings would hardly narrow the range from earliest_ms to latest_ms */
	bool counts_joining; /* members that are still joining count too */
	uint64_t earliest_ms, latest_ms;
	uint64_t own_ms;   /* this member's wall clock, clamped to the interval of the reading that gave earliest_ms */
	uint64_t known_ms; /* the latest cluster time that another member reports; 0: none */
};

/* What a wall clock can show now. Another member read its clock at an unknown moment of the round trip. */
struct clock_interval {
	uint64_t low_ms, high_ms;
};

static void insert_sorted(uint64_t *times, unsigned n, uint64_t time_ms)
{
	for (; n > 0 && times[n - 1] > time_ms; n--)
		times[n] = times[n - 1];
	times[n] = time_ms;
}

static bool is_fresh(const struct replicator *replica, uint64_t since_us)
{
	return since_us != 0 && replica->now_us - since_us < READING_US;
}

/* Returns false if there is no fresh reading of the member's clock. */
static bool read_member(const struct replicator *replica, uint64_t id, struct tally *tally, struct clock_interval *ret_wall)
{
	const struct replica_peer *peer = replica_find_peer(replica, id);

	*ret_wall = (struct clock_interval){replica->wall_ms, replica->wall_ms};
	if (peer == NULL)
		return id == replica->options.raft.id;
	if (!is_fresh(replica, peer->reading.asked_us) || peer->reading.asked_us < replica->poll.began_us)
		return false;
	ret_wall->low_ms = running_ms(replica, peer->reading.wall);
	ret_wall->high_ms = ret_wall->low_ms + peer->reading.round_trip_ms + ROUNDING_MS;
	if (peer->reading.time.ms != 0)
		tally->known_ms = max_u64(tally->known_ms, running_ms(replica, peer->reading.time));
	return true;
}

/* The clocks of the voters count, and so do those of joining members that the configuration file lists: after a bootstrap or a restore
 * there is only one voter at first, whose clock must not decide alone. Learners never count, so their absence cannot block the time. */
static struct tally count_clocks(const struct replicator *replica)
{
	const struct raft_config *config = replica_config_or_file(replica);
	unsigned n_counted = 0, n_heard = 0;
	struct tally tally = {0};
	uint64_t lows[RAFT_MEMBERS_MAX] = {0}, highs[RAFT_MEMBERS_MAX] = {0};
	struct clock_interval wall;

	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		bool is_expected =
			member->role == RAFT_MEMBER_JOINING && raft_config_find(&replica->options.file_config, member->id) != NULL;
		if (member->role != RAFT_MEMBER_VOTER && !is_expected)
			continue;
		tally.counts_joining |= is_expected;
		n_counted++;
		if (!read_member(replica, member->id, &tally, &wall))
			continue;
		insert_sorted(lows, n_heard, wall.low_ms);
		insert_sorted(highs, n_heard, wall.high_ms);
		n_heard++;
	}
	unsigned majority = n_counted / 2 + 1;
	if (n_heard < majority)
		return tally;
	tally.has_majority = true;
	tally.earliest_ms = lows[n_heard - majority];
	tally.latest_ms = highs[majority - 1];
	tally.own_ms = max_u64(tally.earliest_ms, min_u64(replica->wall_ms, highs[n_heard - majority]));
	tally.is_clear = n_heard == n_counted || tally.latest_ms - tally.earliest_ms <= AGREEMENT_MS;
	return tally;
}

/* True if the clock readings suffice to start the cluster's time. */
static bool is_decided(struct replicator *replica, const struct tally *tally)
{
	struct replica_poll *poll = &replica->poll;

	if (!tally->has_majority)
		poll->majority_us = 0;
	else if (poll->majority_us == 0)
		poll->majority_us = replica->now_us;
	return tally->has_majority && (tally->is_clear || replica->now_us - poll->majority_us >= DISAGREEMENT_WAIT_US);
}

uint64_t replica_poll_majority_ms(const struct replicator *replica)
{
	struct replica_running_time majority = replica->poll.majority;
	return majority.at_us != 0 && age_ms(replica, majority) < READING_US / 1000u ? running_ms(replica, majority) : 0;
}

/* Clock queries and replies ----------------------------------------------------------------------------- */

/* A query's number is its time, plus a random offset for this start of the member. The monotonic clock begins anew with each boot, so a
 * late reply to a query from before it could otherwise pass for a fresh one. */
static uint64_t number_offset(const struct replicator *replica)
{
	return replica->options.raft.seed;
}

static void send_queries(struct replicator *replica)
{
	const struct raft_config *config = replica_config_or_file(replica);

	replica->poll.asked_us = replica->now_us;
	for (unsigned k = 0; k < config->n_members; k++) {
		struct replica_peer *peer = replica_find_peer(replica, config->members[k].id);
		if (peer == NULL || !replica_knows_level(replica, peer->id))
			continue;
		struct wire_message wire = replica_wire_message(replica, WIRE_CLOCK_QUESTION, peer->id);
		wire.term = replica->poll.term;
		wire.clock_question.number = replica->now_us + number_offset(replica);
		wire.clock_question.provisional = replica->clock.state == REPLICA_TIME_PROVISIONAL;
		wire.clock_question.majority_ms = replica_poll_majority_ms(replica);
		replica_send_wire(replica, &wire);
	}
}

void replica_on_clock_query(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_poll *poll = &replica->poll;
	struct wire_message reply = replica_wire_message(replica, WIRE_CLOCK_ANSWER, wire->from);

	if (replica->status.leader == wire->from && replica_term(replica) == wire->term) {
		uint64_t majority_ms = backdate(wire->clock_question.majority_ms, iteration_ms(replica));
		poll->majority = majority_ms != 0 ? running_from(replica, majority_ms) : (struct replica_running_time){0};
		poll->is_provisional = wire->clock_question.provisional;
	}
	reply.clock_answer.number = wire->clock_question.number;
	/* The clock is read anew, because the leader relies on the reading being newer than its query. */
	reply.clock_answer.wall_ms = min_u64(replica_read_clock_us(replica, CLOCK_REALTIME) / 1000u, REPLICA_TIME_MAX_MS);
	reply.clock_answer.log_ms = replica->clock.last_ms;
	if (replica->level >= RAFT_LEVEL_CLOCK && replica->clock.state == REPLICA_TIME_KNOWN)
		reply.clock_answer.time_ms = replica_clock_now_ms(replica);
	replica_send_wire(replica, &reply);
}

void replica_on_clock_reply(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_peer *peer = frame->peer;
	uint64_t asked_us = wire->clock_answer.number - number_offset(replica);

	if (peer == NULL || asked_us > replica->poll.asked_us || asked_us <= peer->reading.asked_us)
		return;
	/* If the last entries have different times, one of the logs may lack a step of the time. */
	uint64_t time_ms = wire->clock_answer.log_ms == replica->clock.last_ms ? wire->clock_answer.time_ms : 0;
	uint64_t elapsed_ms = iteration_ms(replica);
	peer->reading = (struct replica_reading){.asked_us = asked_us,
						 .round_trip_ms = (span_us(asked_us, replica->now_us) / 1000u) + elapsed_ms + ROUNDING_MS,
						 .wall = running_from(replica, backdate(wire->clock_answer.wall_ms, elapsed_ms)),
						 .time = running_from(replica, backdate(time_ms, elapsed_ms))};
	replica->poll.has_new_reply = true;
	if (replica->level < RAFT_LEVEL_CLOCK)
		replica->level_check_us = replica->now_us; /* raising the level may have waited for this reading */
}

bool replica_poll_allows_rise(struct replicator *replica)
{
	if (replica->level >= RAFT_LEVEL_CLOCK)
		return true;
	struct tally tally = count_clocks(replica);
	if (is_decided(replica, &tally))
		return true;
	if (replica->poll.asked_us == 0 || replica->now_us - replica->poll.asked_us >= URGENT_POLL_US)
		send_queries(replica);
	return false;
}

/* Leading --------------------------------------------------------------------------------------------- */

uint64_t replica_clock_for_append(const struct replicator *replica, uint64_t commit)
{
	if (replica->level < RAFT_LEVEL_CLOCK || replica_clock_is_waiting(replica) || commit < replica->clock.publish_index)
		return 0;
	return replica_clock_now_ms(replica);
}

/* Starts the leader's clock at time_ms, or at the timestamp of the last log entry if that timestamp is later. */
static void start(struct replicator *replica, enum replica_time_state state, uint64_t time_ms)
{
	replica->clock.state = state;
	replica->counted.time_steps++;
	set(replica, max_u64(time_ms, replica->clock.last_ms));
}

/* Marks the leader's time as one that may lag, until a new poll has compared it with a quorum's clocks. */
static void doubt_time(struct replicator *replica)
{
	replica->clock.is_inherited = true;
	replica->poll.majority.at_us = 0;
	replica->poll.term = 0;
}

/* Called for the first entry of this leader's term. */
static void begin_term(struct replicator *replica, uint64_t index)
{
	struct replica_clock *clock = &replica->clock;

	clock->may_have_stepped = true;
	/* Appends carry no time until this entry commits, because uncommitted entries of earlier terms may have stepped it. */
	clock->publish_index = index;
	doubt_time(replica); /* the former leader's result may have waited in a buffer */
	if (clock->state != REPLICA_TIME_UNKNOWN)
		set(replica, replica_clock_now_ms(replica));
}

uint64_t replica_clock_stamp(struct replicator *replica, uint64_t index, const struct raft_entry *entry)
{
	uint64_t before_index;
	const struct raft_config *before = raft_config_at(replica->core, index - 1, &before_index);

	if (entry->type == RAFT_ENTRY_NOOP)
		begin_term(replica, index);
	if (replica->level < RAFT_LEVEL_CLOCK || (before != NULL && before->level >= RAFT_LEVEL_CLOCK))
		return replica_clock_now_ms(replica);
	/* This entry starts the shared clock. The time may jump back here, which is harmless because no key has a TTL yet. */
	replica->clock.state = REPLICA_TIME_KNOWN;
	struct tally tally = count_clocks(replica);
	set(replica, tally.has_majority ? tally.own_ms : replica->wall_ms);
	return replica->clock.time.ms;
}

/* Makes the leader's time approach target_ms at a rate of 0.1 %. */
static void slew(struct replicator *replica, uint64_t target_ms)
{
	struct replica_clock *clock = &replica->clock;
	/* Only whole seconds count, because the correction for part of a second would be rounded away. */
	uint64_t passed_ms = age_ms(replica, clock->time) / SLEW_DIVISOR * SLEW_DIVISOR;

	clock->time.ms += passed_ms + (uint64_t)slewed_ms(replica);
	clock->time.at_us += passed_ms * 1000u;
	clock->slew_ms = (int64_t)(target_ms - running_ms(replica, clock->time));
}

/*
 * While NTP runs a quorum's clocks fast, every poll finds a small lag. Such a repeated step is logged as a lasting condition. It triggers
 * no poll, because distant members would then cause a step in every round trip.
 *
 * A change of leader causes small steps too: the inherited time lags, and each reply to the first poll can reveal more of that lag. So a
 * step from before the end of this term's first poll interval is no evidence of NTP.
 */
void replica_clock_step(struct replicator *replica, int64_t step_ms)
{
	bool repeats = step_ms > 0 && step_ms < SMALL_STEP_MS && is_fresh(replica, replica->clock.stepped_us);

	if (repeats && replica->clock.stepped_us >= replica->poll.began_us + POLL_US)
		replica_log_lasting(
			replica, ABOUT_NOTHING, LOG_NOTICE, "time-stepped",
			"stepped the cluster's time forward again, by 0.%03lld s. Such steps repeat while NTP corrects the hosts' clocks",
			llabs(step_ms));
	else
		replica_log(replica, LOG_NOTICE, "time-stepped", "stepped the cluster's time %s by %lld.%03lld s",
			    step_ms < 0 ? "back" : "forward", llabs(step_ms) / 1000, llabs(step_ms) % 1000);
	if (!repeats)
		replica->poll.due_us = replica->now_us; /* poll at once, so that the followers learn of the time change */
	replica->clock.stepped_us = replica->now_us;
	replica->clock.is_inherited = false;
	start(replica, REPLICA_TIME_KNOWN, replica->clock.last_ms);
}

/* Starts the leader's clock from the cluster time that another member reports. If no member knows that time, all members were down, and
 * the wall clocks are used because only they have measured the downtime. A recorded lag is no part of that downtime. */
static void start_time(struct replicator *replica, const struct tally *tally)
{
	const struct replica_clock *clock = &replica->clock;
	uint64_t own_ms = replica_clock_now_ms(replica);
	bool waits = clock->state == REPLICA_TIME_UNKNOWN;
	uint64_t time_ms = tally->earliest_ms;

	/* The quorum's wall clocks cap another member's time, unless they are behind the log: then they were never set. */
	if (waits && tally->known_ms != 0)
		time_ms = tally->known_ms > tally->latest_ms && tally->latest_ms >= own_ms ? tally->latest_ms : tally->known_ms;
	else if (waits && own_ms != 0 && own_ms < PLAUSIBLE_MS && time_ms >= PLAUSIBLE_MS)
		time_ms = own_ms; /* the log is from a clock that was never set; following the clocks would skip decades */
	else if (clock->recorded_lag_ms != NULL)
		time_ms -= min_u64(time_ms, clock->recorded_lag_ms(replica->machine_arg, own_ms));
	start(replica, REPLICA_TIME_KNOWN, max_u64(time_ms, own_ms));
	replica->poll.due_us = replica->now_us; /* the next poll sends the new time to the followers */
}

/* True if start_time would need the recorded lag, and an entry that changes it may still be unapplied. */
static bool awaits_recorded_lag(const struct replicator *replica, const struct tally *tally)
{
	bool is_reported = replica->clock.state == REPLICA_TIME_UNKNOWN && tally->known_ms != 0;
	return replica->clock.recorded_lag_ms != NULL && !is_reported && replica->applied < replica->status.term_start;
}

static void find_time(struct replicator *replica, const struct tally *tally)
{
	const struct replica_poll *poll = &replica->poll;
	bool has_waited = replica->status.n_voters == 1 || replica->now_us - poll->began_us >= DISAGREEMENT_WAIT_US;
	uint64_t own_ms = replica_clock_now_ms(replica);

	if (!is_decided(replica, tally)) {
		if (!tally->has_majority && tally->counts_joining && has_waited && replica->clock.state == REPLICA_TIME_UNKNOWN)
			start(replica, REPLICA_TIME_PROVISIONAL, own_ms);
	} else if (awaits_recorded_lag(replica, tally)) {
		replica->poll.has_new_reply = true; /* so the next iteration counts the clocks again */
	} else {
		start_time(replica, tally);
	}
}

/*
 * Finds the nearest time that a quorum's clocks allow, and slews towards it. Only the program can step to that time, because it must move
 * its timers along (replicator_step_time).
 *
 * An inherited time lags by the delay of the last append, which a reading is too coarse to show. Until that lag is gone, the leader's own
 * clock therefore decides within the readings. If that clock is wrong, it can put the time ahead by one round trip, and only once
 * for each election or jump. The same clock measures a large lag, because the program must notice exactly when that lag grows.
 */
static void follow_majority(struct replicator *replica, const struct tally *tally)
{
	struct replica_clock *clock = &replica->clock;
	uint64_t time_ms = replica_clock_now_ms(replica);
	bool lacks_joining = tally->counts_joining && replica->now_us - replica->poll.began_us >= DISAGREEMENT_WAIT_US;

	if (!tally->has_majority) {
		clock->is_inherited &= !lacks_joining;
		slew(replica, time_ms);
		return;
	}
	clock->is_inherited &= tally->own_ms > time_ms + ROUNDING_MS + ROUNDING_MS;
	bool lags_far = tally->earliest_ms > time_ms + LARGE_LAG_MS;
	uint64_t least_ms = clock->is_inherited || lags_far ? tally->own_ms : tally->earliest_ms;
	uint64_t target_ms = min_u64(max_u64(time_ms, least_ms), tally->latest_ms);
	replica->poll.majority = running_from(replica, target_ms);
	slew(replica, max_u64(target_ms, min_u64(time_ms, target_ms + WANDER_MS)));
}

/*
 * A leader that knows the time polls clocks at once, because writes wait for the replies. Any other leader begins when its first entry is
 * committed. A quorum then has the same log as the leader, so the cluster times that those members report are usable.
 */
static bool is_polling(const struct replicator *replica)
{
	if (!replica_leads(replica) || replica->level < RAFT_LEVEL_CLOCK)
		return false;
	return replica->clock.state == REPLICA_TIME_KNOWN || replica->status.term_committed || replica->status.n_voters == 1;
}

void replica_tick_clock_poll(struct replicator *replica)
{
	struct replica_poll *poll = &replica->poll;

	if (poll->term != 0 && has_wall_jumped(replica))
		doubt_time(replica);
	poll->wall_offset_ms = wall_offset_ms(replica, replica->now_us);
	if (!is_polling(replica)) {
		poll->term = 0;
		return;
	}
	if (poll->term != replica_term(replica)) {
		poll->term = replica_term(replica);
		poll->began_us = poll->due_us = replica->now_us;
		poll->majority_us = 0;
	}
	if (!poll->has_new_reply && replica->now_us < poll->due_us)
		return;
	poll->has_new_reply = false;
	struct tally tally = count_clocks(replica);
	if (replica->clock.state != REPLICA_TIME_KNOWN)
		find_time(replica, &tally);
	bool is_known = replica->clock.state == REPLICA_TIME_KNOWN;
	poll->is_provisional = replica->clock.state == REPLICA_TIME_PROVISIONAL;
	if (is_known)
		follow_majority(replica, &tally);
	if (replica->now_us < poll->due_us)
		return;
	bool is_urgent = is_known ? replica_clock_may_lag(replica) : !poll->is_provisional || is_fresh(replica, poll->began_us);
	poll->due_us = replica->now_us + (is_urgent ? URGENT_POLL_US : POLL_US);
	send_queries(replica);
}
