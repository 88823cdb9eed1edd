/* Follows a unit over time, to tell whether it runs with its files. This code is pure. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_TRIAL_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_TRIAL_H

#include "daemon/raftctl/sync/service/unit.h"

#include <stdint.h>

#define SYNC_TRIAL_MS 5000U

struct sync_trial {
	struct sync_unit unit; /* This is the latest observation. */
	uint64_t since_ms;     /* The unit's invocation has run since this time, without getting new files. */
	bool is_steady;	       /* The invocation has run for SYNC_TRIAL_MS with its present files. */
	bool is_open;	       /* The unit has got new files, and has neither become steady nor been stopped since. */
	bool was_interrupted;  /* An invocation has ended since the unit got new files or was steady. */
	bool may_be_reset;     /* systemd has reported a failure. After `systemctl reset-failed`, that looks like a successful exit. */
};

/* Records that the unit has just got new files. The next observation starts the time. */
void sync_trial_open(struct sync_trial *trial);
void sync_trial_observe(struct sync_trial *trial, struct sync_unit unit, uint64_t now_ms);
/* Returns true if a successful exit counts as a failure now, because the new files have probably caused it. */
bool sync_trial_blames_exit(const struct sync_trial *trial);
/* Returns true if the unit has failed, or if systemd has restarted it and it is not steady yet. */
bool sync_trial_is_failing(const struct sync_trial *trial);

#endif
