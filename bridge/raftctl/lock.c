/*
 * raftctl lock: runs a command while it holds a key, or holds the key until it is told to end.
 *
 * It is a client of the bridge on this host, which removes the key when the connection ends (bridge/engine/holds.h). After a restart of the bridge,
 * raftctl asks for the key with the same value, and gets it with a new token. A command knows only its first token, so it ends then.
 *
 * A bridge that hangs closes no connection and does not renew the key. Others can have the key seven seconds later: it lasts ten seconds, and is
 * renewed every three (bridge/engine/holds_internal.h). So raftctl asks the bridge all the time, and the command has ended before that.
 */
#include "raftctl.h"
#include "connection.h"
#include "links.h"

#include "bridge/common/line.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define WAIT_LONG "1h"	   /* then it asks again */
#define COME_BACK_MS 5000u /* to a bridge that restarts: the key is there for ten seconds at most */
#define PING_MS 500u	   /* from one question to the bridge to the next */
#define SILENT_MS 3000u	   /* a bridge hangs that has not answered for this long. A busy one may need a while */
#define HUNG_MS 5000u	   /* after the question without an answer, the command has ended */
#define VALUE_SIZE 320u
#define STILL_RUNS (-1) /* in place of an exit status */

struct lock {
	const struct ctl *ctl;
	const char *key;
	const char *value;
	struct connection connection;
	uint64_t token;
	uint64_t asked_ms;    /* when the last ping was sent */
	bool asked;	      /* it has no answer */
	pid_t child;	      /* 0: none */
	void (*on_pipe)(int); /* what SIGPIPE did before this program ignored it: the command has it again */
	int signals;	      /* signalfd */
	char own_value[VALUE_SIZE];
};

/* Taking the key --------------------------------------------------------------------------------------- */

/* Sends a request with words that are written as they must be, and reads the answer. False: the connection is broken. */
static bool ask(struct lock *lock, const char *request, const char *value, char **ret_answer)
{
	return connection_begin(&lock->connection, request) && connection_add(&lock->connection, lock->key) &&
	       (value == NULL || connection_add(&lock->connection, value)) &&
	       connection_ask(&lock->connection, ret_answer);
}

static bool begins(const char *text, const char *word)
{
	return strncmp(text, word, strlen(word)) == 0;
}

/* One attempt. CTL_OK; CTL_HELD: another client has the key; CTL_UNREACHABLE: another attempt makes sense; CTL_FAILED. */
static int try(struct lock *lock, const char *wait, char **ret_answer)
{
	char request[64];
	if (!connection_open(&lock->connection, lock->ctl->options.config_path))
		return CTL_UNREACHABLE;
	(void)snprintf(request, sizeof request, wait != NULL ? "hold -w %s --" : "hold --", wait);
	if (!ask(lock, request, lock->value, ret_answer)) {
		connection_close(&lock->connection);
		return CTL_UNREACHABLE;
	}
	if (begins(*ret_answer, "OK ")) {
		lock->token = strtoull(*ret_answer + 3, NULL, 10);
		return CTL_OK;
	}
	if (begins(*ret_answer, "HELD "))
		return CTL_HELD;
	return connection_is_passing(*ret_answer) ? CTL_UNREACHABLE : CTL_FAILED;
}

static int take(struct lock *lock)
{
	const char *wait = lock->ctl->options.wait;
	const struct line_word word = {(const uint8_t *)wait, wait != NULL ? strlen(wait) : 0};
	struct line_problem problem;
	uint8_t deadline;
	uint64_t time;
	bool waits = wait == NULL, told = false;
	char *answer = NULL;
	int code;
	if (wait != NULL && strspn(wait, "0") == strlen(wait))
		wait = NULL;
	else if (wait != NULL && line_read_ttl(&word, &deadline, &time, &problem) != LINE_REQUEST_OK)
		return ctl_fail(CTL_USAGE, "--wait %s: %s", wait, problem.text);
	while ((code = try(lock, waits ? WAIT_LONG : wait, &answer)) != CTL_OK) {
		if (code == CTL_FAILED)
			return ctl_fail(CTL_FAILED, "cannot hold %s: %s", lock->key, answer);
		if (code == CTL_HELD && !waits)
			return ctl_fail(CTL_HELD, "another client holds %s: %s", lock->key, answer + 5);
		if (code == CTL_UNREACHABLE && !waits)
			return ctl_fail(lock->connection.fd < 0 ? CTL_UNREACHABLE : CTL_TIMEOUT, "cannot hold %s: %s",
					lock->key, lock->connection.fd < 0 ? lock->connection.why : answer);
		if (code == CTL_UNREACHABLE && !told)
			(void)ctl_fail(CTL_OK, "waiting for the bridge: %s",
				       lock->connection.fd < 0 ? lock->connection.why : answer);
		told = true;
		if (code == CTL_UNREACHABLE)
			connection_pause();
	}
	return CTL_OK;
}

