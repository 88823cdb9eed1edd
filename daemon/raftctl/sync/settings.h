/* What `sync` and `connect` take from their command lines. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_SETTINGS_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_SETTINGS_H

#include "daemon/raftctl/raftctl.h"
#include "daemon/raftctl/sync/formats.h"

struct sync_settings {
	const struct ctl_options *options; /* They name the bridge's socket and the timeout. */
	const char *prefix, *directory;
	enum sync_format format;
	bool allow_empty;
	bool rewrites;	   /* The files are written and checked even if they equal the keys. */
	const char *check; /* This is a command for the shell, or NULL. */
	/* The reload is what follows a change. At most one of `unit` and `command` is set. */
	const char *unit;
	bool restarts;
	char *const *command;
	uint64_t command_ms;
};

/* Reads what the two commands have in common, and prints what is wrong. */
int sync_settings_read(const struct ctl *ctl, const char *prefix, struct sync_settings *ret) __attribute__((warn_unused_result));

static inline bool sync_has_reload(const struct sync_settings *settings)
{
	return settings->unit != NULL || settings->command != NULL;
}

#endif
