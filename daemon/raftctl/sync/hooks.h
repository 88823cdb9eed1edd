/* Runs the check and the reload, each until it ends or its time is up. Their output goes where that of raftctl goes. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_HOOKS_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_HOOKS_H

#include "daemon/raftctl/sync/directory.h"
#include "daemon/raftctl/sync/settings.h"

/* This variable names the folder of the files for the check, the command and a connected service. */
#define SYNC_VARIABLE "RAFT_SYNC_DIR"

/* Runs the check on the directory's candidate. */
int sync_check(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem);
/* Makes the unit use the current files. A failed unit is started, but a stopped one is not. `directory` is NULL if no retry follows. */
int sync_reload_unit(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem);
/* Runs the command, or calls sync_reload_unit. */
int sync_reload(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem);
/* Returns true if the unit is known not to run, so that its next start will read the current files. */
bool sync_unit_is_stopped(const struct sync_settings *settings);

#endif
