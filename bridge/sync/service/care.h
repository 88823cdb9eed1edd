/* Carries out the rules for a service through the port: observes its unit, stores the debt, and makes it use the current files. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_CARE_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_CARE_H

#include "bridge/sync/service/port.h"
#include "bridge/sync/service/verdict.h"
#include "bridge/sync/settings.h"

/* Without a unit in the settings, the verdict stays unknown, and only the command is run. */
struct sync_care {
	struct sync_port *port;
	const struct sync_settings *settings;
	struct sync_service service;
	struct fixed_string marker;    /* This is the debt as it is stored. */
	struct sync_problem problem;   /* This is the reason if the verdict is unknown. */
	bool has_tried_files;	       /* This process has requested a restart with the present files. */
	bool has_restarted_dependents; /* The last restart has succeeded, and has covered all dependents of the debt. */
	bool accepts_ended_unit;       /* It is no error if try-restart does nothing because the unit is stopping or stopped. */
};

void sync_care_init(struct sync_care *ret, struct sync_port *port, const struct sync_settings *settings);
/* Updates the verdict. If the service has come up, it also starts the units that sync's restarts have left stopped. */
void sync_care_observe(struct sync_care *care);
/* The next two functions act on the last observation. The first one takes on the debt, and replaces the files by the staged ones. */
int sync_care_switch(struct sync_care *care, struct sync_problem *problem);
/* Runs the command, or else reloads, restarts or starts the unit. The service needs the reload until this has succeeded. */
int sync_care_reload(struct sync_care *care, struct sync_problem *problem);
/* Ends the need for a reload, because the service has the files, or will read them when it starts. */
void sync_care_finish_reload(struct sync_care *care);

/* Returns true if sync must not restart the service. systemd ignores the restart of a masked one that still runs. A connected one that has
 * lost its drop-in, as after `systemctl revert`, would lose its variables. */
bool sync_care_is_detached(const struct sync_care *care);

/* After a failure, the unit's state is SYNC_UNIT_UNKNOWN. */
int sync_read_unit(struct sync_port *port, const char *name, struct sync_unit *ret, struct sync_problem *problem);

#endif
