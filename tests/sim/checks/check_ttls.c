/*
 * Checks that the cluster time ends no TTL or lease early (docs/reference/guarantees.md, "TTLs, locks and leases").
 *
 * While a quorum's clocks are right, the bounds are tight: no write is stamped with a time behind the true time, and no entry with a time
 * ahead of it. Whatever happens between a write and the expiry of its key, the TTL has then really passed.
 *
 * However the wall clocks are set, keys age at most 0.1 % faster than the true time, until a leader has to take its time from those clocks.
 * If NTP slews clocks, that bound is 0.5 %. A step of the time never ages a lease.
 *
 * Suspensions of hosts let the time lag by any amount. If all wall clocks are right, no key may then age faster than the true time from its
 * write on, whatever members restart.
 *
 * These bounds are expectations, but an error of more than EARLY_MAX_MS is a broken promise. A miss never widens a bound, so several small
 * errors that add up break the promise, too.
 */
#include "tests/sim/checks/check.h"

#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/untagged.h"
#include "kv/store/lease.h"

#include <inttypes.h>

/* raftd accepts a write while it measures a lag of up to 2 ms. Three running times can each hide one more millisecond, because they are
 * rounded down at different moments: a member's clock reading, the quorum's time, and the cluster time. */
#define STAMP_ROUNDING_MS (2 + 3)
/* A TTL can end 1 ms earlier than the lag of its timestamp suggests, because that lag is measured in whole milliseconds. */
#define TTL_ROUNDING_MS (STAMP_ROUNDING_MS + 1)
#define ROUNDING_MS 2 /* times are whole milliseconds, and each member rounds them down */
#define MARGIN_MS 4
/* A TTL or lease may end at most this early. That is a tenth of the smallest safety margin in leases.md, because clients need the
 * rest of that margin for clock drift. */
#define EARLY_MAX_MS 100
#define SLEW_DIVISOR 1000
#define READING_US 10000000u	 /* a leader counts a clock reading for this long */
#define JOINING_WAIT_US 1000000u /* a leader waits this long for the clocks of joining members */

static uint64_t elapsed_ms(uint64_t from_ms, uint64_t to_ms)
{
	return to_ms > from_ms ? to_ms - from_ms : 0;
}

static unsigned count_wrong_clocks(const struct sim *sim)
{
	unsigned n = 0;
	for (unsigned k = 0; k < sim_members(sim); k++)
		n += sim->members[k].clock.was_wrong;
	return n;
}

bool sim_quorum_was_right(const struct sim *sim)
{
	unsigned n_wrong = count_wrong_clocks(sim);
	if (sim->checks->pace_was_wrong || sim->checks->was_slewed || sim->checks->was_suspended)
		return false;
	/* After a forced bootstrap, the cluster may have taken its time from a single clock. */
	return n_wrong == 0 || (2 * n_wrong < sim_fewest_clocks(sim) && !sim->checks->has_bootstrapped);
}

/* True if slews were the only fault of the clocks, and cannot excuse an early expiry. They can if a leader had to take its time from the
 * wall clocks. */
static bool must_withstand_slews(const struct sim *sim)
{
	const struct sim_checks *checks = sim->checks;
	return !checks->pace_was_wrong && !checks->was_suspended && !checks->time_was_started && count_wrong_clocks(sim) == 0;
}

/* The margin is added only now, because the write that sets a TTL can meet a lag that was unknown when its request was sent. */
bool sim_ttl_may_have_ended(const struct sim *sim, uint64_t ends_us)
{
	if (sim->checks->was_slewed) /* The simulated TTLs are so short that EARLY_MAX_MS includes 0.5 % of them. */
		return !must_withstand_slews(sim) || sim->now_us + ((uint64_t)EARLY_MAX_MS * 1000) >= ends_us;
	uint64_t margin_ms = sim->checks->has_time_error ? EARLY_MAX_MS : TTL_ROUNDING_MS;
	return !sim_quorum_was_right(sim) || sim->now_us + ((sim->checks->excused_lag_ms + margin_ms) * 1000) >= ends_us;
}

