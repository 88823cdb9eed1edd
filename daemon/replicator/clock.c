/*
 * The time that entries carry: milliseconds since 1970, by one clock for the whole cluster. README.md, "The time of entries", has the rules.
 *
 * Below feature level RAFT_LEVEL_CLOCK a leader stamps its wall clock, and never a time before that of the entry before. From that level on
 * it counts on from the time that it heard last, with the clock that its timeouts use. Appends carry the leader's time, so every member could
 * go on with it. clock_poll.c decides how wall clocks start and correct it.
 *
 * An entry can step the time, and the state machine moves its deadlines in the same entry. The time from one side of a step must therefore
 * never date entries of a log from the other side. So a leader tells only a time whose steps are committed, and a member forgets its time
 * when its log may have passed a step, or lost one.
 *
 * What this must not know: who reads the time.
 */
#include "daemon/replicator/clock.h"

#include "daemon/replicator/clock_poll.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/level.h"

#include "daemon/transport/wire.h"

#include <stdlib.h>

#define SLEW_DIVISOR 1000u
#define STEP_BACK_MS 2000u /* a new command that is this much older than the member's time may be a step back */

static bool has_steps(const struct replica *replica)
{
	return replica->level >= RAFT_LEVEL_MAJORITY_TIME;
}

/* The part of the slew that has taken effect. */
static int64_t slewed_ms(const struct replica *replica)
{
	const struct replica_clock *clock = replica->clock;
	int64_t most = (int64_t)((replica->now_us - clock->time.at_us) / 1000u / SLEW_DIVISOR);
	return clock->slew_ms > most ? most : clock->slew_ms < -most ? -most : clock->slew_ms;
}

static uint64_t counted_ms(const struct replica *replica)
{
	return replica_running_ms(replica, replica->clock->time) + (uint64_t)slewed_ms(replica);
}

uint64_t replica_clock_now_ms(const struct replica *replica)
{
	const struct replica_clock *clock = replica->clock;
	uint64_t time_ms = !clock->shared			  ? replica->wall_ms
			   : clock->state != REPLICA_TIME_UNKNOWN ? counted_ms(replica)
								  : 0;
	return time_ms > clock->last_ms ? time_ms : clock->last_ms;
}

bool replica_clock_is_waiting(const struct replica *replica)
{
	return replica->clock->shared && replica->clock->state == REPLICA_TIME_UNKNOWN;
}

static void set(struct replica *replica, uint64_t time_ms)
{
	replica->clock->time = (struct replica_running_time){.ms = time_ms, .at_us = replica->now_us};
	replica->clock->slew_ms = 0;
}

static void forget(struct replica_clock *clock)
{
	clock->state = REPLICA_TIME_UNKNOWN;
	clock->heard_term = 0;
}

/* Following the log ------------------------------------------------------------------------------------ */

static bool raises(const struct replica_clock *clock, const struct raft_entry *entry)
{
	return !clock->shared && entry->type == RAFT_ENTRY_CONFIG &&
	       raft_config_level(entry->data, entry->size) >= RAFT_LEVEL_CLOCK;
}

void replica_clock_entries(struct replica *replica, uint64_t first_index, const struct raft_entry *entries, uint32_t n)
{
	struct replica_clock *clock = replica->clock;
	uint64_t own_ms = has_steps(replica) && clock->state != REPLICA_TIME_UNKNOWN ? counted_ms(replica) : 0;

	for (uint32_t k = 0; k < n; k++) {
		const struct raft_entry *entry = &entries[k];
		if (raises(clock, entry)) {
			clock->shared = true;
			clock->set_index = first_index + k;
		}
		if (clock->shared || entry->time_ms > clock->last_ms)
			clock->last_ms = entry->time_ms;
		if (entry->type == RAFT_ENTRY_COMMAND && entry->time_ms + STEP_BACK_MS < own_ms)
			forget(clock);
	}
}

void replica_clock_truncate(struct replica *replica, uint64_t from)
{
	struct replica_clock *clock = replica->clock;

	clock->last_ms = 0; /* the new entries set it */
	if (clock->has_led)
		forget(clock); /* its time may rest on a step that is lost */
	if (clock->set_index == 0 || from > clock->set_index)
		return;
	clock->shared = false;
	clock->set_index = 0;
}

