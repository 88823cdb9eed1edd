/*
 * Reports to systemd: the progress of a slow or waiting start, the status line, and watchdog pings.
 *
 * This module must not depend on clients, or on how a member is started.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_MANAGER_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_MANAGER_H

#include "daemon/raftd/member.h"

/* The state of raftd while it retries a failed start. A start is retried if an address, a host name, a port, the data directory or disk
 * space is unavailable. raftd retries by itself, because systemd gives up after several failed starts in a row. */
struct wait {
	uint64_t since_us;   /* time at which the first failed start attempt began; 0: no attempt has failed */
	uint64_t attempt_us; /* time at which the last attempt began */
	bool released;	     /* raftd has reported READY while still retrying its start, so that systemd stops waiting */
	char reason[512];
};

/* Returns true if a start may succeed later. `result` comes from replicator_new, or is a negative errno. */
bool wait_may_help(int result);
/* Writes the reason for a failed start to the status line and the journal, unless the reason is unchanged. */
void wait_report(struct wait *wait, const char *event, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Sleeps until the next start attempt is due. Returns false if SIGTERM or SIGINT arrived, and the process must exit. */
bool wait_for_next_attempt(struct wait *wait);
/* Logs how long the start had to wait. Call this function after the start has succeeded. */
void wait_end(struct wait *wait);

/* Reports progress to systemd while the log is read at startup. */
void manager_report_progress(uint64_t read_bytes, uint64_t bytes_max);

struct manager {
	const struct member *member;
	bool is_loopback_only; /* other hosts cannot reach this member */
	/* These values were sent in the last status line. The struct is compared with memcmp, so it must have no padding. */
	struct manager_status {
		uint32_t role, blank, n_voters, n_answering;
		uint64_t leader, term, commit, missing, duplicate, former;
		uint64_t at_us; /* time at which the status line was sent; 0: never */
	} told;
	uint64_t leaderless_since_us; /* time since which this member has known no leader; 0: there is a leader */
	bool leaderless_logged;
	bool watchdog_withheld;
};

/* Updates the status line, and logs a warning after a long time without a leader. */
uint64_t manager_tick(struct manager *manager);
/* Pings systemd's watchdog, unless a disk write is stuck. */
void manager_feed_watchdog(struct manager *manager);

#endif