/* Records an error of the cluster time, without the part that the manual allows, and fails the run if it exceeds EARLY_MAX_MS. A smaller
 * error can still end TTLs early, so the simulated clients tolerate EARLY_MAX_MS from now on, for all such errors together. */
static void record_time_error(struct sim *sim, const char *what, uint64_t error_ms)
{
	if (error_ms > EARLY_MAX_MS)
		sim_fail(sim, "%s by %" PRIu64 " ms, but nothing may expire more than %d ms early", what, error_ms, EARLY_MAX_MS);
	sim->checks->has_time_error = true;
}

/* Entries --------------------------------------------------------------------------------------------- */

/* Returns the longest round trip of the leader's clock readings, including the part of its event loop iteration that has passed. */
static int64_t longest_round_trip_ms(const struct sim *sim, unsigned number)
{
	const struct replicator *replica = sim->members[number].replica;
	uint64_t longest_us = 0;
	for (unsigned id = 1; id <= sim_members(sim); id++) {
		const struct replica_peer *peer = replica_find_peer(replica, id);
		if (peer != NULL && peer->reading.asked_us != 0)
			longest_us = max_u64(longest_us, sim_clock_us(sim, number) - peer->reading.asked_us);
	}
	return (int64_t)(longest_us / 1000) + MARGIN_MS;
}

static bool may_believe_own_clock(const struct sim *sim, unsigned number, const struct sim_timed_entry *timed, int64_t ahead_ms)
{
	const struct sim_member *member = &sim->members[number];
	bool may_be_author = timed->leader == 0 || timed->leader == number + 1; /* entry 1 is written before any election */
	bool is_first_step = timed->is_step && member->time.settled_term != timed->entry->term;
	if (!may_be_author || (!is_first_step && !timed->starts_clock) || ahead_ms > member->clock.most_ahead_ms)
		return false;
	return member->replica == NULL || ahead_ms <= longest_round_trip_ms(sim, number);
}

/* Checks that wrong clocks of a minority do not put the time ahead. Only a new leader may believe its own clock: within a round trip, and
 * only in an entry that shortens no TTL. */
static void check_ahead(struct sim *sim, const char *where, const struct sim_timed_entry *timed)
{
	struct sim_checks *checks = sim->checks;
	int64_t ahead_ms = (int64_t)(timed->entry->time_ms - sim_clock_true_ms(sim));
	int64_t unexplained_ms = ahead_ms - (int64_t)checks->overshoot_ms;
	bool is_excused = false;

	if (unexplained_ms <= checks->believed_ahead_ms + ROUNDING_MS || !sim_quorum_was_right(sim))
		return;
	for (unsigned k = 0; k < sim_members(sim); k++)
		is_excused |= may_believe_own_clock(sim, k, timed, unexplained_ms);
	if (is_excused) {
		checks->believed_ahead_ms = unexplained_ms;
		return;
	}
	record_time_error(sim, "the cluster time is ahead of a quorum's right clocks",
			  (uint64_t)(unexplained_ms - checks->believed_ahead_ms));
	sim_miss(sim, "%s: a quorum's clocks are right, but entry %" PRIu64 " is %" PRId64 " ms ahead of them", where,
		 timed->previous->index + 1, ahead_ms);
}

/* Records whether the member has started the time anew as leader. Its status counts such starts together with the steps. */
static void record_starts(struct sim *sim, unsigned number)
{
	const struct sim_member *member = &sim->members[number];
	sim->checks->time_was_started |= member->replica == NULL || member->replica->counted.time_steps != member->time.n_stepped;
}

static int64_t true_us_since(const struct sim *sim, const struct sim_entry *entry)
{
	return (int64_t)(sim->now_us - entry->aging.seen_us + ((sim->skipped_ms - entry->aging.skipped_ms) * 1000));
}

