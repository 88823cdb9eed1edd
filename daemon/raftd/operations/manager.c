#include "daemon/raftd/operations/manager.h"

#include "common/base/clock.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

/* The pause between start attempts is PAUSE_PER_ATTEMPT times the last attempt's duration, from PAUSE_US to PAUSE_US_MAX. So an attempt
 * that reads a large directory is repeated less often. */
#define PAUSE_US 1000000u
#define PAUSE_PER_ATTEMPT 4u
#define PAUSE_US_MAX 60000000u
/* While a start waits, systemd's start timeout is extended by EXTEND_US every TICK_US. */
#define TICK_US 1000000u
#define EXTEND_US 30000000u
/* A start that has waited this long reports READY=1 anyway, so that `systemctl start` and later units at boot are not blocked. */
#define RELEASE_US 10000000u
#define START_EXTEND_US 60000000u /* systemd's start timeout is repeatedly extended by this much while the log is read */
/* Minimum interval between status lines, because the commit index changes constantly. A new role or leader is reported at once. */
#define STATUS_INTERVAL_US 1000000u
/* An election takes at most about two seconds, so five seconds without a leader need an operator. */
#define NO_LEADER_US 5000000u
/* A disk write that takes eight seconds counts as stuck. On a slow disk that works, it may wait for two syncs of three seconds. */
#define DISK_ALIVE_US 8000000u

/* Starting --------------------------------------------------------------------------------------------- */

bool wait_may_help(int result)
{
	return result < 0 || result == REPLICATOR_E_DISK_FULL;
}

void wait_report(struct wait *wait, const char *event, const char *format, ...)
{
	char reason[sizeof wait->reason];
	va_list args;
	va_start(args, format);
	(void)vsnprintf(reason, sizeof reason, format, args); /* truncation is acceptable */
	va_end(args);
	if (strcmp(wait->reason, reason) == 0)
		return;
	memcpy(wait->reason, reason, sizeof reason);
	service_log(LOG_WARNING, event, "cannot start yet, trying again: %s", reason);
	service_notify_status("cannot start yet, trying again: %s", reason);
}

static void tell_manager(struct wait *wait, uint64_t now)
{
	if (wait->released) {
		service_watchdog_ping();
		return;
	}
	service_notify_extend_us(EXTEND_US);
	if (now < wait->since_us + RELEASE_US)
		return;
	service_notify_ready();
	wait->released = true;
}

/* Returns true if one of the signals arrived during the sleep. */
static bool sleep_or_signal(const sigset_t *signals, uint64_t us)
{
	struct timespec pause = {.tv_sec = (time_t)(us / 1000000u), .tv_nsec = (long)(us % 1000000u * 1000u)};
	return sigtimedwait(signals, NULL, &pause) > 0;
}

bool wait_for_next_attempt(struct wait *wait)
{
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	uint64_t pause_us = PAUSE_PER_ATTEMPT * (now - wait->attempt_us);
	pause_us = pause_us < PAUSE_US ? PAUSE_US : pause_us > PAUSE_US_MAX ? PAUSE_US_MAX : pause_us;
	uint64_t end = now + pause_us;
	sigset_t signals, before;
	bool stopped = false;

	if (wait->since_us == 0)
		wait->since_us = wait->attempt_us;
	(void)sigemptyset(&signals); /* these cannot fail */
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)sigprocmask(SIG_BLOCK, &signals, &before);
	for (; now < end && !stopped; now = clock_us(CLOCK_MONOTONIC)) {
		tell_manager(wait, now);
		stopped = sleep_or_signal(&signals, end - now < TICK_US ? end - now : TICK_US);
	}
	(void)sigprocmask(SIG_SETMASK, &before, NULL);
	if (!stopped)
		return true;
	service_log(LOG_NOTICE, "stopping", "stopped while waiting to start");
	service_notify_stopping();
	return false;
}

