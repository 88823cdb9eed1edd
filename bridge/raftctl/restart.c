/*
 * raftctl restart --rolling: restarts the members that systemd runs on this host, one after another. A member is restarted only while the
 * cluster has a majority without it (see rolling.h). raftctl then waits until that member has caught up. A leader hands over its leadership
 * when it stops. The first problem ends the command, and the remaining members keep running.
 */
#include "bridge/raftctl/raftctl.h"

#include "bridge/raftctl/call.h"
#include "bridge/raftctl/links.h"
#include "bridge/raftctl/next_start.h"
#include "bridge/raftctl/rolling.h"
#include "bridge/raftctl/survey.h"
#include "daemon/base/assert.h"
#include "daemon/base/clock.h"
#include "daemon/base/role.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define UNIT_PREFIX "raft@"
#define UNIT_SUFFIX ".service"
#define UNITS_MAX 64u
#define LISTING_SIZE 16384u
#define SYSTEMCTL_US 10000000u
/* By default, a member has two minutes to restart and catch up. --timeout overrides this. */
#define MEMBER_TIMEOUT_US 120000000u
/* Before the first restart, raftctl waits at most ten seconds for a healthy cluster. That is enough for an election to finish. */
#define FIRST_WAIT_US 10000000u
/* Each round of status requests waits half a second for the answers. */
#define ANSWER_US 500000u
#define PAUSE_US 50000u

struct restart {
	struct ctl *ctl;
	struct ctl_links links;
	struct rolling_view view;
	/* Members must reach this index, which the leader had committed when the wait began. 0: no leader was seen. */
	uint64_t target;
	uint64_t target_term;
	uint64_t wait_began_us;
	uint64_t remaining_ids[UNITS_MAX];
	unsigned n;
	unsigned n_done;
};

/* Running systemctl ----------------------------------------------------------------------------------- */

#define ARGUMENTS_MAX 16u

/* Starts systemctl with its stdout in a pipe, whose read end is *ret_fd. Returns 0 or a positive errno. */
static int spawn_systemctl(const char *const *arguments, pid_t *ret_pid, int *ret_fd)
{
	char *argv[ARGUMENTS_MAX + 2] = {(char[]){"systemctl"}};
	posix_spawn_file_actions_t actions;
	int ends[2];
	for (size_t k = 0; arguments[k] != NULL; k++) {
		raft_assert(k < ARGUMENTS_MAX);
		argv[k + 1] = (char *)(uintptr_t)arguments[k]; /* posix_spawnp does not change the arguments. */
	}
	if (pipe2(ends, O_CLOEXEC) < 0)
		return errno;
	int r = posix_spawn_file_actions_init(&actions);
	if (r == 0) {
		r = posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
		if (r == 0)
			r = posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
		if (r == 0)
			r = posix_spawnp(ret_pid, "systemctl", &actions, NULL, argv, environ);
		(void)posix_spawn_file_actions_destroy(&actions);
	}
	close(ends[1]);
	if (r != 0)
		close(ends[0]);
	else
		*ret_fd = ends[0];
	return r;
}

/* Reads the pipe to its end, and drops the bytes that do not fit into `output`. Returns false if the deadline passes first. */
static bool read_all(int fd, uint64_t deadline_us, char *output, size_t size)
{
	size_t len = 0;
	char rest[256];
	output[0] = '\0';
	for (;;) {
		uint64_t now = clock_us(CLOCK_MONOTONIC);
		if (now >= deadline_us)
			return false;
		struct pollfd polled = {.fd = fd, .events = POLLIN};
		uint64_t wait_ms = (deadline_us - now) / 1000u + 1;
		int r = poll(&polled, 1, wait_ms > 60000 ? 60000 : (int)wait_ms);
		if (r <= 0)
			continue; /* poll timed out or was interrupted. */
		bool full = len + 1 >= size;
		ssize_t n = full ? read(fd, rest, sizeof rest) : read(fd, output + len, size - 1 - len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return true;
		len += full ? 0 : (size_t)n;
		output[len] = '\0';
	}
}

/* Runs systemctl with a NULL-terminated list of arguments, and stores its stdout as a string. CTL_FAILED: the error was printed.
 * CTL_TIMEOUT: systemctl was ended at the deadline, but systemd continues the job. */
static int systemctl(const char *const *arguments, uint64_t deadline_us, char *ret_output, size_t size)
{
	pid_t pid = 0;
	int fd = -1;
	int status;
	int r = spawn_systemctl(arguments, &pid, &fd);
	if (r != 0)
		return ctl_fail(CTL_FAILED, "cannot run systemctl: %s", strerror(r));
	bool ended = read_all(fd, deadline_us, ret_output, size);
	if (!ended)
		(void)kill(pid, SIGTERM); /* This ends only systemctl. systemd continues the job. */
	close(fd);
	while (waitpid(pid, &status, 0) < 0)
		if (errno != EINTR)
			return ctl_fail(CTL_FAILED, "cannot wait for systemctl: %s", strerror(errno));
	if (!ended)
		return CTL_TIMEOUT;
	if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "systemctl %s has failed", arguments[0]);
}

