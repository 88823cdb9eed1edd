/* `raftctl app`. define.c and password.c change the cluster's table, grant_command.c and gateway.c change this host, and app.c has what
 * they share. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_APPS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_APPS_H

#include "common/host/files.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "daemon/raftctl/local/group_names.h"

#define APP_SOCKET_FOLDER "/run/raft/app/"
#define APP_SOCKET_PATH APP_SOCKET_FOLDER "kv.sock"

struct app_command {
	struct ctl *ctl;
	const char *name;     /* a valid name of an application */
	const char *argument; /* the word after the name, or NULL */
	bool changed;
};

/* Each subcommand prints its result, and returns an exit status. */
int app_add(struct app_command *command);
int app_set(struct app_command *command);
int app_remove(struct app_command *command);
int app_password(struct app_command *command);
int app_list(struct app_command *command);
int app_grant(struct app_command *command);
int app_revoke(struct app_command *command);
int app_http(struct app_command *command);
int app_token(struct app_command *command);
int app_listen(struct app_command *command); /* This subcommand has no name. */

/* Returns the path of the token of an application's gateway. */
struct fixed_string app_token_path(const char *name);
/* Prints an error unless the cluster has the application. */
int app_check_exists(const struct app_command *command) __attribute__((warn_unused_result));
/* Prints the result of a successful change: the text, or with --json the name and whether anything has changed. Returns CTL_OK. */
int app_report(const struct app_command *command, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* records.c. These functions print their errors, and return an exit status. */

/* Returns the application's generation in the cluster, or "" if it was never removed. */
int app_read_generation(const struct app_command *command, struct fixed_string *ret) __attribute__((warn_unused_result));
/* Stores a new generation, which invalidates the application's tokens on all hosts. */
int app_end_generation(const struct app_command *command) __attribute__((warn_unused_result));
int app_read_password_end(const struct app_command *command, const struct kv_password_hash *hash, bool *ret_has_ended)
	__attribute__((warn_unused_result));
int app_record_password_end(const struct app_command *command, const struct kv_password_hash *hash) __attribute__((warn_unused_result));

/* leftovers.c. Ends the processes that still have the application's group, although their user or service has lost its grant. `service` is
 * the id of a unit or a template, or NULL if the command names a user. Prints any error, and returns an exit status. */
int app_end_leftovers(struct app_command *command, const char *service) __attribute__((warn_unused_result));

/* host.c. These functions print their errors, return an exit status, and set command->changed if they change a file. */

/* Creates the application's group if it is missing. */
int app_ensure_group(struct app_command *command) __attribute__((warn_unused_result));
/* Returns true if systemd manages this host. */
bool app_has_systemd(void);
/* Returns the unit if the path is that of a drop-in of `raftctl app`, and otherwise "". */
struct fixed_string app_unit_of_drop_in(const char *path);
/* Returns the text of the drop-in that `raftctl app` keeps for the unit, or "". */
struct fixed_string app_read_drop_in(const char *unit);
/* Gives that drop-in the text, or removes it if the text is "", and makes systemd read it. */
int app_write_drop_in(struct app_command *command, const char *unit, const char *text);

#endif
