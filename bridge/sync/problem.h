/* The reason why a step has failed. The steps print nothing, because a running sync keeps the reason for its status line. */
#ifndef RAFT_KV_BRIDGE_SYNC_PROBLEM_H
#define RAFT_KV_BRIDGE_SYNC_PROBLEM_H

#include "common/host/fail.h"

struct sync_problem {
	char text[1024]; /* The text is empty if there is no problem. */
};

/* Stores the text, and returns `code`, which is the exit status of `sync --once`. */
int sync_fail(struct sync_problem *problem, enum ctl_exit code, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