/* Finding the members that systemd runs on this host -------------------------------------------------- */

static bool parse_unit(const char *unit, uint64_t *ret_id)
{
	char id[32];
	size_t prefix = strlen(UNIT_PREFIX);
	size_t len = strlen(unit);
	size_t suffix = strlen(UNIT_SUFFIX);
	if (len <= prefix + suffix || len - prefix - suffix >= sizeof id || strncmp(unit, UNIT_PREFIX, prefix) != 0 ||
	    strcmp(unit + len - suffix, UNIT_SUFFIX) != 0)
		return false;
	memcpy(id, unit + prefix, len - prefix - suffix);
	id[len - prefix - suffix] = '\0';
	return config_parse_u64(id, 1, INT64_MAX, ret_id);
}

/* Handles one line of `systemctl list-units`. Its first three columns are the unit, the load state and the active state. */
static int take_unit(struct restart *restart, char *line)
{
	uint64_t id;
	char *rest = NULL;
	const char *unit = strtok_r(line, " ", &rest);
	const char *loaded = strtok_r(NULL, " ", &rest);
	const char *active = strtok_r(NULL, " ", &rest);
	if (unit == NULL || loaded == NULL || active == NULL || !parse_unit(unit, &id))
		return CTL_OK;
	if (restart->ctl->options.id != 0 && restart->ctl->options.id != id)
		return CTL_OK;
	if (strcmp(active, "failed") == 0) {
		ctl_note("%s has failed and is not restarted. See: systemctl status %s", unit, unit);
		return CTL_OK;
	}
	if (strcmp(active, "active") != 0 && strcmp(active, "reloading") != 0)
		return ctl_fail(CTL_NEGATIVE, "%s is %s. Wait until it runs, or stop it; then try again", unit, active);
	if (restart->n == UNITS_MAX)
		return ctl_fail(CTL_FAILED, "more than %u members run on this host", UNITS_MAX);
	restart->remaining_ids[restart->n++] = id;
	return CTL_OK;
}