/* The bridge has closed the connection without a word: it ends or restarts. The key stays for a while, and its revision says whether somebody
 * else had it meanwhile. */
static bool take_again(struct lock *lock)
{
	char *answer = NULL;
	uint64_t now_ms, end_ms = ctl_now_ms() + COME_BACK_MS;
	lock->asked = false;
	for (; (now_ms = ctl_now_ms()) < end_ms; connection_pause()) {
		connection_close(&lock->connection);
		if (!connection_open(&lock->connection, lock->ctl->options.config_path))
			continue;
		connection_limit(&lock->connection, end_ms - now_ms); /* without a majority the bridge answers late */
		if (!ask(lock, "get", NULL, &answer))
			continue;
		if (begins(answer, "NOT_FOUND") ||
		    (begins(answer, "VALUE ") && strtoull(answer + 6, NULL, 10) != lock->token))
			return false;
		if (begins(answer, "VALUE ") && try(lock, NULL, &answer) == CTL_OK) {
			connection_limit(&lock->connection, 0);
			return true;
		}
	}
	return false;
}

/* Does the bridge still answer? ------------------------------------------------------------------------ */

/* How long the next ping, or the answer to the last one, may take from now on. */
static uint32_t patience_ms(const struct lock *lock)
{
	uint64_t now_ms = ctl_now_ms(), end_ms = lock->asked_ms + (lock->asked ? SILENT_MS : PING_MS);
	return end_ms > now_ms ? (uint32_t)(end_ms - now_ms) : 0;
}

/* The time is over. False: the bridge hangs. */
static bool ping(struct lock *lock)
{
	if (lock->asked)
		return false;
	lock->asked = true;
	lock->asked_ms = ctl_now_ms();
	if (connection_begin(&lock->connection, "ping"))
		(void)connection_send(&lock->connection); /* reading reports a closed connection */
	return true;
}

/* The command ------------------------------------------------------------------------------------------ */

static bool start(struct lock *lock, const sigset_t *before)
{
	char token[32];
	pid_t parent = getpid();
	(void)snprintf(token, sizeof token, "%llu", (unsigned long long)lock->token);
	lock->child = fork();
	if (lock->child != 0)
		return lock->child > 0;
	(void)sigprocmask(SIG_SETMASK, before, NULL);
	(void)signal(SIGPIPE, lock->on_pipe);
	(void)prctl(PR_SET_PDEATHSIG, SIGTERM); /* the key is released when this program is killed */
	if (getppid() != parent)
		_exit(CTL_FAILED); /* it was killed before that */
	if (setenv("RAFT_LOCK_KEY", lock->key, 1) == 0 && setenv("RAFT_LOCK_TOKEN", token, 1) == 0)
		(void)execvp(lock->ctl->arguments[1], lock->ctl->arguments + 1);
	(void)ctl_fail(CTL_FAILED, "cannot run %s: %s", lock->ctl->arguments[1], strerror(errno));
	_exit(errno == ENOENT ? 127 : 126);
}

