/* Reduces the properties of a unit to the facts from which verdict.h judges it. This code is pure. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_UNIT_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_UNIT_H

#include "common/host/systemd/unit.h"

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

/* This is the last request for the unit, as its target has recorded it. A unit that nobody has started since the boot counts as stopped. */
enum sync_wish { SYNC_WISH_UNRECORDED, SYNC_WISH_RUN, SYNC_WISH_STOP };

struct sync_invocation {
	char id[SYSTEMD_INVOCATION_SIZE]; /* systemd gives each start of a unit a new ID. */
};

struct sync_unit {
	enum sync_unit_state state;
	char id[SYSTEMD_NAME_SIZE];
	enum sync_wish wish;
	bool can_have_target; /* The template of the target is installed. */
	struct sync_invocation invocation;
	uint32_t n_restarts;	      /* This is NRestarts, the number of automatic restarts since the last manual start. */
	uint64_t active_ms, ended_ms; /* At these times, the unit has last entered and left the active state. */
	bool is_failed;		      /* systemd calls the unit failed. */
	bool looks_stopped;	      /* If the unit is failed, its timestamps say that it has failed during a stop or a restart. */
	bool has_bad_result;	      /* The last run has failed, even if the unit is now inactive or waits for its restart. */
	/* A unit that has Conflicts= with this one is running. sync_read_unit sets this if this unit is down or awaits its restart. */
	bool has_rival;
	struct fixed_string binds_to;
	bool is_masked, has_job, has_trigger, can_reload;
	/* systemd-run has created the unit. Sync attaches no raft-wanted@.target to it, because an active target would keep the
	 * unit loaded after it has exited, and its name could not be used again. */
	bool is_transient;
	bool outlives_daemon;	      /* The unit stays active when its daemon dies, as that of an init script does. */
	bool has_process, has_exited; /* The active unit is in the substate "running", or "exited". */
	bool has_drop_in;	      /* The unit has the drop-in of `connect`. */
};

struct sync_unit sync_unit_interpret(const struct systemd_unit *properties, const struct systemd_unit *target);
/* Returns true if the unit should run. If no raft-wanted@.target records its stops, a unit that is down should run
 * only if it has crashed or failed to start. */
bool sync_unit_is_wanted(const struct sync_unit *unit);
bool sync_unit_has_invocation(const struct sync_unit *unit, const struct sync_invocation *invocation);
/* The names in the list are separated by spaces. */
bool sync_list_has_unit(const char *list, const char *name);

#endif
