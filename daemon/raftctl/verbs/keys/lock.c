/*
 * raftctl lock: runs a job (job.h) while holding a lock, which is an ephemeral key. Without a command, raftctl holds the lock until it gets
 * a signal.
 *
 * raftctl is a client of the bridge on this host. The bridge removes the key when the connection ends (kv/client/engine/locks/holds.c).
 * After a restart of the bridge, raftctl acquires the lock again with the same value and gets a new fencing token. The job knows only its
 * first token, so the job is terminated then, unless --keep-running is given.
 *
 * After a read has found the key, no other host can acquire the lock for seven seconds, even if the bridge or the network fails
 * (kv/client/engine/locks/lease.h). raftctl reads the key twice a second, and each successful read extends the job's deadlines.
 */
#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/host/job.h"
#include "daemon/raftctl/base/arguments.h"
#include "daemon/raftctl/verbs/keys/commands.h"
#include "kv/client/blocking/bridge_connection.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <unistd.h>

#define WAIT_LONG "1h"	    /* Without --wait, raftctl waits for the lock forever, in requests of one hour each. */
#define PROBE_EVERY_MS 5000 /* While raftctl waits for the lock, it checks at this interval that the cluster is reachable. */
#define READ_EVERY_MS 500u
#define TERM_AFTER_MS 5000u /* The job gets SIGTERM five seconds after the last read that found the key. */
#define KILL_AFTER_MS 6500u /* The job gets SIGKILL 6.5 seconds after the last read that found the key. */
#define VALUE_SIZE 320u

struct lock {
	const struct ctl *ctl;
	const char *key;
	const char *value;
	struct bridge_connection connection;
	uint64_t wait_end_ms; /* The time of --wait ends here. It is UINT64_MAX without that option. */
	uint64_t token;
	uint64_t confirmed_ms; /* The last read that found the key was sent at this time. */
	uint64_t last_read_sent_ms;
	bool read_in_flight;
	bool token_ended; /* The job was told to end, because a restart of the bridge ends the validity of the lock's token. */
	struct job job;
	int signal_fd;
	char own_value[VALUE_SIZE];
};

/* Acquiring the lock ----------------------------------------------------------------------------------- */

/* Sends the request with the key, and returns the reply. Returns NULL if the connection is broken. */
static const struct reply_line *ask(struct lock *lock, const char *request)
{
	return connection_ask(&lock->connection, LINE_REQUEST(request, bytes_of(lock->key)));
}

/* Reads the key on a second connection, so that the waiting request keeps its place in the queue. Returns false, with the cause in
 * lock->connection.error_text, if the bridge hangs or has no quorum. */
static bool probe_cluster(struct lock *lock)
{
	struct bridge_connection probe = {.fd = -1};
	const struct reply_line *reply = NULL;
	if (connection_open(&probe, options_for_bridge(&lock->ctl->options))) {
		connection_limit(&probe, lock->ctl->options.timeout_ms);
		reply = connection_ask(&probe, LINE_REQUEST("get", bytes_of(lock->key)));
		connection_close(&probe);
	}
	if (reply != NULL && !connection_is_temporary_error(reply))
		return true;
	(void)snprintf(lock->connection.error_text, sizeof lock->connection.error_text, "%s",
		       reply != NULL ? probe.last_line : probe.error_text);
	return false;
}

/* Waits for the reply to `hold`, and reports each outage once, because it would otherwise look like a lock that is taken. Returns false if
 * an outage lasts beyond the time of --wait. */
static bool await_reply(struct lock *lock)
{
	bool was_reachable = true;
	while (connection_is_silent(&lock->connection, PROBE_EVERY_MS)) {
		bool is_reachable = probe_cluster(lock);
		if (!is_reachable && clock_ms(CLOCK_BOOTTIME) >= lock->wait_end_ms)
			return !connection_is_silent(&lock->connection, 0);
		if (was_reachable && !is_reachable)
			ctl_note("waiting for the cluster: %s", lock->connection.error_text);
		was_reachable = is_reachable;
	}
	return true;
}

