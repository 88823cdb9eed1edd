/*
 * Protects the setup that a host has before a command gives it a new one. The setup is raft.conf, authorized_keys, private/ and hosts/.
 *
 * A command calls previous_inspect and previous_check first, previous_save just before it replaces a file, and previous_print_undo last.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_PREVIOUS_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_PREVIOUS_H

#include "common/base/fixed_string.h"
#include "common/config/config.h"
#include "common/keys/keys.h"

#include <stdio.h>

enum previous_kind {
	PREVIOUS_NONE, /* The host has neither raft.conf nor authorized_keys. */
	/* The host has the settings of the package's sample, no credentials other than the sample's, and no member that has ever run. */
	PREVIOUS_SAMPLE,
	PREVIOUS_CLUSTER, /* The host has anything else, which only --force replaces. */
};

/* The struct is too large for the stack. */
struct previous_setup {
	const char *config_path;
	enum previous_kind kind;
	bool has_config; /* raft.conf exists and is valid, and `config` has its contents. */
	bool has_sample_settings;
	bool keeps_tokens; /* The caller sets this if the cluster stays in use, so that previous_save replaces no HTTP token. */
	struct config config;
	const struct config_member *running;   /* A member that runs on this host, or NULL. */
	const struct config_member *with_data; /* A member whose data directory on this host is not empty, or NULL. */
	struct fixed_string copies;	       /* The directory that previous_save has filled, or "". */
	bool changes_units;		       /* The command restarts the bridge, and starts and disables members. */
	bool is_disabled[RAFT_MEMBERS_MAX];    /* The command has disabled the unit of this member of `config`. */
};

/* Fails with the advice to use root if this user may not change the setup. Call it first, because a setup whose private keys cannot be
 * read looks like that of another cluster. */
int previous_check_permission(const char *config_path) __attribute__((warn_unused_result));

/* Reads the host's setup. It changes nothing. */
void previous_inspect(const char *config_path, struct previous_setup *ret);

/* Returns true if this host has the private key of this role, in plain or encrypted form. */
bool previous_has_key(const char *config_path, enum key_role role, uint64_t member);

/* Returns true if authorized_keys is valid, and this host has the private keys of its bridge and its members. */
bool previous_has_credentials(const struct previous_setup *previous);

/* Returns CTL_OK if the setup may be replaced. Otherwise prints why it needs --force, and returns CTL_FAILED. */
int previous_check(const struct previous_setup *previous, bool force) __attribute__((warn_unused_result));

/* Prepares the replacement. The files of a cluster are copied to a dated directory beside raft.conf, with a warning if a member runs or has
 * data on this host. The sample's cluster key and member keys are deleted. A host that has had only the sample's cluster
 * gets new HTTP tokens, because all hosts from one machine image have the same ones. */
int previous_save(struct previous_setup *previous) __attribute__((warn_unused_result));

/* Prints the commands that return the host to its previous setup. `started` is the member that the command starts, or NULL. Prints nothing
 * if previous_save has made no copies. */
void previous_print_undo(const struct previous_setup *previous, const struct config_member *started);

/* Prints the command that empties a member's data directory, and keeps its files beside it. */
void previous_print_move_aside(FILE *file, const struct config_member *member);

#endif
