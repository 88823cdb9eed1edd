/* Makes the service use the current files. docs/configuration.md has the table of what happens to each kind of unit. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_HOST_RELOAD_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_HOST_RELOAD_H

#include "daemon/raftctl/sync/directory.h"
#include "daemon/raftctl/sync/service/unit.h"
#include "daemon/raftctl/sync/settings.h"

/* Asks systemd about settings->unit. After a failure, its state is SYNC_UNIT_UNKNOWN. */
int sync_read_unit(const struct sync_settings *settings, struct sync_unit *ret, struct sync_problem *problem);
/* Prints why the unit cannot be used with --rolling. */
int sync_check_can_roll(const struct sync_settings *settings) __attribute__((warn_unused_result));

/* Runs the command, or else reloads or restarts the unit. `connect` passes NULL for `directory`, because it never retries. With
 * blames_exit, a service that has exited successfully is started like one that has failed. */
int sync_reload(const struct sync_settings *settings, const struct sync_directory *directory, bool blames_exit,
		struct sync_problem *problem);
/* Restarts a running or failed service for `connect`, because only a new process gets the group and the variables. It then checks that
 * neither the service nor one of the units in `parts` has failed at once. */
int sync_restart_service(const struct sync_settings *connected, const char *parts, struct sync_problem *problem);

#endif
