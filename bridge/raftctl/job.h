/*
 * A job: a command and all processes that descend from it, also those that change their process group or session.
 *
 * A keeper process stands between raftctl and the command. It inherits every orphan of the job, and exits when the last process has ended.
 * The keeper ends the job by itself at a deadline, so the job ends in time although raftctl is blocked or was killed.
 */
#ifndef RAFTCTL_JOB_H
#define RAFTCTL_JOB_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The clock of deadlines. It goes on while the machine sleeps, as the time of other hosts does. */

struct job_deadlines {
	uint64_t term_ms; /* all processes get SIGTERM */
	uint64_t kill_ms; /* all processes get SIGKILL */
};

struct job_options {
	char *const *command;
	const sigset_t *signal_mask; /* for the command */
	void (*on_pipe)(int);	     /* the command's handler of SIGPIPE */
	uint64_t grace_ms;	     /* longest time from SIGTERM to SIGKILL */
	struct job_deadlines deadlines;
	int guarded_fd; /* stays open until the job has ended, even if raftctl is killed */
};

struct job {
	pid_t keeper; /* 0: there is no job */
	int orders;   /* socket to the keeper */
};

/* SIGCHLD, and the signals that must not end the keeper, are blocked when this is called. False: see errno. */
bool job_start(struct job *job, const struct job_options *options) __attribute__((warn_unused_result));

/* These three do nothing without a job. */
void job_set_deadlines(const struct job *job, struct job_deadlines deadlines);
void job_signal_command(const struct job *job, int signal_number);
void job_guard(const struct job *job, int fd); /* replaces guarded_fd */

/* True: all processes have ended. *ret_status is the command's as a shell reports it, and not 0 if a deadline has ended the command. */
bool job_reap(struct job *job, bool wait, int *ret_status);

#endif
