/* Runs a command under a keeper process, and signals and reaps all its descendants. */
#include "common/host/job.h"

#include "common/base/clock.h"
#include "common/base/fixed_string.h"
#include "common/base/minmax.h"
#include "common/files/text_file.h"
#include "common/host/fail.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define KILL_AGAIN_MS 20 /* SIGKILL is repeated, because a process may fork between the scan of /proc and the signal. */

/* raftctl sends these messages to the keeper process. A field that is 0 changes nothing. A descriptor may be attached to a message. */
struct order {
	struct job_deadlines deadlines;
	int64_t signal_number;
};

union descriptor_space {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(int))];
};

/* Finding the processes of the job -------------------------------------------------------------------- */

struct process {
	pid_t pid;
	pid_t parent;
};

/* Returns the pid of the parent, or 0 if the process has ended. */
static pid_t read_parent(pid_t pid)
{
	char text[512];
	(void)text_file_read(string_format("/proc/%d/stat", (int)pid).text, text, sizeof text);
	const char *name_end = strrchr(text, ')'); /* The format is "PID (NAME) STATE PARENT …". */
	return name_end != NULL && strlen(name_end) > 4 ? (pid_t)strtol(name_end + 4, NULL, 10) : 0;
}

/* Returns false if /proc belongs to another pid namespace. Signals to its pids would then hit the wrong processes. */
static bool proc_is_ours(void)
{
	char text[32] = "";
	return readlink("/proc/self", text, sizeof text - 1) > 0 && strtol(text, NULL, 10) == getpid();
}

static int by_pid(const void *a, const void *b)
{
	return ((const struct process *)a)->pid - ((const struct process *)b)->pid;
}

/* Lists all processes, sorted by pid, and returns their number. The caller frees *ret_processes. */
static size_t list_processes(struct process **ret_processes)
{
	struct process *processes = NULL;
	const struct dirent *entry;
	size_t n = 0;
	DIR *dir = proc_is_ours() ? opendir("/proc") : NULL;
	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
		struct process *more = pid > 0 ? reallocarray(processes, n + 1, sizeof *more) : NULL;
		if (more == NULL)
			continue;
		processes = more;
		processes[n++] = (struct process){pid, read_parent(pid)};
	}
	if (dir != NULL)
		(void)closedir(dir); /* Nothing was written, so errors do not matter. */
	if (n > 0)
		qsort(processes, n, sizeof *processes, by_pid);
	*ret_processes = processes;
	return n;
}

static bool descends(const struct process *processes, size_t n, const struct process *process, pid_t ancestor)
{
	for (size_t depth = 0; process != NULL && depth < n; depth++) {
		if (process->parent == ancestor)
			return true;
		process = bsearch(&(struct process){.pid = process->parent}, processes, n, sizeof *processes, by_pid);
	}
	return false;
}

/* Signals the command and every other descendant of this process. `command` is 0 if the command has ended. Without /proc only the command
 * is signalled. */
static void signal_all(pid_t command, int signal_number)
{
	struct process *processes;
	size_t n = list_processes(&processes);
	if (command != 0)
		(void)kill(command, signal_number);
	for (size_t k = 0; k < n; k++)
		if (processes[k].pid != command && descends(processes, n, &processes[k], getpid()))
			(void)kill(processes[k].pid, signal_number);
	free(processes);
}

/* The keeper process ---------------------------------------------------------------------------------- */

struct keeper {
	struct job_options options;
	int orders;    /* raftctl's messages arrive on this socket, which is -1 after raftctl was killed. */
	pid_t command; /* 0: the command has ended */
	int status;
	uint64_t grace_end_ms; /* 0: the job has not received SIGTERM yet */
};

static _Noreturn void run_command(const struct job_options *options, pid_t keeper)
{
	if (options->prepare != NULL)
		options->prepare(options->prepare_arg);
	(void)sigprocmask(SIG_SETMASK, options->signal_mask, NULL);
	(void)signal(SIGPIPE, options->on_pipe);
	/* The command gets SIGTERM even if raftctl and the keeper are both killed. */
	(void)prctl(PR_SET_PDEATHSIG, SIGTERM);
	if (getppid() != keeper)
		_exit(CTL_FAILED);
	(void)execvp(options->command[0], options->command);
	int error = errno;
	ctl_note("cannot run %s: %s", options->command[0], strerror(error));
	_exit(error == ENOENT ? 127 : 126);
}

/* Reaps the children that have ended. Returns false when the job has no process left. */
static bool reap_children(struct keeper *keeper)
{
	int status;
	pid_t pid;
	while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
		if (pid != keeper->command)
			continue;
		keeper->command = 0;
		keeper->status = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
		if (keeper->status == CTL_OK && keeper->grace_end_ms != 0)
			keeper->status = CTL_FAILED;
	}
	return pid == 0;
}

/* Sends SIGTERM or SIGKILL to the job if its deadline has passed. Returns the milliseconds until the next deadline. */
static int enforce_deadlines(struct keeper *keeper)
{
	const struct job_deadlines *deadlines = &keeper->options.deadlines;
	uint64_t now_ms = clock_ms(CLOCK_BOOTTIME);
	if (keeper->grace_end_ms == 0) {
		if (keeper->command != 0 && keeper->orders >= 0 && now_ms < deadlines->term_ms)
			return (int)(deadlines->term_ms - now_ms);
		keeper->grace_end_ms = now_ms + keeper->options.grace_ms;
		signal_all(keeper->command, SIGTERM);
		/* A stopped process must continue before it can handle SIGTERM. */
		signal_all(keeper->command, SIGCONT);
	}
	uint64_t kill_ms = min_u64(keeper->grace_end_ms, deadlines->kill_ms);
	now_ms = clock_ms(CLOCK_BOOTTIME);
	if (now_ms < kill_ms)
		return (int)(kill_ms - now_ms);
	signal_all(keeper->command, SIGKILL);
	return KILL_AGAIN_MS;
}

