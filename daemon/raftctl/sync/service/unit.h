/* Reduces the properties of a unit to the facts from which verdict.h judges it. This code is pure. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_UNIT_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_UNIT_H

#include "daemon/raftctl/systemd/unit.h"

enum sync_unit_state {
	SYNC_UNIT_UNKNOWN, /* The properties could not be read. */
	SYNC_UNIT_MISSING,
	SYNC_UNIT_JOB,	  /* The unit has Type=oneshot without RemainAfterExit=. */
	SYNC_UNIT_DOWN,	  /* It is inactive or failed, and has no job. */
	SYNC_UNIT_QUEUED, /* It is inactive or failed, and a systemd job for it is queued. */
	SYNC_UNIT_STARTING,
	SYNC_UNIT_ACTIVE,
	SYNC_UNIT_STOPPING,
	SYNC_UNIT_RESTARTING, /* It waits for an automatic restart. */
};

enum sync_ending {
	SYNC_ENDING_NONE, /* The unit has not been started since the boot, or its ExecCondition= has skipped the start. */
	SYNC_ENDING_STOP, /* systemd has stopped it on request, possibly as part of a restart. */
	SYNC_ENDING_EXIT, /* Its process has exited by itself, with success. */
	SYNC_ENDING_FAILURE,
};

struct sync_invocation {
	char id[SYSTEMD_INVOCATION_SIZE]; /* systemd gives each start of a unit a new ID. */
};

struct sync_unit {
	enum sync_unit_state state;
	enum sync_ending ending; /* This is valid if the unit is down or restarting. */
	struct sync_invocation invocation;
	uint32_t n_restarts;	       /* Restart= has restarted the unit this often since it was last started on request. */
	uint64_t active_ms;	       /* At this time, the unit became active. */
	uint64_t started_ms, ended_ms; /* These are the times of its main process. */
	bool has_exit_error;	       /* The main process has not exited with 0. This outlasts `systemctl reset-failed`. */
	bool is_failed;		       /* systemd calls the unit failed. */
	bool is_masked, has_job, has_trigger, can_reload;
	bool outlives_daemon;	      /* The unit stays active when its daemon dies, as that of an init script does. */
	bool has_process, has_exited; /* The active unit is in the substate "running", or "exited". */
	bool has_drop_in;	      /* The unit has the drop-in of `connect`. */
};

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties);
bool sync_unit_has_invocation(const struct sync_unit *unit, const struct sync_invocation *invocation);

#endif