void replica_clock_restore(struct replica *replica, uint64_t time_ms, unsigned level)
{
	replica->clock->shared = level >= RAFT_LEVEL_CLOCK;
	replica->clock->set_index = 0;
	replica->clock->last_ms = time_ms;
	if (level >= RAFT_LEVEL_MAJORITY_TIME)
		forget(replica->clock);
}

/* Only the newest append counts. An old one that arrives late, or again, would set the clock back, or undo a step. That would be the last
 * word if the leader is gone. */
void replica_clock_hear(struct replica *replica, const struct wire_message *append)
{
	struct replica_clock *clock = replica->clock;
	struct raft_status status;
	uint64_t round = append->append.round, time_ms = append->append.time_ms;

	raft_get_own_status(replica->core, &status);
	if (status.leader != append->from || status.hard_state.term != append->term)
		return;
	if (has_steps(replica) && append->append.prev_index + append->append.n_entries < status.last_index)
		return;
	if (append->term == clock->heard_term &&
	    (round < clock->heard_round || (round == clock->heard_round && time_ms <= clock->heard_ms)))
		return;
	clock->heard_term = append->term;
	clock->heard_round = round;
	clock->heard_ms = time_ms;
	clock->has_led = false;
	clock->state = replica_poll_is_provisional(replica) ? REPLICA_TIME_PROVISIONAL : REPLICA_TIME_KNOWN;
	set(replica, time_ms);
}

/* Leading ---------------------------------------------------------------------------------------------- */

uint64_t replica_clock_tell(const struct replica *replica, uint64_t commit)
{
	if (replica->level < RAFT_LEVEL_CLOCK || replica_clock_is_waiting(replica) ||
	    commit < replica->clock->tell_index)
		return 0;
	return replica_clock_now_ms(replica);
}

void replica_clock_start(struct replica *replica, enum replica_time_state state, uint64_t time_ms)
{
	struct replica_clock *clock = replica->clock;

	clock->state = state;
	clock->n_steps++;
	set(replica, time_ms > clock->last_ms ? time_ms : clock->last_ms);
}

/* The first entry of this leader's term. */
static void begin_term(struct replica *replica, uint64_t index)
{
	struct replica_clock *clock = replica->clock;

	clock->has_led = true;
	clock->tell_index = has_steps(replica) ? index : 0; /* entries before it may be steps that are not committed */
	if (clock->state != REPLICA_TIME_UNKNOWN)
		set(replica, replica_clock_now_ms(replica));
	else if (clock->shared && replica_agreed_level(replica) < RAFT_LEVEL_MAJORITY_TIME)
		replica_clock_start(replica, REPLICA_TIME_KNOWN, replica->wall_ms); /* it may ask no other clock */
}

uint64_t replica_clock_stamp(struct replica *replica, uint64_t index, const struct raft_entry *entry)
{
	if (entry->type == RAFT_ENTRY_NOOP)
		begin_term(replica, index);
	if (!raises(replica->clock, entry))
		return replica_clock_now_ms(replica);
	/* No key has a deadline yet, so the time may go back, too. */
	replica->clock->state = REPLICA_TIME_KNOWN;
	bool has_asked = raft_config_level(entry->data, entry->size) >= RAFT_LEVEL_MAJORITY_TIME;
	set(replica, has_asked ? replica_poll_first_time_ms(replica) : replica->wall_ms);
	return replica->clock->time.ms;
}

void replica_clock_slew(struct replica *replica, uint64_t target_ms)
{
	struct replica_clock *clock = replica->clock;
	/* Whole units of the slew only, so that no fraction of a millisecond is lost. */
	uint64_t passed_ms = (replica->now_us - clock->time.at_us) / 1000u / SLEW_DIVISOR * SLEW_DIVISOR;

	clock->time.ms += passed_ms + (uint64_t)slewed_ms(replica);
	clock->time.at_us += passed_ms * 1000u;
	clock->slew_ms = (int64_t)(target_ms - replica_running_ms(replica, clock->time));
}

void replica_clock_step(struct replica *replica, int64_t step_ms)
{
	replica_log(replica, 5, "time-stepped", "stepped the cluster's time %s by %lld s",
		    step_ms < 0 ? "back" : "forward", llabs(step_ms) / 1000);
	replica_poll_soon(replica);
	replica_clock_start(replica, REPLICA_TIME_KNOWN, replica->clock->last_ms);
}