static int find_units(struct restart *restart)
{
	static const char *const list[] = {"list-units",
					   "--type=service",
					   "--plain",
					   "--full",
					   "--no-legend",
					   "--no-pager",
					   (UNIT_PREFIX "*" UNIT_SUFFIX),
					   NULL};
	static char listing[LISTING_SIZE];
	char *rest = NULL;
	int code = systemctl(list, clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US, listing, sizeof listing);
	if (code == CTL_TIMEOUT)
		return ctl_fail((enum ctl_exit)code, "systemctl does not answer");
	if (code != CTL_OK)
		return code;
	for (char *line = strtok_r(listing, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
		code = take_unit(restart, line);
		if (code != CTL_OK)
			return code;
	}
	return CTL_OK;
}

/* Asking for the state of the cluster ----------------------------------------------------------------- */

/* Returns the role that the member had when raftctl started. The member's status shows whether it has gained or lost its vote since
 * then. */
static unsigned member_role(const struct ctl *ctl, uint64_t id)
{
	const struct kv_member *member = kv_membership_find(&ctl->membership, id);
	/* If no member answered at the start, all members in raft.conf count as voters. */
	return member != NULL ? member->role : KV_MEMBER_VOTER;
}

static bool is_voter(const struct ctl *ctl, const struct rolling_member *member)
{
	unsigned role = member_role(ctl, member->id);
	return role == KV_MEMBER_VOTER || (role == KV_MEMBER_JOINING && member->answered && !member->joins);
}

static int open_links(struct restart *restart)
{
	int r = ctl_open(restart->ctl, 0, &restart->links);
	restart->view.n = restart->links.n;
	for (unsigned k = 0; k < restart->links.n; k++)
		restart->view.members[k].id = restart->links.links[k].member->id;
	return r < 0 ? CTL_FAILED : CTL_OK;
}

static bool take_status(void *arg, unsigned link, const struct kv_answer_body *answer)
{
	struct restart *restart = arg;
	struct rolling_member *member = &restart->view.members[link];
	struct kv_member_status status;
	if (!kv_status_decode(answer->data, answer->size, &status) || status.id != member->id)
		return false;
	*member = (struct rolling_member){.id = member->id,
					  .answered = true,
					  .leads = status.role == RAFT_LEADER,
					  .joins = status.role == 4 &&
						   member_role(restart->ctl, member->id) != KV_MEMBER_LEARNER,
					  .leader = status.leader,
					  .term = status.term,
					  .commit = status.commit,
					  .applied = status.applied};
	return false;
}

/* Marks the members from which the leader gets no answers. A leader before version 0.5 cannot report them. In that case no member is
 * marked, because otherwise such a cluster could never be restarted for an upgrade. */
static void ask_leader(struct restart *restart, uint64_t leader)
{
	struct ctl_replication replication;
	ctl_ask_replication(restart->ctl, leader, &replication);
	for (unsigned k = 0; k < restart->view.n && !replication.leader_is_old; k++) {
		struct rolling_member *member = &restart->view.members[k];
		const struct kv_follower *heard = ctl_heard_since(&replication, member->id, restart->wait_began_us);
		member->unheard = member->id != leader && (heard == NULL || heard->match < restart->target);
	}
}

/* Asks all members for their status again, and discards their earlier answers. */
static int refresh_view(struct restart *restart)
{
	for (unsigned k = 0; k < restart->view.n; k++)
		restart->view.members[k].answered = false;
	int r = ctl_ask_all(&restart->links, KV_REQUEST_STATUS, ANSWER_US, take_status, restart);
	if (r < 0)
		return ctl_sockets_failed(r);
	for (unsigned k = 0; k < restart->view.n; k++)
		restart->view.members[k].voter = is_voter(restart->ctl, &restart->view.members[k]);
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	if (leader != NULL && restart->target_term != leader->term) {
		restart->target = leader->commit;
		restart->target_term = leader->term;
	}
	if (leader != NULL)
		ask_leader(restart, leader->id);
	return CTL_OK;
}

static void begin_wait(struct restart *restart)
{
	restart->target = 0;
	restart->target_term = 0;
	restart->wait_began_us = clock_us(CLOCK_MONOTONIC);
}

/* Restarting the members ------------------------------------------------------------------------------ */

static int refuse(const struct restart *restart, uint64_t id, const struct rolling_verdict *verdict)
{
	if (!verdict->led)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64
				" was not restarted: the cluster has no leader. See 'raftctl status'. "
				"--force restarts it anyway",
				id);
	if (verdict->joining && verdict->well >= verdict->needed)
		return ctl_fail(CTL_NEGATIVE,
				"member %" PRIu64
				" was not restarted: another member is joining and has no vote yet. Try "
				"again when 'raftctl member list' shows it as voter. --force restarts it anyway",
				id);
	return ctl_fail(
		CTL_NEGATIVE,
		"member %" PRIu64 " was not restarted: without it the cluster would have no majority. %u of the other "
		"voters must be up to date (entry %" PRIu64 "); %u are, %u do not answer, and the leader has no "
		"confirmation from %u. See 'raftctl status'. --force restarts it anyway",
		id, verdict->needed, restart->target, verdict->well, verdict->silent, verdict->unheard);
}