/* Tries once to acquire the lock. Returns CTL_OK, CTL_HELD if another client holds it, CTL_UNREACHABLE if a retry may help, or
 * CTL_FAILED. It sets *ret_reply if the bridge has replied. */
static int try_acquire(struct lock *lock, const char *wait, const struct reply_line **ret_reply)
{
	const struct reply_line *reply;
	char request[64];
	if (!connection_open(&lock->connection, options_for_bridge(&lock->ctl->options)))
		return CTL_UNREACHABLE;
	(void)snprintf(request, sizeof request, wait != NULL ? "hold -w %s --" : "hold --", wait);
	bool is_first = lock->token == 0; /* Later attempts have the job's deadline as the timeout of their connection. */
	if (!connection_send(&lock->connection, request, lock->key, lock->value) || (is_first && !await_reply(lock)) ||
	    (reply = connection_read(&lock->connection)) == NULL) {
		connection_close(&lock->connection);
		return CTL_UNREACHABLE;
	}
	*ret_reply = reply;
	if (reply->kind == REPLY_OK) {
		lock->token = reply->revision;
		return CTL_OK;
	}
	if (reply->kind == REPLY_HELD)
		return CTL_HELD;
	return connection_is_temporary_error(reply) ? CTL_UNREACHABLE : CTL_FAILED;
}

static int report_rejection(const struct lock *lock)
{
	return ctl_fail(CTL_FAILED, "cannot acquire the lock %s: %s", lock->key, lock->connection.last_line);
}

static int acquire(struct lock *lock)
{
	const char *wait = lock->ctl->options.wait;
	const struct bytes word = {(const uint8_t *)wait, wait != NULL ? strlen(wait) : 0};
	const char *problem;
	uint8_t deadline;
	uint64_t time = 0;
	bool waits = wait == NULL, wait_reported = false;
	const struct reply_line *reply = NULL;
	int code;
	if (wait != NULL && strspn(wait, "0") == strlen(wait))
		wait = NULL;
	else if (wait != NULL && (problem = line_read_ttl(&word, &deadline, &time)) != NULL)
		return ctl_fail(CTL_USAGE, "--wait %s: %s", wait, problem);
	lock->wait_end_ms = waits ? UINT64_MAX : clock_ms(CLOCK_BOOTTIME) + time;
	while ((code = try_acquire(lock, waits ? WAIT_LONG : wait, &reply)) != CTL_OK) {
		const char *text = lock->connection.last_line;
		if (code == CTL_FAILED)
			return report_rejection(lock);
		if (code == CTL_HELD && !waits)
			return ctl_fail(CTL_HELD, "another client holds %s: %s", lock->key, text + strlen("HELD "));
		bool is_denied = lock->connection.fd < 0 && lock->connection.last_errno == EACCES;
		if (code == CTL_UNREACHABLE && (!waits || is_denied))
			return ctl_fail(lock->connection.fd < 0 ? CTL_UNREACHABLE : CTL_TIMEOUT, "cannot acquire the lock %s: %s",
					lock->key, lock->connection.fd < 0 ? lock->connection.error_text : text);
		if (code == CTL_UNREACHABLE && !wait_reported)
			ctl_note("waiting for the bridge: %s", lock->connection.fd < 0 ? lock->connection.error_text : text);
		wait_reported = true;
		if (code == CTL_UNREACHABLE)
			(void)usleep(CONNECTION_RETRY_US);
	}
	return CTL_OK;
}

/* Keeping the lock ------------------------------------------------------------------------------------- */

static struct job_deadlines deadlines_of(const struct lock *lock)
{
	return (struct job_deadlines){.term_ms = lock->token_ended ? 0 : lock->confirmed_ms + TERM_AFTER_MS,
				      .kill_ms = lock->confirmed_ms + KILL_AFTER_MS};
}

/* Returns the time at which raftctl considers the lock lost, unless a read finds its key before. A job that is already ending has until its
 * SIGKILL. */
static uint64_t lost_ms_of(const struct lock *lock)
{
	return lock->confirmed_ms + (lock->token_ended ? KILL_AFTER_MS : TERM_AFTER_MS);
}

