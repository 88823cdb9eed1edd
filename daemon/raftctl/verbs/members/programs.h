/* Lists and restarts this host's systemd services of raft-kv, and detects those that crash soon after their restart. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_PROGRAMS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_MEMBERS_PROGRAMS_H

#include "common/host/systemd/unit.h"

#include <stddef.h>

enum program_state {
	PROGRAM_RUNNING,   /* The program runs, and still needs its restart. */
	PROGRAM_STARTING,  /* The unit is in its first start, and has not signalled readiness yet. */
	PROGRAM_CRASHED,   /* The unit is in the state "failed", or in a crash loop. */
	PROGRAM_RESTARTED, /* The program has become ready at `ready_us`, and must keep running. */
};

struct host_program {
	char unit[SYSTEMD_NAME_SIZE];
	uint64_t member; /* This is 0 for a program other than raftd. */
	enum program_state state;
	uint64_t ready_us;
};

struct programs {
	struct host_program *all;
	size_t n;
};

/* On failure, the functions below that return int print an error message, and return the status with which raftctl should exit. */

/* Lists this host's units that are not stopped, in restart order: all members, or only member `only_id` if that is not 0, and then the
 * other programs if `with_others` is set. */
int programs_find(uint64_t only_id, bool with_others, struct programs *ret) __attribute__((warn_unused_result));
void programs_free(struct programs *programs);

/* Restarts the program, also if it has reached its start limit, and waits until it is ready. */
int program_restart(struct host_program *program, uint64_t deadline_us) __attribute__((warn_unused_result));
/* Queues a restart job in systemd, and returns at once. The program does not count as PROGRAM_RESTARTED, so it gets no trial. */
void program_request_restart(const struct host_program *program);

/* Waits for the trial period, and fails if a restarted program has ended since it became ready. */
int programs_try(const struct programs *programs, uint64_t trial_ms) __attribute__((warn_unused_result));

#endif
