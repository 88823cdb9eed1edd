/* Acquires and releases the cluster-wide lock (the turn) that lets one host at a time restart its programs. */
#include "bridge/sync/identity.h"
#include "common/base/clock.h"
#include "common/host/pause.h"
#include "daemon/raftctl/verbs/members/restart.h"

#include <inttypes.h>
#include <string.h>

/* After this many failed requests for the restart lock, raftctl assumes that the store rejects writes, and restarts without the lock. A
 * single failure can be due to an election. */
#define TURN_ERRORS_MAX 3u

/* Returns the restart lock's value for this member, or for this host's other programs if `id` is 0. */
static struct restart_turn turn_for(uint64_t id)
{
	return (struct restart_turn){.member = id, .host = id == 0 ? sync_own_name("") : string_format("%s", "")};
}

static bool is_turn_for(const struct restart *restart, uint64_t id)
{
	return restart->turn.revision != 0 && restart->turn.member == id && strcmp(restart->turn.host.text, turn_for(id).host.text) == 0;
}

bool restart_holds_turn(const struct restart *restart)
{
	return restart->own_revision != 0 && restart->own_revision == restart->turn.revision;
}

bool restart_has_left_turn(const struct restart *restart)
{
	bool has_left = restart->ctl->options.bridge && is_turn_for(restart, 0);
	for (size_t k = 0; k < restart->programs.n; k++)
		has_left |= is_turn_for(restart, restart->programs.all[k].member);
	return has_left;
}

void restart_read_turn(struct restart *restart)
{
	const uint64_t revision = restart->turn.revision;
	if (rolling_find_leader(&restart->view) == NULL)
		return;
	if (!restart_turn_read(restart->ctl, &restart->turn))
		restart->n_turn_errors++;
	if (restart->turn.revision != revision) {
		restart->n_turn_errors = 0;
		restart->lock_changed_us = clock_us(CLOCK_MONOTONIC);
		restart_begin_wait(restart);
	}
	restart->is_repair |= !restart_holds_turn(restart) && restart_has_left_turn(restart);
}

/* A member has recovered from a failed restart if it has caught up with the leader, and has run without a crash for the time of --trial. */
static bool has_recovered(const struct restart *restart, const struct rolling_member *member)
{
	const bool rejects_alone =
		restart_rejects_writes(restart, member) != 0 && restart_rejects_writes(restart, rolling_find_leader(&restart->view)) == 0;
	return rolling_is_healthy(&restart->view, member->id, restart->catch_up_index) && !rejects_alone &&
	       restart->uptime_ms[member - restart->view.members] >= restart->trial_ms;
}

/* Returns true if the restart lock blocks this restart. A lock from an earlier restart of the same programs does not block it. Neither does
 * the lock of a member that was removed, or that failed and has recovered. Only their own host can see whether other programs have
 * recovered. */
static bool is_turn_of_other(const struct restart *restart, uint64_t id)
{
	const struct restart_turn *turn = &restart->turn;
	if (turn->revision == 0 || restart_holds_turn(restart) || is_turn_for(restart, id))
		return false;
	if (turn->member == 0)
		return !restart->ctl->options.bridge || !is_turn_for(restart, 0);
	const struct rolling_member *holder = rolling_find_member(&restart->view, turn->member);
	return holder != NULL && !(turn->has_failed && has_recovered(restart, holder));
}

/* Returns true if the restart may begin now. A store that rejects writes cannot grant the lock, but may need a restart to recover. Each
 * member then restarts in its own wall-clock time slot, and the other programs restart at once. */
static bool take_turn(struct restart *restart, uint64_t id)
{
	bool is_taken;
	if (restart->ctl->options.dry_run)
		return true;
	if (restart->n_turn_errors >= TURN_ERRORS_MAX)
		return id == 0 || rolling_is_time_slot(&restart->view, id, clock_ms(CLOCK_REALTIME));
	if (!restart_turn_write(restart->ctl, &restart->turn, turn_for(id), &is_taken))
		restart->n_turn_errors++;
	if (is_taken)
		restart->own_revision = restart->turn.revision;
	return is_taken;
}