static void confirm(struct lock *lock, uint64_t sent_ms)
{
	lock->confirmed_ms = sent_ms;
	job_set_deadlines(&lock->job, deadlines_of(lock));
}

static int ms_until(uint64_t end_ms)
{
	uint64_t now_ms = clock_ms(CLOCK_BOOTTIME);
	return end_ms > now_ms ? (int)(end_ms - now_ms) : 0;
}

static bool shows_token(const struct lock *lock, const struct reply_line *reply)
{
	return reply->kind == REPLY_VALUE && reply->revision == lock->token;
}

/* Checks that raftctl still holds the lock before the job starts. The reply to `hold` may be outdated, because the bridge or raftctl may
 * have been paused. */
static int confirm_first(struct lock *lock)
{
	lock->confirmed_ms = lock->last_read_sent_ms = clock_ms(CLOCK_BOOTTIME);
	connection_limit(&lock->connection, TERM_AFTER_MS);
	const struct reply_line *reply = ask(lock, "get");
	connection_limit(&lock->connection, 0);
	if (reply != NULL && shows_token(lock, reply))
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "lost %s right after acquiring it: %s", lock->key,
			reply != NULL ? lock->connection.last_line : lock->connection.error_text);
}

static void send_read(struct lock *lock)
{
	lock->read_in_flight = true;
	lock->last_read_sent_ms = clock_ms(CLOCK_BOOTTIME);
	/* A failed send is ignored, because reading the reply detects a closed connection. */
	(void)connection_send(&lock->connection, "get", lock->key, NULL);
}

/* Acquires the lock again after the bridge has stopped or restarted. That is possible because the key expires only some seconds after the
 * bridge stops. Returns false if the lock is lost: its key is gone, or a new revision shows that another client has held it in the
 * meantime. */
static bool reacquire(struct lock *lock, uint64_t end_ms)
{
	lock->read_in_flight = false;
	connection_close(&lock->connection);
	for (; ms_until(end_ms) > 0; (void)usleep(CONNECTION_RETRY_US)) {
		if (!connection_open(&lock->connection, options_for_bridge(&lock->ctl->options)))
			continue;
		/* The connection must outlive the job even if raftctl gives up on it, because its end would release the lock. */
		job_guard(&lock->job, lock->connection.fd);
		/* The wait needs a limit, because the bridge replies late if it cannot reach a quorum. */
		connection_limit(&lock->connection, (uint64_t)ms_until(end_ms) + 1);
		const struct reply_line *reply = ask(lock, "get");
		if (reply == NULL) {
			connection_close(&lock->connection);
			continue;
		}
		if (reply->kind == REPLY_NOT_FOUND || (reply->kind == REPLY_VALUE && !shows_token(lock, reply)))
			return false;
		if (reply->kind == REPLY_VALUE && try_acquire(lock, NULL, &reply) == CTL_OK) {
			connection_limit(&lock->connection, 0);
			send_read(lock); /* only a read extends the job's deadlines */
			return true;
		}
	}
	return false;
}

/* Releases the lock and waits for the reply, so that the lock is free when raftctl exits. */
static void release(struct lock *lock)
{
	/* Limit the wait for the reply, because the bridge may hang. */
	connection_limit(&lock->connection, lock->ctl->options.timeout_ms);
	if (ask(lock, "release --") != NULL && lock->read_in_flight)
		/* The first reply belonged to an earlier `get`, so the reply to `release` is still to be read. */
		(void)connection_read(&lock->connection);
}

/* Terminates the job after the lock was lost. The connection stays open until the job has ended, because closing it would make the bridge
 * release the lock. */
static int give_up(struct lock *lock, const char *why)
{
	uint64_t kill_ms = clock_ms(CLOCK_BOOTTIME) + KILL_AFTER_MS - TERM_AFTER_MS, latest_ms = deadlines_of(lock).kill_ms;
	int code = CTL_FAILED;
	job_set_deadlines(&lock->job, (struct job_deadlines){.kill_ms = min_u64(kill_ms, latest_ms)});
	ctl_note("lost %s: %s", lock->key, why);
	(void)job_reap(&lock->job, true, &code);
	return code != CTL_OK ? code : CTL_FAILED;
}

