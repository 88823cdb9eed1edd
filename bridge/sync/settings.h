/* The settings of one sync. The commands `sync` and `connect` fill them in from their command lines. */
#ifndef RAFT_KV_BRIDGE_SYNC_SETTINGS_H
#define RAFT_KV_BRIDGE_SYNC_SETTINGS_H

#include "bridge/sync/formats.h"
#include "bridge/sync/permissions.h"
#include "kv/client/blocking/bridge_settings.h"

#define SYNC_TICK_MS 1000U /* Sync waits for the store at most this long before it attends to its other work. */

struct sync_settings {
	struct bridge_settings bridge;
	const char *prefix, *directory;
	enum sync_format format;
	struct sync_permissions permissions;
	bool allow_empty;
	bool is_rolling;
	bool may_share;	   /* An application may write the keys, because the operator has said so, now or earlier. */
	bool is_connected; /* `raftctl connect` has set this sync up for the unit. */
	bool rewrites;	   /* A candidate is written and checked even if the files equal the keys. Equal files are not replaced. */
	bool keeps_files;  /* The keys are only checked, unless there are no files yet. */
	const char *check; /* This is a command for the shell, or NULL. */
	/* After a change, sync runs `command` if it is set, and otherwise reloads or restarts `unit`. In both cases it reports a failure of
	 * the unit. Either may be NULL. */
	const char *unit;
	bool restarts;
	char *const *command;
	uint64_t command_ms;
	uint64_t trial_ms; /* The service must run for this time on the first host of a rolling change, and after a failure. */
};

/* Returns true if sync uses the host's main socket. Records and turns are outside the keys of any application. */
bool sync_has_main_socket(struct bridge_settings bridge);

static inline bool sync_has_reload(const struct sync_settings *settings)
{
	return settings->unit != NULL || settings->command != NULL;
}

#endif
