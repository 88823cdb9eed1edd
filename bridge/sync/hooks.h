/* Runs the check and other programs, each until it ends or --command-timeout is over. Their output goes where that of raftctl goes. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOOKS_H
#define RAFT_KV_BRIDGE_SYNC_HOOKS_H

#include "bridge/sync/directory.h"
#include "bridge/sync/settings.h"

/* This variable names the folder of the files for the check, the command and a connected service. */
#define SYNC_VARIABLE "RAFT_SYNC_DIR"

/* Runs the check on the directory's candidate. *ret_is_blind is true if no process has opened one of its files meanwhile. */
int sync_check(const struct sync_settings *settings, const struct sync_directory *directory, bool *ret_is_blind,
	       struct sync_problem *problem);
/* Returns a sentence that says how a blind check gets the new files. */
const char *sync_blind_check_advice(const struct sync_settings *settings);

int sync_run_command(const struct sync_settings *settings, const struct sync_directory *directory, struct sync_problem *problem);

struct sync_listener {
	bool (*read_line)(void *arg, const char *line); /* It returns false to end the program. */
	void *arg;
};

/* Runs systemctl, whose `name` is for messages. Unless the listener is NULL, it gets the program's stderr. */
int sync_run(const struct sync_settings *settings, const char *name, const char *const *command, const struct sync_listener *listener,
	     struct sync_problem *problem);

#endif