/* Returns by how much this entry ages leases too fast. One entry can age them by at most KV_LEASE_STEP_MAX_MS. */
static uint64_t check_lease_step(struct sim *sim, const char *where, const struct sim_timed_entry *timed, const struct kv_command *command)
{
	const struct sim_entry *previous = timed->previous;
	uint64_t aged_ms = min_u64(elapsed_ms(previous->time_ms, timed->entry->time_ms), KV_LEASE_STEP_MAX_MS);
	uint64_t passed_ms = (uint64_t)true_us_since(sim, previous) / 1000;

	if (!timed->is_step || command->is_stalled || aged_ms <= passed_ms + MARGIN_MS)
		return 0;
	record_time_error(sim, "steps of the time age leases", previous->aging.lease_gained_ms + aged_ms - passed_ms);
	sim_miss(sim, "%s: the step of entry %" PRIu64 " ages leases by %" PRIu64 " ms, and only %" PRIu64 " have passed", where,
		 previous->index + 1, aged_ms, passed_ms);
	return aged_ms - passed_ms;
}

/* Returns how long ago the leader has read its clock. If it was paused since, its next entry makes up for that time. */
static int64_t stamp_age_us(const struct sim *sim, unsigned leader)
{
	const struct replicator *replica = leader != 0 ? sim->members[leader - 1].replica : NULL;
	uint64_t now_us = replica != NULL ? sim_clock_us(sim, leader - 1) : 0;
	return replica != NULL && now_us > replica->now_us ? (int64_t)(now_us - replica->now_us) : 0;
}

/* If a leader is paused after it has measured a lag, its time slews meanwhile, and its step is too large by that amount. The step shortens
 * no TTL, because it moves the expiry times along. check_aging() verifies that. */
void sim_check_step_measured(struct sim *sim, unsigned number, int64_t step_ms)
{
	uint64_t paused_ms = (uint64_t)stamp_age_us(sim, number + 1) / 1000;
	uint64_t slewed_ms = (paused_ms + SLEW_DIVISOR - 1) / SLEW_DIVISOR;
	if (step_ms > 0)
		sim->checks->overshoot_ms = max_u64(sim->checks->overshoot_ms, min_u64(slewed_ms, (uint64_t)step_ms));
}

static struct sim_aging check_aging(struct sim *sim, const char *where, const struct sim_timed_entry *timed, int64_t moved_ms)
{
	const struct sim_entry *previous = timed->previous;
	struct sim_aging aging = {.seen_us = sim->now_us, .skipped_ms = sim->skipped_ms};
	int64_t passed_us = true_us_since(sim, previous);

	if (timed->starts_clock) {
		int64_t ahead_ms = (int64_t)(timed->entry->time_ms - sim_clock_true_ms(sim));
		aging.gained_us = (ahead_ms < 0 ? ahead_ms * 1000 : 0) - stamp_age_us(sim, timed->leader);
		return aging;
	}
	int64_t aged_ms = (int64_t)(timed->entry->time_ms - previous->time_ms) - moved_ms;
	int64_t allowed_us = sim->checks->was_slewed ? SIM_FASTEST_TIME(passed_us) : passed_us + (passed_us / SLEW_DIVISOR);
	aging.gained_us = previous->aging.gained_us + (aged_ms * 1000) - allowed_us;
	if (aging.gained_us > (int64_t)MARGIN_MS * 1000 && !sim->checks->pace_was_wrong && !sim->checks->time_was_started) {
		record_time_error(sim, "the cluster time shortens TTLs", (uint64_t)aging.gained_us / 1000);
		sim_miss(sim, "%s: entry %" PRIu64 " shortens TTLs by %" PRId64 " ms, although the members have kept their time", where,
			 previous->index + 1, aging.gained_us / 1000);
	}
	return aging;
}

/* True if the manual promises that a TTL which this entry sets survives suspensions. Below feature level 11, it excludes a large lag. */
static bool may_set_safe_ttl(const struct sim *sim, const struct sim_timed_entry *timed, const struct kv_command *command)
{
	const struct replicator *replica = timed->leader != 0 ? sim->members[timed->leader - 1].replica : NULL;
	if (command->operation != KV_TRANSACTION || replica == NULL || replica->clock.state == REPLICA_TIME_PROVISIONAL)
		return false;
	bool has_small_lag = elapsed_ms(timed->entry->time_ms, sim_clock_true_ms(sim)) <= KV_TIME_ALARM_MS;
	return replica->level >= KV_COMMAND_LEVEL_LAG || (has_small_lag && replica_poll_majority_ms(replica) != 0);
}