/* Waits until the cluster can work without this member. */
static int await_turn(struct restart *restart, uint64_t id, uint64_t deadline_us)
{
	struct rolling_verdict verdict;
	begin_wait(restart);
	for (;;) {
		int code = refresh_view(restart);
		if (code != CTL_OK)
			return code;
		rolling_judge(&restart->view, id, restart->target, &verdict);
		if (verdict.can_be_spared || restart->ctl->options.force)
			return CTL_OK;
		if (clock_us(CLOCK_MONOTONIC) >= deadline_us)
			return refuse(restart, id, &verdict);
		(void)usleep(PAUSE_US);
	}
}

/* Waits until the restarted member follows the leader and has applied all committed entries. */
static int await_return(struct restart *restart, uint64_t id, uint64_t deadline_us)
{
	begin_wait(restart);
	for (;;) {
		int code = refresh_view(restart);
		if (code != CTL_OK)
			return code;
		const struct rolling_member *member = rolling_find_member(&restart->view, id);
		if (rolling_is_well(&restart->view, id, restart->target)) {
			printf("member %" PRIu64 ": back, %s in term %" PRIu64 ", up to date at entry %" PRIu64 "\n",
			       id, member->leads ? "leader" : "follower", member->term, member->applied);
			return CTL_OK;
		}
		if (member == NULL || restart->ctl->options.force) {
			printf("member %" PRIu64 ": ready\n", id);
			return CTL_OK;
		}
		if (clock_us(CLOCK_MONOTONIC) >= deadline_us)
			return ctl_fail(CTL_TIMEOUT,
					"member %" PRIu64 " was restarted, but has not reached entry %" PRIu64
					" in time: %s. No other member was restarted. See 'raftctl status'",
					id, restart->target,
					!member->answered		    ? "it does not answer"
					: member->leader == 0		    ? "it knows no leader"
					: member->applied < restart->target ? "it lags"
									    : "its answers do not reach the leader");
		(void)usleep(PAUSE_US);
	}
}

/* Waits for a unit whose first start failed, because systemd retries by itself. Returns true if the unit became active after ordered_us. A
 * unit that has been active for longer was never restarted: permission was denied, or the job was cancelled. */
static bool starts_later(const char *unit, uint64_t ordered_us, uint64_t deadline_us)
{
	const char *const show[] = {"show", "--property=ActiveState", "--property=ActiveEnterTimestampMonotonic", unit,
				    NULL};
	static const char since[] = "ActiveEnterTimestampMonotonic=";
	char state[256];
	while (clock_us(CLOCK_MONOTONIC) < deadline_us) {
		if (systemctl(show, deadline_us, state, sizeof state) != CTL_OK)
			return false;
		const char *entered = strstr(state, since);
		if (strstr(state, "ActiveState=active\n") != NULL)
			return entered != NULL && strtoull(entered + strlen(since), NULL, 10) >= ordered_us;
		if (strstr(state, "ActiveState=activating\n") == NULL &&
		    strstr(state, "ActiveState=deactivating\n") == NULL)
			return false;
		(void)usleep(PAUSE_US);
	}
	return false;
}

static int restart_unit(const char *verb, const char *unit, uint64_t deadline_us)
{
	char output[512];
	const char *const arguments[] = {verb, unit, NULL};
	uint64_t ordered_us = clock_us(CLOCK_MONOTONIC);
	int code = systemctl(arguments, deadline_us, output, sizeof output);
	if (code == CTL_TIMEOUT)
		return ctl_fail((enum ctl_exit)code,
				"%s is not ready in time. systemd is still starting it. See: systemctl status %s; "
				"journalctl -u %s. Nothing else was restarted",
				unit, unit, unit);
	if (code != CTL_OK && starts_later(unit, ordered_us, deadline_us))
		return CTL_OK;
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code,
				"%s did not start again. See: systemctl status %s; journalctl -u %s. Nothing else "
				"was restarted",
				unit, unit, unit);
	return CTL_OK;
}

static uint64_t member_us(const struct ctl *ctl)
{
	return ctl->options.timeout_given ? ctl->options.timeout_ms * 1000u : MEMBER_TIMEOUT_US;
}