static void receive_order(struct keeper *keeper)
{
	struct order order;
	union descriptor_space space;
	struct iovec part = {&order, sizeof order};
	struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &space, .msg_controllen = sizeof space};
	if (recvmsg(keeper->orders, &message, MSG_CMSG_CLOEXEC) != (ssize_t)sizeof order) {
		keeper->orders = -1;
		return;
	}
	if (order.deadlines.kill_ms != 0)
		keeper->options.deadlines = order.deadlines;
	if (order.signal_number != 0 && keeper->command != 0)
		(void)kill(keeper->command, (int)order.signal_number);
	if (CMSG_FIRSTHDR(&message) != NULL) {
		(void)close(keeper->options.guarded_fd);
		memcpy(&keeper->options.guarded_fd, CMSG_DATA(&space.header), sizeof(int));
	}
}

static _Noreturn void keep(const struct job_options *options, int orders, pid_t raftctl)
{
	struct keeper keeper = {.options = *options, .orders = orders};
	struct signalfd_siginfo info;
	sigset_t child_signal, all;
	pid_t self = getpid();
	(void)sigfillset(&all);
	/* Signals from the terminal to the process group must neither end nor stop the keeper. */
	(void)sigprocmask(SIG_BLOCK, &all, NULL);
	(void)sigemptyset(&child_signal);
	(void)sigaddset(&child_signal, SIGCHLD);
	int children = signalfd(-1, &child_signal, SFD_CLOEXEC | SFD_NONBLOCK);
	if (getppid() != raftctl)
		_exit(CTL_FAILED);
	if (children < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 || (keeper.command = fork()) < 0)
		_exit(ctl_fail(CTL_FAILED, "cannot run a command: %s", strerror(errno)));
	if (keeper.command == 0)
		run_command(options, self);
	while (reap_children(&keeper)) {
		struct pollfd polls[] = {{.fd = children, .events = POLLIN}, {.fd = keeper.orders, .events = POLLIN}};
		(void)poll(polls, 2, enforce_deadlines(&keeper));
		while (read(children, &info, sizeof info) > 0)
			;
		if (polls[1].revents != 0)
			receive_order(&keeper);
	}
	_exit(keeper.status);
}

/* Functions that run in the raftctl process ----------------------------------------------------------- */

bool job_start(struct job *job, const struct job_options *options)
{
	int sockets[2];
	pid_t self = getpid();
	(void)signal(SIGCHLD, SIG_DFL); /* If SIGCHLD were ignored, waitpid could not get the exit status. */
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
		return false;
	pid_t keeper = fork();
	if (keeper == 0) {
		(void)close(sockets[0]);
		keep(options, sockets[1], self);
	}
	(void)close(sockets[1]);
	if (keeper < 0)
		(void)close(sockets[0]);
	*job = (struct job){.keeper = keeper > 0 ? keeper : 0, .orders = sockets[0]};
	return keeper > 0;
}

/* Sends the order to the keeper, with `fd` attached unless it is -1. If sending fails, the keeper keeps its earlier deadlines. */
static void send_order(const struct job *job, struct order order, int fd)
{
	union descriptor_space space = {.header = {.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
	struct iovec part = {&order, sizeof order};
	const struct msghdr message = {
		.msg_iov = &part, .msg_iovlen = 1, .msg_control = &space, .msg_controllen = fd >= 0 ? sizeof space : 0};
	memcpy(CMSG_DATA(&space.header), &fd, sizeof fd);
	if (job->keeper != 0)
		(void)sendmsg(job->orders, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void job_set_deadlines(const struct job *job, struct job_deadlines deadlines)
{
	send_order(job, (struct order){.deadlines = deadlines}, -1);
}

void job_signal_command(const struct job *job, int signal_number)
{
	send_order(job, (struct order){.signal_number = signal_number}, -1);
}

void job_guard(const struct job *job, int fd)
{
	send_order(job, (struct order){0}, fd);
}

/* Kills the processes of the job after the keeper was killed. raftctl has inherited these processes. */
static void kill_orphans(void)
{
	for (pid_t pid = 0; pid >= 0; pid = waitpid(-1, NULL, WNOHANG)) {
		if (pid > 0)
			continue;
		signal_all(0, SIGKILL);
		(void)poll(NULL, 0, KILL_AGAIN_MS);
	}
}

bool job_reap(struct job *job, bool wait, int *ret_status)
{
	int status;
	pid_t pid;
	if (job->keeper == 0)
		return false;
	/* As process 1 of a container, raftctl also inherits orphans that are not part of the job. */
	while ((pid = waitpid(-1, &status, wait ? 0 : WNOHANG)) != job->keeper)
		if (pid <= 0)
			return false;
	if (WIFSIGNALED(status))
		kill_orphans();
	*ret_status = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
	(void)close(job->orders);
	job->keeper = 0;
	return true;
}