/* Checks that no key has aged faster than the true time since any earlier write. `aging` already has the gain up to this entry. */
static void check_since_writes(struct sim *sim, const char *where, const struct sim_entry *previous, const struct sim_aging *aging)
{
	const struct sim_checks *checks = sim->checks;
	int64_t early_ms = (aging->gained_us - previous->aging.least_gained_us) / 1000;
	bool are_right = !checks->pace_was_wrong && !checks->was_slewed && count_wrong_clocks(sim) == 0;

	if (!checks->was_suspended || !are_right || !previous->aging.has_write || early_ms <= TTL_ROUNDING_MS)
		return;
	record_time_error(sim, "all clocks are right, but after a suspension the cluster time shortens TTLs", (uint64_t)early_ms);
	sim_miss(sim, "%s: after a suspension, entry %" PRIu64 " shortens a TTL by %" PRId64 " ms", where, previous->index + 1, early_ms);
}

struct sim_aging sim_check_ttls_entry(struct sim *sim, const char *where, const struct sim_timed_entry *timed)
{
	const struct raft_entry shown = raft_entry_untagged(*timed->entry);
	struct kv_command command;
	bool is_command = shown.type == RAFT_ENTRY_COMMAND && kv_command_decode(shown.data, shown.size, &command) == KV_DECODE_OK;
	bool moves_deadlines = is_command && timed->is_step && command.operation == KV_MOVE_DEADLINES;

	check_ahead(sim, where, timed);
	uint64_t lease_gained_ms = is_command ? check_lease_step(sim, where, timed, &command) : 0;
	if (timed->leader != 0) {
		struct sim_time *time = &sim->members[timed->leader - 1].time;
		if (shown.type == RAFT_ENTRY_NOOP)
			time->exact_term = shown.term;
		if (timed->is_step)
			time->settled_term = shown.term;
		record_starts(sim, timed->leader - 1);
	} else if (!timed->starts_clock) {
		sim->checks->time_was_started = true; /* a sole voter has elected itself and written this entry in its first iteration */
	}
	struct sim_aging aging = check_aging(sim, where, timed, moves_deadlines ? (int64_t)command.expected : 0);
	aging.lease_gained_ms = timed->previous->aging.lease_gained_ms + lease_gained_ms;
	check_since_writes(sim, where, timed->previous, &aging);
	aging.has_write = timed->previous->aging.has_write;
	aging.least_gained_us = timed->previous->aging.least_gained_us;
	if (is_command && may_set_safe_ttl(sim, timed, &command) && (!aging.has_write || aging.gained_us < aging.least_gained_us)) {
		aging.has_write = true;
		aging.least_gained_us = aging.gained_us;
	}
	return aging;
}

/* Writes ---------------------------------------------------------------------------------------------- */

/* The times of writes are checked only until the first slew, so a member's steady clock equals its monotonic clock here. */

/* True if this leader has polled in vain for a second, while members are joining whose clocks count, too. */
static bool lacks_joining_clocks(const struct replicator *replica)
{
	const struct replica_poll *poll = &replica->poll;
	if (poll->term == 0 || poll->majority.at_us >= poll->began_us || replica->now_us < poll->began_us + JOINING_WAIT_US)
		return false;
	const struct raft_config *config = replica_config_or_file(replica);
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].role == RAFT_MEMBER_JOINING)
			return true;
	return false;
}

void sim_check_ttls_leader(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	record_starts(sim, number);
	if (member->replica != NULL && member->replica->status.config_index != member->time.config_index) {
		member->time.config_index = member->replica->status.config_index;
		member->time.config_us = member->replica->now_us;
	}
	if (member->replica != NULL && lacks_joining_clocks(member->replica))
		member->time.exact_term = 0;
}

/* What a leader has learned of the voters' clocks in its term. Its own clock is included. */
struct evidence {
	bool has_heard_quorum;
	bool has_right_quorum; /* the clocks that are right are a quorum of all that can count, and their readings are fresh */
	uint64_t delay_ms;     /* the longest time that one of those readings took to arrive */
};