void wait_end(struct wait *wait)
{
	if (wait->since_us != 0)
		service_log(LOG_NOTICE, "start-resumed", "started after %llu s; it had been waiting because of this problem: %s",
			    (unsigned long long)((clock_us(CLOCK_MONOTONIC) - wait->since_us) / 1000000u),
			    wait->reason);
	*wait = (struct wait){0};
}

void manager_report_progress(uint64_t read_bytes, uint64_t bytes_max)
{
	static const uint64_t mib = 1024 * 1024;
	static uint64_t told_us;
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (told_us != 0 && now - told_us < TICK_US)
		return;
	told_us = now;
	service_notify_extend_us(START_EXTEND_US);
	service_watchdog_ping(); /* needed if the start had to wait, because the unit then already counts as started */
	service_notify_status("reading the log: %llu of at most %llu MiB", (unsigned long long)(read_bytes / mib),
			      (unsigned long long)(bytes_max / mib));
}

/* The status line -------------------------------------------------------------------------------------- */

/* Counts this member and the voters that it reaches. A leader counts voters that answer, and other members count connected voters. */
static unsigned count_answering(const struct manager *manager)
{
	const struct replicator_status *status = &manager->member->status;
	uint64_t limit_us = (uint64_t)manager->member->config->election_timeout_max_ms * 1000u;
	unsigned n = status->voter ? 1 : 0;
	for (unsigned k = 0; k < status->n_peers; k++) {
		const struct replicator_peer_status *peer = &status->peers[k];
		n += peer->voter && (status->role == RAFT_LEADER ? peer->silent_us <= limit_us : peer->connected);
	}
	return n;
}

static void write_status(const struct manager *manager, const struct manager_status *told)
{
	unsigned long long term = told->term, commit = told->commit;
	unsigned quorum = told->n_voters / 2 + 1;
	const char *loopback = manager->is_loopback_only ? "; other hosts cannot reach it, see the journal" : "";
	const struct config_member *missing = config_find_member(manager->member->config, told->missing);
	char notice[80] = "";
	if (told->former)
		(void)snprintf(notice, sizeof notice,
			       "; rejects requests: the cluster was recovered without it, see the journal");
	else if (told->duplicate != 0)
		(void)snprintf(notice, sizeof notice, "; two processes run as member %llu, see the journal",
			       (unsigned long long)told->duplicate);
	if (told->blank && missing != NULL)
		service_notify_status("no cluster yet: waiting for member %llu at %s%s",
				      (unsigned long long)missing->id, missing->peer, loopback);
	else if (told->blank && manager->member->config->bootstrap == 0)
		service_notify_status("no data yet: waiting for a leader, because of bootstrap = no%s", loopback);
	else if (told->blank)
		service_notify_status("waiting for the cluster to bootstrap, %u members configured%s",
				      manager->member->config->n_members, loopback);
	else if (told->role == RAFT_LEADER)
		service_notify_status("leader of %u, term %llu, commit %llu, %u of %u voters respond%s", told->n_voters,
				      term, commit, told->n_answering, told->n_voters, notice);
	else if (told->leader != 0)
		service_notify_status("%s of %u, term %llu, commit %llu, leader %llu%s", raft_role_name(told->role),
				      told->n_voters, term, commit, (unsigned long long)told->leader, notice);
	else
		service_notify_status(
			"%s of %u, term %llu, commit %llu, no leader: %u of %u voters connected, %u needed%s%s",
			raft_role_name(told->role), told->n_voters, term, commit, told->n_answering, told->n_voters,
			quorum, loopback, notice);
}