void restart_try_turn(struct restart *restart, uint64_t id, uint64_t wait_us)
{
	const uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	if (restart->ctl->options.force || rolling_find_member(&restart->view, id) == NULL)
		return;
	do {
		restart_read_turn(restart);
		restart_refresh_view(restart);
		if (is_turn_of_other(restart, id) || restart->n_turn_errors >= TURN_ERRORS_MAX)
			return;
		if (rolling_find_leader(&restart->view) != NULL && take_turn(restart, id))
			return;
	} while (ctl_pause(deadline_us));
}

static int report_quorum_risk(const struct restart *restart, uint64_t id, const struct rolling_verdict *verdict)
{
	if (!verdict->led)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64 " was not restarted: the cluster has no leader. See 'raftctl status'. "
				"--force restarts it anyway",
				id);
	if (verdict->joining && verdict->healthy >= verdict->needed)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64 " was not restarted: another member is joining and is not a voter yet. Try again "
				"when 'raftctl member list' shows it as a voter. --force restarts it anyway",
				id);
	return ctl_fail(CTL_NEGATIVE,
			"member %" PRIu64 " was not restarted: without it the cluster would have no quorum. %u of the other voters "
			"must be up to date (entry %" PRIu64 "); %u are, %u do not reply, and the leader has no acknowledgement "
			"from %u. See 'raftctl status'. --force restarts it anyway",
			id, verdict->needed, restart->catch_up_index, verdict->healthy, verdict->silent, verdict->unheard);
}

int restart_await_turn(struct restart *restart, uint64_t id, bool stops_member, uint64_t wait_us)
{
	struct rolling_verdict verdict;
	uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	bool is_blocked, is_announced = false;
	restart_begin_wait(restart);
	do {
		restart_read_turn(restart);
		restart_refresh_view(restart);
		rolling_evaluate(&restart->view, id, restart->catch_up_index, &verdict);
		is_blocked = is_turn_of_other(restart, id);
		const bool is_safe = (stops_member ? verdict.can_restart : verdict.led) && !is_blocked;
		const bool is_queued =
			is_blocked && !restart->turn.has_failed &&
			clock_us(CLOCK_MONOTONIC) < restart->lock_changed_us + restart->program_us + restart->trial_ms * 1000u;
		if (restart->ctl->options.force || (is_safe && take_turn(restart, id)))
			return CTL_OK;
		if (is_queued && !is_announced)
			ctl_note("waiting, because %s", restart_turn_describe(&restart->turn).text);
		is_announced |= is_queued;
		if (is_safe || is_queued)
			deadline_us = clock_us(CLOCK_MONOTONIC) + wait_us;
	} while (ctl_pause(deadline_us));
	if (is_blocked)
		return ctl_fail(CTL_NEGATIVE, "this host does not get the turn, because %s. " RESTART_TURN_ADVICE,
				restart_turn_describe(&restart->turn).text);
	if (stops_member)
		return report_quorum_risk(restart, id, &verdict);
	/* Without a leader, no host can acquire the lock. A member's host continues, because this restart may repair the cluster. A client
	 * host must stop, because the cause may be that the new release cannot talk to the cluster. */
	if (restart->programs.all[0].member != 0)
		return CTL_OK;
	return ctl_fail(CTL_NEGATIVE, "the running programs were not restarted, because this host reaches no leader. See 'raftctl status'. "
				      "--force restarts them anyway");
}

int restart_end_turn(struct restart *restart, int code)
{
	if (!restart_holds_turn(restart))
		return code;
	if (code != CTL_OK) {
		struct restart_turn failed = restart->turn;
		bool is_marked;
		failed.has_failed = true;
		(void)restart_turn_write(restart->ctl, &restart->turn, failed, &is_marked);
		return ctl_fail(
			(enum ctl_exit)code,
			"nothing else was restarted, and other hosts restart nothing until this one is repaired. " RESTART_TURN_ADVICE);
	}
	for (unsigned k = 0; k < TURN_ERRORS_MAX; k++)
		if (restart_turn_give_back(restart->ctl, &restart->turn))
			return CTL_OK;
	return ctl_fail(CTL_FAILED, "the restart has succeeded, but the store has not recorded that. " RESTART_TURN_ADVICE);
}