static int status_of(int status)
{
	return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

/* A signal for this process or its command. True: it is over, with this exit status. */
static bool take_signal(const struct lock *lock, int *ret_code)
{
	struct signalfd_siginfo info;
	int status;
	if (read(lock->signals, &info, sizeof info) != (ssize_t)sizeof info)
		return false;
	if (info.ssi_signo == SIGCHLD) {
		if (lock->child == 0 || waitpid(lock->child, &status, WNOHANG) != lock->child)
			return false;
		*ret_code = status_of(status);
		return true;
	}
	*ret_code = CTL_OK;
	if (lock->child == 0)
		return true;
	if (info.ssi_code != SI_KERNEL) /* a terminal has sent it to the command, too */
		(void)kill(lock->child, (int)info.ssi_signo);
	return false;
}

/* The exit status of a command that was told to end, never 0. STILL_RUNS after this time. */
static int await_end(const struct lock *lock, uint32_t ms)
{
	struct pollfd signals = {.fd = lock->signals, .events = POLLIN};
	uint64_t now_ms, end_ms = ctl_now_ms() + ms;
	int code;
	while ((now_ms = ctl_now_ms()) <= end_ms && poll(&signals, 1, (int)(end_ms - now_ms)) > 0)
		if (take_signal(lock, &code))
			return code != CTL_OK ? code : CTL_FAILED;
	return STILL_RUNS;
}

static int kill_command(const struct lock *lock)
{
	(void)kill(lock->child, SIGKILL);
	(void)waitpid(lock->child, NULL, 0);
	return 128 + SIGKILL;
}

/* The key is lost: the command gets this time to end, and is killed then. */
static int end_command(const struct lock *lock, uint32_t ms)
{
	if (lock->child == 0)
		return CTL_FAILED;
	(void)kill(lock->child, SIGTERM);
	int code = await_end(lock, ms);
	return code != STILL_RUNS ? code : kill_command(lock);
}

static int give_up(const struct lock *lock)
{
	return end_command(lock, lock->ctl->options.timeout_ms);
}

/* The connection stays open until the command has ended: a bridge that goes on would release the key when it is closed. */
static int give_up_in_time(const struct lock *lock)
{
	uint64_t now_ms = ctl_now_ms(), end_ms = lock->asked_ms + HUNG_MS;
	uint32_t ms = end_ms > now_ms ? (uint32_t)(end_ms - now_ms) : 0, timeout_ms = lock->ctl->options.timeout_ms;
	(void)ctl_fail(CTL_FAILED, "lost %s: the bridge of this host does not answer", lock->key);
	return end_command(lock, ms < timeout_ms ? ms : timeout_ms);
}

/* Waits for the answer: others can have the key before this process ends. */
static void release(struct lock *lock)
{
	char *line;
	connection_limit(&lock->connection, lock->ctl->options.timeout_ms); /* it may hang */
	if (ask(lock, "release --", NULL, &line) && lock->asked)
		(void)connection_read(&lock->connection, &line); /* the first one was for the ping */
}

/* The bridge restarts. The command's token is valid until the key is taken again. So the command can still write while it ends, and the key is
 * taken again after that. A command that needs longer than the key stays loses its token, but nobody else gets the key. */
static int end_with_token(struct lock *lock)
{
	uint32_t all_ms = lock->ctl->options.timeout_ms, first_ms = all_ms < COME_BACK_MS ? all_ms : COME_BACK_MS;
	(void)ctl_fail(CTL_OK, "the token of %s ends, because the bridge of this host has stopped: ending the command",
		       lock->key);
	(void)kill(lock->child, SIGTERM);
	int code = await_end(lock, first_ms);
	if (code == STILL_RUNS && first_ms == all_ms)
		code = kill_command(lock);
	bool held = take_again(lock);
	if (code == STILL_RUNS)
		code = await_end(lock, all_ms - first_ms);
	if (code == STILL_RUNS)
		code = kill_command(lock);
	if (held)
		release(lock);
	return code;
}

static void print_token(const struct lock *lock)
{
	printf("OK %llu\n", (unsigned long long)lock->token);
	(void)fflush(stdout);
}

/* Until the command has ended, this process is to end, or the key is lost. */
static int stay(struct lock *lock)
{
	for (;;) {
		struct pollfd polls[] = {{.fd = lock->signals, .events = POLLIN},
					 {.fd = lock->connection.fd, .events = POLLIN}};
		char *line = NULL;
		int code, n = poll(polls, 2, (int)patience_ms(lock));
		if (n < 0)
			continue;
		if (n == 0 && !ping(lock))
			return give_up_in_time(lock);
		if (polls[0].revents != 0 && take_signal(lock, &code)) {
			release(lock);
			return code;
		}
		if (polls[1].revents == 0)
			continue;
		if (connection_read(&lock->connection, &line)) {
			if (strcmp(line, "PONG") == 0) {
				lock->asked = false;
				continue;
			}
			(void)ctl_fail(CTL_FAILED, "lost %s: %s", lock->key, line);
			return give_up(lock);
		}
		if (lock->child != 0 && !lock->ctl->options.keep_running)
			return end_with_token(lock);
		if (!take_again(lock)) {
			(void)ctl_fail(CTL_FAILED, "lost %s: the bridge has ended, and did not give the key back",
				       lock->key);
			return give_up(lock);
		}
		if (lock->child == 0)
			print_token(lock);
	}
}

/* "host:pid" */
static const char *default_value(struct lock *lock)
{
	char host[256] = "";
	(void)gethostname(host, sizeof host - 1);
	(void)snprintf(lock->own_value, sizeof lock->own_value, "%s:%ld", host, (long)getpid());
	return lock->own_value;
}

int ctl_lock(struct ctl *ctl)
{
	struct lock lock = {.ctl = ctl, .key = ctl->arguments[0], .connection = {.fd = -1}};
	sigset_t signals, before;
	int code = ctl_check_key(lock.key);
	if (code != CTL_OK)
		return code;
	lock.value = ctl->options.value != NULL ? ctl->options.value : default_value(&lock);
	lock.on_pipe = signal(SIGPIPE, SIG_IGN);
	code = take(&lock);
	if (code == CTL_OK) {
		(void)sigemptyset(&signals);
		(void)sigaddset(&signals, SIGCHLD);
		(void)sigaddset(&signals, SIGTERM);
		(void)sigaddset(&signals, SIGINT);
		(void)sigaddset(&signals, SIGHUP);
		(void)sigprocmask(SIG_BLOCK, &signals, &before);
		lock.signals = signalfd(-1, &signals, SFD_CLOEXEC);
		if (ctl->n_arguments == 1)
			print_token(&lock);
		if (lock.signals < 0 || (ctl->n_arguments > 1 && !start(&lock, &before)))
			code = ctl_fail(CTL_FAILED, "cannot run a command: %s", strerror(errno));
		else
			code = stay(&lock);
	}
	connection_close(&lock.connection);
	return code;
}