/* Sends the status line when it has changed, at most once a second unless the role or the leader has changed. */
static uint64_t tell_status(struct manager *manager)
{
	const struct replicator_status *status = &manager->member->status;
	struct manager_status *told = &manager->told;
	struct manager_status now = {
		.role = status->role,
		.blank = status->blank,
		.n_voters = status->n_voters,
		.n_answering = status->role == RAFT_LEADER || status->leader == 0 ? count_answering(manager) : 0,
		.leader = status->leader,
		.term = status->term,
		.commit = status->commit,
		.missing = status->missing,
		.duplicate = status->duplicate,
		.former = status->former,
		.at_us = told->at_us};
	if (memcmp(&now, told, sizeof now) == 0)
		return NO_TIMER;
	bool at_once = now.role != told->role || now.leader != told->leader || now.blank != told->blank;
	now.at_us = clock_us(CLOCK_MONOTONIC);
	uint64_t due_us = told->at_us + STATUS_INTERVAL_US;
	if (!at_once && now.at_us < due_us)
		return due_us - now.at_us;
	*told = now;
	write_status(manager, &now);
	return NO_TIMER;
}

static void tell_late_votes(uint64_t late_us, const struct service_fields *fields)
{
	char advice[REPLICATOR_ADVICE_MAX];
	replicator_advise_timeouts(late_us, advice);
	service_log_fields(
		LOG_WARNING, "no-leader", fields,
		"no leader for %u s: votes arrive %llu ms after they are requested, when the election has timed out. %s",
		NO_LEADER_US / 1000000u, (unsigned long long)(late_us / 1000u), advice);
}

/* Logs one warning, with the likely cause, when there has been no leader for NO_LEADER_US. */
static void watch_leader(struct manager *manager)
{
	const struct replicator_status *status = &manager->member->status;
	struct service_fields fields = member_log_fields(manager->member);
	bool told_why = status->yields; /* the event former-data or other-founding says what to do */
	if (status->leader != 0 || status->blank || told_why || manager->member->transfers_leadership) {
		manager->leaderless_since_us = 0;
		manager->leaderless_logged = false;
		return;
	}
	uint64_t now = clock_us(CLOCK_MONOTONIC);
	if (manager->leaderless_since_us == 0)
		manager->leaderless_since_us = now;
	if (manager->leaderless_logged || now - manager->leaderless_since_us < NO_LEADER_US)
		return;
	manager->leaderless_logged = true;
	unsigned connected = count_answering(manager), needed = status->n_voters / 2 + 1;
	if (connected < needed)
		service_log_fields(LOG_WARNING, "no-leader", &fields,
				   "no leader for %u s: %u of %u voters are connected, including this one, but a quorum needs %u. "
				   "Start the others, or repair the network",
				   NO_LEADER_US / 1000000u, connected, status->n_voters, needed);
	else if (status->late_vote_us != 0)
		tell_late_votes(status->late_vote_us, &fields);
	else
		service_log_fields(
			LOG_WARNING, "no-leader", &fields,
			"no leader for %u s, although enough voters are connected. Run 'raftctl health'. A member that is too old "
			"cannot vote until it is upgraded. A member that lost its data cannot vote until it has copied them again; if most members lost "
			"theirs, see \"Recover from quorum loss\" in raft-kv-recovery(7). If this machine is a clone, the "
			"replies go to the original, so stop this member",
			NO_LEADER_US / 1000000u);
}

/* The watchdog ----------------------------------------------------------------------------------------- */

void manager_feed_watchdog(struct manager *manager)
{
	struct service_fields fields = member_log_fields(manager->member);
	uint64_t age_us = replicator_oldest_write_age_us(manager->member->replicator);
	if (age_us < DISK_ALIVE_US) {
		manager->watchdog_withheld = false;
		service_watchdog_ping();
		return;
	}
	if (!manager->watchdog_withheld)
		service_log_fields(LOG_ERR, "watchdog-withheld", &fields,
				   "the disk has not finished a write for %llu ms; watchdog pings are suspended until it does",
				   (unsigned long long)(age_us / 1000u));
	manager->watchdog_withheld = true;
}

uint64_t manager_tick(struct manager *manager)
{
	if (manager->watchdog_withheld) /* ping as soon as the disk recovers, because the next regular ping may be too late */
		manager_feed_watchdog(manager);
	watch_leader(manager);
	return tell_status(manager);
}