/* Handles one signal: reaps the job on SIGCHLD, and forwards other signals to the command. Returns true if raftctl should exit with
 * *ret_code. */
static bool handle_signal(struct lock *lock, int *ret_code)
{
	struct signalfd_siginfo info;
	if (read(lock->signal_fd, &info, sizeof info) != (ssize_t)sizeof info)
		return false;
	if (info.ssi_signo == SIGCHLD)
		return job_reap(&lock->job, false, ret_code);
	*ret_code = CTL_OK;
	if (info.ssi_code != SI_KERNEL) /* A signal from the terminal (SI_KERNEL) has already reached the command. */
		job_signal_command(&lock->job, (int)info.ssi_signo);
	return lock->job.keeper == 0;
}

/* Terminates the job because the bridge restarts. The job's token stays valid until the lock is acquired again, so the job can still write
 * while it ends. Returns true if the job has ended, with its exit status in *ret_code. */
static bool end_with_token(struct lock *lock, int *ret_code)
{
	struct pollfd signals = {.fd = lock->signal_fd, .events = POLLIN};
	lock->token_ended = true;
	job_set_deadlines(&lock->job, deadlines_of(lock));
	ctl_note("the fencing token of %s ends, because the bridge on this host has stopped; terminating the command", lock->key);
	while (poll(&signals, 1, ms_until(lock->confirmed_ms + TERM_AFTER_MS)) > 0)
		if (handle_signal(lock, ret_code))
			return true;
	return false;
}

static void print_token(const struct lock *lock)
{
	printf("OK %llu\n", (unsigned long long)lock->token);
	(void)fflush(stdout);
}

/* Handles the loss of the connection to the bridge. Returns true if the lock is held again, and false if raftctl should exit with
 * *ret_code. */
static bool outlive_bridge(struct lock *lock, int *ret_code)
{
	bool has_job = lock->job.keeper != 0;
	bool job_ended = has_job && !lock->ctl->options.keep_running && !lock->token_ended && end_with_token(lock, ret_code);
	bool held = reacquire(lock, lost_ms_of(lock));
	if (job_ended && held)
		release(lock);
	else if (!job_ended && !held)
		*ret_code = give_up(lock, "the bridge has stopped, and the lock could not be acquired again");
	else if (!has_job)
		print_token(lock);
	return held && !job_ended;
}

/* Holds the lock until the job has ended, a signal ends raftctl, or the lock is lost. Returns the exit status. */
static int keep_lock(struct lock *lock)
{
	for (;;) {
		struct pollfd polls[] = {{.fd = lock->signal_fd, .events = POLLIN}, {.fd = lock->connection.fd, .events = POLLIN}};
		uint64_t lost_ms = lost_ms_of(lock);
		int code = CTL_FAILED;
		if (!lock->read_in_flight && ms_until(lock->last_read_sent_ms + READ_EVERY_MS) == 0)
			send_read(lock);
		const bool has_line = connection_has_line(&lock->connection);
		(void)poll(polls, 2, has_line ? 0 : ms_until(lock->read_in_flight ? lost_ms : lock->last_read_sent_ms + READ_EVERY_MS));
		if (ms_until(lost_ms) == 0)
			return give_up(lock, "the bridge on this host does not reply, or cannot reach a quorum");
		if (polls[0].revents != 0 && handle_signal(lock, &code)) {
			release(lock);
			return code;
		}
		if (!has_line && polls[1].revents == 0)
			continue;
		const struct reply_line *line = connection_read(&lock->connection);
		if (line == NULL) {
			if (outlive_bridge(lock, &code))
				continue;
			return code;
		}
		if (reply_line_is_error(line, LINE_E_LOST))
			return give_up(lock, lock->connection.last_line);
		if (shows_token(lock, line))
			confirm(lock, lock->last_read_sent_ms);
		lock->read_in_flight = false;
	}
}

