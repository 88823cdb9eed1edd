/*
 * Keeps `status` and `health` within --timeout. They take several steps, and each would otherwise wait anew for the same failed member or
 * disk. So they wait for a member for at most half of the timeout, and only once. What is left goes to the steps on this host.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_TIME_BUDGET_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_TIME_BUDGET_H

#include "common/config/config.h"

/* The addresses come from raft.conf, from the saved members, and from the cluster. */
#define TIME_BUDGET_SILENT_MAX (3U * RAFT_MEMBERS_MAX)

struct time_budget {
	uint64_t timeout_ms;
	uint64_t end_ms; /* The timeout is over at this time of CLOCK_MONOTONIC. */
	unsigned n_silent;
	char silent[TIME_BUDGET_SILENT_MAX][CONFIG_ENDPOINT_MAX + 1]; /* No reply came from these client endpoints in time. */
};

void time_budget_init(struct time_budget *budget, uint64_t timeout_ms);

/* Returns the longest wait for a member. */
uint64_t time_budget_member_wait_us(const struct time_budget *budget);
/* Returns the longest wait for a disk or a program of this host: half of the time that is left, but at least a tenth of the timeout. */
uint64_t time_budget_local_wait_ms(const struct time_budget *budget);

void time_budget_add_silent(struct time_budget *budget, const char *endpoint);
bool time_budget_is_silent(const struct time_budget *budget, const char *endpoint);

#endif