static struct evidence collect_evidence(const struct sim *sim, unsigned number)
{
	const struct replicator *replica = sim->members[number].replica;
	const struct raft_config *config = replica_config_or_file(replica);
	const struct sim_time *time = &sim->members[number].time;
	uint64_t now_us = sim_clock_us(sim, number);
	unsigned n_clocks = 0, n_replies = 0, n_right = 0;
	struct evidence evidence = {0};

	for (const struct raft_config_member *listed = config->members; listed < config->members + config->n_members; listed++) {
		const struct replica_peer *peer = replica_find_peer(replica, listed->id);
		bool has_replied = peer != NULL && replica->poll.term != 0 && peer->reading.asked_us >= replica->poll.began_us;
		n_clocks += listed->role == RAFT_MEMBER_VOTER || listed->role == RAFT_MEMBER_JOINING;
		if (listed->role != RAFT_MEMBER_VOTER || (!has_replied && listed->id != number + 1))
			continue;
		n_replies += has_replied;
		if (sim->members[listed->id - 1].clock.was_wrong || (has_replied && now_us - peer->reading.asked_us >= READING_US))
			continue;
		n_right++;
		if (has_replied) {
			uint64_t shown_ms = peer->reading.wall.ms + ((now_us - peer->reading.wall.at_us) / 1000);
			evidence.delay_ms = max_u64(evidence.delay_ms, elapsed_ms(shown_ms, sim_clock_true_ms(sim)));
		}
	}
	evidence.has_heard_quorum = n_replies > 0 || replica->status.n_voters < n_clocks || n_clocks == 1;
	/* After a change of the members, the leader counts their clocks again only at its next poll. */
	bool has_counted = time->config_index == replica->status.config_index && time->config_us <= replica->poll.asked_us;
	evidence.has_right_quorum = has_counted && 2 * n_right > n_clocks;
	return evidence;
}

/*
 * Returns by how much the time of a write may lag, or UINT64_MAX. A leader can correct its time only by the clocks of a quorum. It has none
 * while members are joining and no quorum of all members runs. A clock that is behind hides a lag until a quorum of right clocks has
 * replied, and then a lag that is smaller than the delay of those replies.
 */
static uint64_t allowed_lag_ms(const struct sim *sim, unsigned number, const struct replicator_status *status, uint64_t lag_ms)
{
	bool must_compare = sim->members[number].time.exact_term == status->term;
	if (status->time_provisional)
		return UINT64_MAX;
	if (count_wrong_clocks(sim) == 0)
		return must_compare ? 0 : UINT64_MAX;
	struct evidence evidence = collect_evidence(sim, number);
	bool calls_operator = lag_ms > KV_TIME_ALARM_MS;
	if (evidence.has_right_quorum && !calls_operator)
		return evidence.delay_ms;
	return must_compare && !evidence.has_heard_quorum ? 0 : UINT64_MAX;
}

void sim_check_ttls_write(struct sim *sim, unsigned number)
{
	struct sim_member *member = &sim->members[number];
	struct replicator_status status;
	if (!sim_quorum_was_right(sim))
		return;
	replicator_get_status(member->replica, &status, sizeof status);
	if (!status.time_provisional)
		member->time.settled_term = status.term;
	uint64_t lag_ms = elapsed_ms(status.time_ms, sim_clock_true_ms(sim));
	if (lag_ms <= STAMP_ROUNDING_MS)
		return;
	uint64_t allowed_ms = allowed_lag_ms(sim, number, &status, lag_ms);
	if (lag_ms - STAMP_ROUNDING_MS > allowed_ms) {
		record_time_error(sim, "a write's time lags behind a quorum's right clocks", lag_ms - allowed_ms);
		sim_miss(sim, "a quorum's clocks are right, but member %u accepts a write at a time that is %" PRIu64 " ms behind them",
			 number + 1, lag_ms);
	}
	/* sim_ttl_may_have_ended() already tolerates a small excess lag, so recording more than allowed_ms would excuse it twice. */
	sim->checks->excused_lag_ms = max_u64(sim->checks->excused_lag_ms, min_u64(lag_ms, allowed_ms));
}