static bool start_job(struct lock *lock, const sigset_t *signal_mask, void (*on_pipe)(int))
{
	char token[32];
	const struct job_options options = {.command = lock->ctl->program,
					    .signal_mask = signal_mask,
					    .on_pipe = on_pipe,
					    .grace_ms = lock->ctl->options.timeout_ms,
					    .deadlines = deadlines_of(lock),
					    .guarded_fd = lock->connection.fd};
	(void)snprintf(token, sizeof token, "%llu", (unsigned long long)lock->token);
	return setenv("RAFT_LOCK_KEY", lock->key, 1) == 0 && setenv("RAFT_LOCK_VALUE", lock->value, 1) == 0 &&
	       setenv("RAFT_LOCK_TOKEN", token, 1) == 0 && job_start(&lock->job, &options);
}

/* Sets the default value, "host:pid:random". A bridge gives a lock back to any client that asks with the same value, and containers can
 * share both the host name and the pid. Returns false with errno set. */
static bool make_unique_value(struct lock *lock)
{
	char host[256] = "";
	uint64_t random;
	if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
		return false;
	(void)gethostname(host, sizeof host - 1);
	(void)snprintf(lock->own_value, sizeof lock->own_value, "%s:%ld:%016llx", host, (long)getpid(), (unsigned long long)random);
	lock->value = lock->own_value;
	return true;
}

/* Signals ---------------------------------------------------------------------------------------------- */

static void exit_on_signal(int signal_number)
{
	_exit(128 + signal_number);
}

/* The kernel applies no default action to process 1, so without a handler a container could not be stopped while it waits for the lock. */
static void handle_as_process_one(void)
{
	static const int endings[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT};
	for (size_t k = 0; k < sizeof endings / sizeof *endings; k++)
		if (signal(endings[k], exit_on_signal) == SIG_IGN)
			(void)signal(endings[k], SIG_IGN);
}

/* Returns the signals that only the command can interpret, such as the request to reopen its log. */
static sigset_t command_signals(void)
{
	sigset_t signals;
	(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGUSR1);
	(void)sigaddset(&signals, SIGUSR2);
	(void)sigaddset(&signals, SIGWINCH);
	return signals;
}

/* Returns a signalfd for the signals that handle_signal handles, or -1. */
static int open_signal_fd(bool has_command)
{
	sigset_t signals = command_signals();
	/* Signals that arrived while raftctl waited for the lock are discarded, because they would kill a command that is just starting. */
	while (sigtimedwait(&signals, NULL, &(struct timespec){0}) > 0)
		;
	if (has_command)
		(void)sigaddset(&signals, SIGQUIT);
	else
		(void)sigemptyset(&signals);
	(void)sigaddset(&signals, SIGTERM);
	(void)sigaddset(&signals, SIGINT);
	(void)sigaddset(&signals, SIGHUP);
	(void)sigaddset(&signals, SIGCHLD);
	(void)sigprocmask(SIG_BLOCK, &signals, NULL);
	return signalfd(-1, &signals, SFD_CLOEXEC);
}

int ctl_lock(struct ctl *ctl)
{
	struct lock lock = {.ctl = ctl, .key = ctl->arguments[0], .value = ctl->options.value, .connection = {.fd = -1}};
	const sigset_t deferred = command_signals();
	bool has_command = ctl->program != NULL;
	sigset_t before;
	CTL_TRY(ctl_check_key(lock.key));
	if (lock.value == NULL && !make_unique_value(&lock))
		return ctl_fail(CTL_FAILED, "cannot get random bytes for the key's value: %s; give one with --value", strerror(errno));
	void (*on_pipe)(int) = signal(SIGPIPE, SIG_IGN);
	(void)sigprocmask(SIG_BLOCK, has_command ? &deferred : NULL, &before);
	if (getpid() == 1)
		handle_as_process_one();
	int code = acquire(&lock);
	if (code == CTL_OK)
		code = confirm_first(&lock);
	if (code == CTL_OK) {
		lock.signal_fd = open_signal_fd(has_command);
		if (!has_command)
			print_token(&lock);
		if (lock.signal_fd < 0 || (has_command && !start_job(&lock, &before, on_pipe)))
			code = ctl_fail(CTL_FAILED, "cannot run a command: %s", strerror(errno));
		else
			code = keep_lock(&lock);
	}
	connection_close(&lock.connection);
	return code;
}
