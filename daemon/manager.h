/*
 * What systemd is told: a start that waits or takes long, the status line, and that the loop turns.
 *
 * What this must not know: clients, how a member is started.
 */
#ifndef RAFT_KV_DAEMON_MANAGER_H
#define RAFT_KV_DAEMON_MANAGER_H

#include "daemon/member.h"

/* A start that cannot go on now but may later: the host's address or name comes late, a port or the data directory is still in use, the disk
 * is full. raftd waits and tries again, or systemd would give the member up after some starts in a row. */
struct wait {
	uint64_t since_us;   /* 0: nothing was waited for */
	uint64_t attempt_us; /* when the last attempt began */
	bool released;	     /* systemd was told not to wait for this start any longer */
	char reason[512];
};

/* Whether a start may succeed later, by a result of replicator_new or a negative errno. */
bool wait_may_help(int result);
/* Puts what is missing into the status line and the journal, unless it is the same as last time. */
void wait_note(struct wait *wait, const char *event, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* After an attempt that failed: returns when the next one is due. False: SIGTERM or SIGINT came, the process is to end. */
bool wait_for_next_attempt(struct wait *wait);
/* The start has succeeded. */
void wait_end(struct wait *wait);

/* While the log is read at the start. */
void manager_tell_progress(uint64_t read_bytes, uint64_t bytes_max);

struct manager {
	const struct member *member;
	bool is_loopback_only; /* other hosts cannot reach this member */
	/* What the status line was made of. It is compared as bytes, so it has no padding. */
	struct manager_told {
		uint32_t role, blank, n_voters, n_answering;
		uint64_t leader, term, commit, missing, duplicate, former;
		uint64_t at_us; /* 0: never */
	} told;
	uint64_t leaderless_since_us; /* 0: there is a leader */
	bool leaderless_logged;
	bool watchdog_withheld;
};

/* Keeps the status line true, and tells the journal of a long time without a leader. */
uint64_t manager_tend(struct manager *manager);
/* Pings the watchdog, but only while the disk answers. */
void manager_feed_watchdog(struct manager *manager);

#endif
