/* Makes the service use the current files. docs/configuration.md has the table of what happens to each kind of unit. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_RELOAD_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SERVICE_RELOAD_H

#include "daemon/raftctl/sync/service/port.h"
#include "daemon/raftctl/sync/service/unit.h"
#include "daemon/raftctl/sync/settings.h"

/* After a failure, the unit's state is SYNC_UNIT_UNKNOWN. */
int sync_read_unit(struct sync_port *port, const char *name, struct sync_unit *ret, struct sync_problem *problem);

/* Runs the command, or else reloads or restarts the unit. With blames_exit, a service that has exited successfully is started like one
 * that has failed. */
int sync_reload(struct sync_port *port, const struct sync_settings *settings, bool blames_exit, struct sync_problem *problem);

#endif
