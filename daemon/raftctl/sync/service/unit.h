/* Interprets the properties of a unit. This code is pure. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_UNIT_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_UNIT_H

#include "daemon/raftctl/systemd/unit.h"

#include <stdbool.h>

enum sync_unit_state {
	SYNC_UNIT_UNKNOWN, /* The properties could not be read. */
	SYNC_UNIT_MISSING,
	SYNC_UNIT_JOB,	   /* The unit has Type=oneshot without RemainAfterExit=. */
	SYNC_UNIT_STOPPED, /* It was stopped on request, has ended successfully, or was never started. */
	SYNC_UNIT_QUEUED,  /* It has no process yet, but waits for its start. */
	SYNC_UNIT_STARTING,
	SYNC_UNIT_RUNNING,
	SYNC_UNIT_STOPPING,
	SYNC_UNIT_FAILED, /* It has failed by itself, and may be waiting for an automatic restart. */
};

struct sync_invocation {
	char id[SYSTEMD_INVOCATION_SIZE]; /* systemd gives each start of a unit a new ID. */
};

struct sync_unit {
	enum sync_unit_state state;
	struct sync_invocation invocation;
	bool can_reload;
	bool has_exited;    /* The unit is stopped because its process has exited, which systemd does not call a failure. */
	bool was_restarted; /* NRestarts is above 0: Restart= has restarted the unit since it was last started manually. */
};

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties);
/* Returns true if the unit has no process that will go on using old files. */
bool sync_unit_is_down(const struct sync_unit *unit);

#endif