static int restart_member(struct restart *restart, uint64_t id)
{
	char unit[64];
	(void)snprintf(unit, sizeof unit, UNIT_PREFIX "%" PRIu64 UNIT_SUFFIX, id);
	const struct rolling_member *leader = rolling_find_leader(&restart->view);
	bool leads = leader != NULL && leader->id == id;
	printf("member %" PRIu64 ": %s%s\n", id, restart->ctl->options.dry_run ? "would restart" : "restarting",
	       leads ? ", the leader; it hands over first" : "");
	(void)fflush(stdout); /* The operator should see this line before the wait. */
	if (restart->ctl->options.dry_run)
		return CTL_OK;
	uint64_t deadline_us = clock_us(CLOCK_MONOTONIC) + member_us(restart->ctl);
	int code = restart_unit("restart", unit, deadline_us);
	return code == CTL_OK ? await_return(restart, id, deadline_us) : code;
}

static int restart_members(struct restart *restart)
{
	uint64_t first_us = member_us(restart->ctl) < FIRST_WAIT_US ? member_us(restart->ctl) : FIRST_WAIT_US;
	while (restart->n > 0) {
		int code = refresh_view(restart);
		if (code != CTL_OK)
			return code;
		unsigned next = rolling_choose(&restart->view, restart->remaining_ids, restart->n);
		uint64_t id = restart->remaining_ids[next];
		code = await_turn(restart, id,
				  clock_us(CLOCK_MONOTONIC) +
					  (restart->n_done == 0 ? first_us : member_us(restart->ctl)));
		if (code == CTL_OK)
			code = restart_member(restart, id);
		if (code != CTL_OK)
			return code;
		restart->remaining_ids[next] = restart->remaining_ids[--restart->n];
		restart->n_done++;
	}
	return CTL_OK;
}

/* A stopped bridge is skipped. An operator who needs no bridge may have masked its unit, and systemd refuses to restart a masked unit. */
static bool bridge_is_stopped(void)
{
	static const char *const show[] = {"show", "--property=ActiveState", "raft-bridge" UNIT_SUFFIX, NULL};
	char state[64];
	return systemctl(show, clock_us(CLOCK_MONOTONIC) + SYSTEMCTL_US, state, sizeof state) == CTL_OK &&
	       (strcmp(state, "ActiveState=inactive\n") == 0 || strcmp(state, "ActiveState=failed\n") == 0);
}

/* systemd keeps the bridge's socket open during the restart, so new clients wait. The bridge answers pending requests before it stops. */
static int restart_bridge(const struct restart *restart)
{
	if (restart->ctl->options.dry_run) {
		printf("bridge: would restart if it is running\n");
		return CTL_OK;
	}
	if (bridge_is_stopped()) {
		printf("bridge: is not running\n");
		return CTL_OK;
	}
	int code = restart_unit("try-restart", "raft-bridge" UNIT_SUFFIX,
				clock_us(CLOCK_MONOTONIC) + member_us(restart->ctl));
	if (code == CTL_OK)
		printf("bridge: restarted if it was running\n");
	return code;
}

/* Checks that every member could start again, before the first member is stopped. */
static int check_next_starts(const struct restart *restart)
{
	char why[KEY_WHY_SIZE];
	for (unsigned k = 0; k < restart->n && !restart->ctl->options.force; k++)
		if (!ctl_check_next_start(restart->ctl, restart->remaining_ids[k], why))
			return ctl_fail(CTL_NEGATIVE,
					"nothing was restarted, because member %" PRIu64
					" could not start again: %s. --force restarts it anyway",
					restart->remaining_ids[k], why);
	return CTL_OK;
}

int ctl_restart(struct ctl *ctl)
{
	static struct restart restart;
	restart.ctl = ctl;
	if (!ctl->options.rolling)
		return ctl_fail(CTL_USAGE,
				"--rolling is missing. To restart all members at once, which interrupts clients: "
				"systemctl restart raft.target");
	int code = find_units(&restart);
	if (code == CTL_OK)
		code = check_next_starts(&restart);
	if (code == CTL_OK && restart.n > 0) {
		code = open_links(&restart);
		if (code == CTL_OK)
			code = restart_members(&restart);
		ctl_links_close(&restart.links);
	} else if (code == CTL_OK) {
		printf("%s\n", ctl->options.id != 0 ? "this member is not running on this host"
						    : "no member is running on this host");
	}
	if (code == CTL_OK && ctl->options.bridge)
		code = restart_bridge(&restart);
	return code;
}
