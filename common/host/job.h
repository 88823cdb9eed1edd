/*
 * A job is a command and all its descendants, including those that change their process group or session. raftctl starts a "keeper"
 * process, which starts the command. The keeper inherits every orphan of the job, and exits when the last process has ended. The keeper
 * also enforces the deadlines, so the job ends in time even if raftctl is blocked or killed.
 */
#ifndef RAFT_KV_COMMON_HOST_JOB_H
#define RAFT_KV_COMMON_HOST_JOB_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The deadlines use CLOCK_BOOTTIME, which keeps running while this host is suspended. That matters because time also passes on the other
 * hosts. */

struct job_deadlines {
	uint64_t term_ms; /* At this time all processes of the job get SIGTERM. */
	uint64_t kill_ms; /* At this time all processes of the job get SIGKILL. */
};

struct job_options {
	char *const *command;
	const sigset_t *signal_mask; /* The command starts with this signal mask. */
	void (*on_pipe)(int);	     /* The command starts with this SIGPIPE handler. */
	uint64_t grace_ms;	     /* SIGKILL follows SIGTERM after at most this long. */
	struct job_deadlines deadlines;
	/* This optional function runs in the process of the command, before the command does. */
	void (*prepare)(const void *arg);
	const void *prepare_arg;
	int guarded_fd; /* The job's keeper process holds this descriptor open until the job has ended, even if raftctl is killed. */
};

struct job {
	pid_t keeper; /* 0: there is no job */
	int orders;   /* the socket on which raftctl sends messages to the job's keeper process */
};

/* Starts the job. The caller must already have blocked SIGCHLD and the signals that would end the keeper. Returns false with errno set. */
bool job_start(struct job *job, const struct job_options *options) __attribute__((warn_unused_result));

/* job_set_deadlines, job_signal_command and job_guard do nothing if no job is running. */
void job_set_deadlines(const struct job *job, struct job_deadlines deadlines);
void job_signal_command(const struct job *job, int signal_number);
/* The job's keeper process holds `fd` open until the job has ended, and closes the descriptor that it held before. */
void job_guard(const struct job *job, int fd);

/* Returns true if all processes of the job have ended. *ret_status is then the command's exit status as a shell would report it. The status
 * is never 0 if a deadline ended the command. */
bool job_reap(struct job *job, bool wait, int *ret_status);

#endif
