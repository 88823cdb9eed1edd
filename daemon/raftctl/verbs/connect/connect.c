/* The commands `raftctl connect` and `disconnect`. Their results go to stdout, and their advice to stderr. */
#include "bridge/sync/hooks.h"
#include "bridge/sync/host/record.h"
#include "bridge/sync/host/reload.h"
#include "bridge/sync/host/sync.h"
#include "bridge/sync/host/target.h"
#include "bridge/sync/host/turn_key.h"
#include "bridge/sync/identity.h"
#include "bridge/sync/layout.h"
#include "bridge/sync/service/status.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/verbs/connect/commands.h"
#include "daemon/raftctl/verbs/connect/drop_ins.h"
#include "daemon/raftctl/verbs/connect/list.h"
#include "daemon/raftctl/verbs/connect/properties.h"
#include "daemon/raftctl/verbs/connect/socket_group.h"
#include "daemon/raftctl/verbs/connect/sync_options.h"

#include <errno.h>
#include <grp.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

struct sync_connection {
	struct ctl *ctl;
	struct sync_names names;
	struct sync_settings settings;
	struct sync_drop_ins old, new;
	struct fixed_string files;
	struct fixed_string parts; /* See sync_check_service. */
	bool keeps_files;   /* The new options lead to the same files, so only sync may deliver a change of the keys, by its usual rules. */
	bool needs_restart; /* What the service gets has changed: its drop-in, or its files. */
	bool changed;
	bool is_behind; /* The sync has yet to deliver a change, so the result must not say that nothing was changed. */
};

static int begin(struct ctl *ctl, struct sync_connection *ret)
{
	*ret = (struct sync_connection){.ctl = ctl};
	if (!sync_names_of_service(ctl->arguments[0], &ret->names))
		return ctl_fail(CTL_USAGE, "first name one service, such as nginx or web@1.service, with only letters, digits and _-.:@");
	if (geteuid() != 0)
		return ctl_fail(CTL_FAILED, "this command changes the units of this host. Run it as root");
	ret->old = sync_drop_ins_read(&ret->names);
	ret->files = string_format("%s/" SYNC_CURRENT, ret->names.directory.text);
	return CTL_OK;
}

static int report(const struct sync_connection *connection, const char *text)
{
	const char *service = connection->names.service.text;
	if (!connection->ctl->options.json) {
		printf("OK %s%s %s\n", connection->changed || connection->is_behind ? "" : "nothing was changed: ", service, text);
		return CTL_OK;
	}
	struct json json = ctl_json_begin();
	json_string(&json, "unit", service);
	json_bool(&json, "changed", connection->changed);
	ctl_json_end(&json);
	return CTL_OK;
}

static bool was_connected(const struct sync_connection *connection)
{
	return connection->old.sync_unit.text[0] != '\0';
}

static int systemctl_sync(const struct sync_connection *connection, const char *verb)
{
	return units_run("systemctl", (const char *[]){verb, connection->names.sync_unit.text, NULL});
}

/* Warns if this host leaves --rolling while it holds the turn key. The key is not deleted, because the waiting hosts would then apply
 * the configuration that may have broken this one. */
static void warn_of_turn(const struct sync_connection *connection)
{
	struct fixed_string prefix;
	struct sync_turn_key key;
	struct sync_problem ignored;
	if (!sync_drop_ins_roll(&connection->old) || !sync_drop_ins_find_prefix(&connection->old, &connection->names, &prefix))
		return;
	const struct sync_settings settings = {
		.bridge = options_for_bridge(&connection->ctl->options), .prefix = prefix.text, .unit = connection->names.service.text};
	sync_turn_key_init(&key, &settings);
	if (sync_turn_key_read(&key, &ignored) == CTL_OK && key.holder == SYNC_HOLDER_SELF)
		ctl_note("warning: this host still has the turn, so the others keep their files. When the keys are right, run: %s",
			 sync_turn_free_command(prefix.text).text);
	sync_turn_key_close(&key);
}

/* Connecting ------------------------------------------------------------------------------------------- */

static struct fixed_string name_of_group(gid_t id)
{
	const struct group *group = getgrgid(id);
	return group != NULL ? string_format("%s", group->gr_name) : string_format("%u", id);
}

static struct fixed_string describe_readers(const struct sync_connection *connection)
{
	const struct sync_permissions *permissions = &connection->settings.permissions;
	if ((permissions->file_mode & S_IROTH) != 0)
		return string_format("All users can read the files");
	if (permissions->has_owner)
		return string_format("The files belong to %s, and their folders are open only to the group %s",
				     sync_word(connection->ctl->options.owner).text, name_of_group(permissions->group).text);
	if ((permissions->file_mode & S_IRGRP) == 0)
		return string_format("Only root can read the files. For a service that runs as another user, leave out --mode");
	return string_format("Only root and the group %s can read the files. A service that switches users itself loses that group, and "
			     "needs --owner root:GROUP, with a group of its new user",
			     connection->names.group.text);
}

/* Options for other files make `connect` write the files itself, which must not pass on a change that has stopped at another host. */
static int check_turn(const struct sync_connection *connection)
{
	struct sync_turn_key key;
	struct sync_problem problem;
	if (!connection->settings.is_rolling || connection->keeps_files || !path_exists(connection->files))
		return CTL_OK;
	sync_turn_key_init(&key, &connection->settings);
	int code = sync_turn_key_read(&key, &problem);
	sync_turn_key_close(&key);
	if (code != CTL_OK)
		return ctl_fail((enum ctl_exit)code, "%s", problem.text);
	if (key.holder == SYNC_HOLDER_OTHER)
		return ctl_fail(CTL_NEGATIVE, "%s has the turn, so the keys may break the service. See 'raftctl connect --list'",
				sync_identity_describe(key.holder_name.text).text);
	return CTL_OK;
}

static bool keeps_prefix(const struct sync_connection *connection)
{
	struct fixed_string old;
	return sync_drop_ins_find_prefix(&connection->old, &connection->names, &old) && strcmp(old.text, connection->settings.prefix) == 0;
}

/* This comes before the drop-ins, so that a wrong prefix or check is reported here, and the service never depends on missing files. */
static int try_settings(struct sync_connection *connection)
{
	struct sync_settings settings = connection->settings;
	settings.may_share |= keeps_prefix(connection);
	settings.rewrites = true;
	settings.keeps_files = connection->keeps_files;
	settings.permissions.is_strict = true;
	settings.unit = NULL;
	settings.command = NULL;
	if (!settings.permissions.has_owner && units_ensure_group(connection->names.group.text, &connection->changed) != CTL_OK)
		return CTL_FAILED;
	sync_names_set_group(&connection->names, &settings.permissions);
	if (file_make_directory(SYNC_ROOT, 0755) != CTL_OK)
		return CTL_FAILED;
	return sync_once(&settings, &connection->needs_restart);
}

static void explain_connection(const struct sync_connection *connection)
{
	const char *service = connection->names.service.text, *prefix = connection->settings.prefix;
	struct fixed_string old_prefix;
	const bool replaces = sync_drop_ins_find_prefix(&connection->old, &connection->names, &old_prefix) && !keeps_prefix(connection);
	if (replaces || !connection->settings.is_rolling)
		warn_of_turn(connection);
	if (replaces)
		ctl_note("the prefix %s replaces %s, because a service has only one", sync_word(prefix).text,
			 sync_word(old_prefix.text).text);
	if (connection->parts.text[0] != '\0')
		ctl_note("warning: %s only groups other units. They get neither the group nor the variables, and sync does not notice if "
			 "they fail. Connect one of them instead: %s",
			 service, connection->parts.text);
	if (!sync_has_main_socket(options_for_bridge(&connection->ctl->options)))
		ctl_note("'raftctl connect --list' does not show a connection that uses the socket of an application");
	else
		sync_warn_of_peers(&connection->settings);
	ctl_note("%s is connected. %s", service, describe_readers(connection).text);
	if (connection->settings.permissions.has_owner && connection->settings.permissions.owner != 0)
		ctl_note("the owner can change the files, and so controls what root reads from them. Prefer --owner root:GROUP, unless the "
			 "service must own its files");
}

static const char *stopped_sync;

/* Ctrl-C must not leave the service without changes. The handler can use only the functions that are safe in it. */
static void start_sync_and_exit(int signal_number)
{
	if (fork() == 0) {
		(void)execl("/bin/systemctl", "systemctl", "start", "--no-block", stopped_sync, NULL);
		_exit(CTL_FAILED);
	}
	(void)raise(signal_number);
}

static void start_sync_on_interrupt(const char *sync_unit, struct sigaction *ret_previous)
{
	stopped_sync = sync_unit;
	(void)sigaction(SIGINT, NULL, ret_previous);
	if (sync_unit != NULL && ret_previous->sa_handler != SIG_IGN)
		(void)sigaction(SIGINT, &(struct sigaction){.sa_handler = start_sync_and_exit, .sa_flags = (int)SA_RESETHAND}, NULL);
}

/* Stops sync while the new settings are tried, because it locks the directory, and may use an application's only connection. After
 * a failure, it runs again with the old settings. */
static int prepare(struct sync_connection *connection)
{
	const struct sync_names *names = &connection->names;
	const bool is_tried = connection->keeps_files && strcmp(connection->old.sync_unit.text, connection->new.sync_unit.text) == 0;
	const bool needs_grant = !sync_has_main_socket(options_for_bridge(&connection->ctl->options));
	if (is_tried && !needs_grant)
		return CTL_OK;
	int code = check_turn(connection);
	const bool stops_sync = code == CTL_OK && was_connected(connection);
	struct sigaction previous;
	start_sync_on_interrupt(stops_sync ? names->sync_unit.text : NULL, &previous);
	if (stops_sync)
		code = systemctl_sync(connection, "stop");
	if (code == CTL_OK && needs_grant)
		code = sync_assume_access(names->sync_unit.text, &connection->settings);
	if (code == CTL_OK && !is_tried)
		code = try_settings(connection);
	(void)sigaction(SIGINT, &previous, NULL);
	if (code == CTL_OK)
		return CTL_OK;
	if (stops_sync)
		(void)units_run("systemctl", (const char *[]){"start", "--no-block", names->sync_unit.text, NULL});
	return ctl_fail((enum ctl_exit)code, "%s was not changed", names->service.text);
}

static struct fixed_string current_version(const struct sync_connection *connection)
{
	struct fixed_string target = {""};
	return readlink(connection->files.text, target.text, sizeof target.text - 1) > 0 ? target : (struct fixed_string){""};
}

/* A new sync compares the files with the prefix, and repairs them by its usual rules, before it becomes ready. */
static int restart_sync(struct sync_connection *connection)
{
	const char *sync_unit = connection->names.sync_unit.text;
	const struct fixed_string version = current_version(connection);
	struct systemd_unit unit;
	CTL_TRY(systemctl_sync(connection, "restart"));
	if (connection->needs_restart)
		return CTL_OK;
	CTL_TRY(systemd_read_unit(sync_unit, systemd_default_deadline_us(), &unit));
	const bool has_new_files = strcmp(version.text, current_version(connection).text) != 0;
	connection->changed |= has_new_files;
	connection->is_behind = !begins(unit.status_text.text, SYNC_UP_TO_DATE);
	if (connection->is_behind && !has_new_files)
		ctl_note("warning: %s says: %s", sync_unit, unit.status_text.text);
	return CTL_OK;
}

static int write_drop_ins(struct sync_connection *connection)
{
	const struct sync_names *names = &connection->names;
	const struct ctl_options *options = &connection->ctl->options;
	if (was_connected(connection) && !connection->keeps_files && !sync_has_main_socket(options_for_bridge(options)))
		sync_record_delete((struct bridge_settings){.config_path = options->config_path, .timeout_ms = options->timeout_ms},
				   names->service.text);
	CTL_TRY(units_write_drop_in(names->sync_unit.text, SYNC_DROP_IN, connection->new.sync_unit.text, &connection->changed));
	CTL_TRY(units_write_drop_in(names->service.text, SYNC_DROP_IN, connection->new.service.text, &connection->changed));
	/* Sync starts last, or it would report a lost drop-in. If it cannot start, the service must not come to depend on it. */
	const int code = restart_sync(connection);
	if (code != CTL_OK &&
	    units_write_drop_in(names->service.text, SYNC_DROP_IN, connection->old.service.text, &connection->changed) == CTL_OK)
		ctl_note("%s was not changed", names->service.text);
	return code;
}

/* Starting a stopped sync counts as a change. */
static int notice_stopped_sync(struct sync_connection *connection)
{
	struct systemd_unit unit;
	CTL_TRY(systemd_read_unit(connection->names.sync_unit.text, systemd_default_deadline_us(), &unit));
	connection->changed |= strcmp(unit.active_state, "active") != 0;
	return CTL_OK;
}

/* After a failure, sync takes over the debt, so that a correction of the keys starts the service and the units that require it. */
static int restart_service(const struct sync_connection *connection)
{
	struct fixed_string marker = {""};
	struct sync_problem problem;
	const int code = sync_restart_service(&connection->settings, connection->parts.text, &marker, &problem);
	units_set_owed("restart", connection->names.service.text, code != CTL_OK);
	if (code == CTL_OK)
		return CTL_OK;
	if (marker.text[0] != '\0' && systemctl_sync(connection, "stop") == CTL_OK) {
		sync_directory_write_marker(connection->names.directory.text, marker.text);
		units_set_owed("restart", connection->names.service.text, false);
		(void)systemctl_sync(connection, "start"); /* It prints its own error. */
	}
	return ctl_fail(CTL_FAILED, "%s is connected, but has not restarted: %s", connection->names.service.text, problem.text);
}

static int install(struct sync_connection *connection)
{
	const struct sync_drop_ins *old = &connection->old, *new = &connection->new;
	connection->keeps_files = sync_drop_ins_have_same_files(old, new, &connection->names) && path_exists(connection->files);
	const char *service = connection->names.service.text;
	const bool resumes = units_is_owed("restart", service);
	connection->needs_restart = resumes || strcmp(old->service.text, new->service.text) != 0;
	units_set_owed("restart", service, connection->needs_restart || !connection->keeps_files);
	int code = connection->keeps_files ? notice_stopped_sync(connection) : CTL_OK;
	if (code == CTL_OK)
		code = prepare(connection);
	units_set_owed("restart", service, code == CTL_OK ? connection->needs_restart : resumes);
	CTL_TRY(code);
	CTL_TRY(write_drop_ins(connection));
	connection->changed |= connection->needs_restart;
	if (connection->needs_restart || strcmp(old->sync_unit.text, new->sync_unit.text) != 0)
		explain_connection(connection);
	return connection->needs_restart ? restart_service(connection) : CTL_OK;
}

/* The commands ----------------------------------------------------------------------------------------- */

static int read_settings(struct sync_connection *connection)
{
	const struct ctl *ctl = connection->ctl;
	struct sync_settings *settings = &connection->settings;
	CTL_TRY(sync_settings_read(ctl, ctl->arguments[1], settings));
	settings->directory = connection->names.directory.text;
	settings->unit = connection->names.service.text;
	settings->restarts = ctl->options.restart || settings->format == SYNC_FORMAT_ENV;
	if (ctl->options.restart && settings->command != NULL)
		return ctl_fail(CTL_USAGE, "give either --restart or a command");
	if (chdir("/") < 0) /* Relative paths must mean the same here as in the unit. */
		return ctl_fail(CTL_FAILED, "cannot change to the root directory: %s", strerror(errno));
	return CTL_OK;
}

/* Looks for the link to /dev/null that `systemctl mask` creates. A query to systemd would load the unit, and systemd would then log an
 * error, because the unit has no ExecStart= until the first `connect` has written its drop-in. */
static bool is_masked(const char *unit)
{
	const char *folders[] = {UNITS_FOLDER, UNITS_RUNTIME_FOLDER};
	for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
		const struct fixed_string link = string_format("%s%s", folders[i], unit);
		struct fixed_string target = {""};
		if (readlink(link.text, target.text, sizeof target.text - 1) > 0 && strcmp(target.text, "/dev/null") == 0)
			return true;
	}
	return false;
}

/* An operator masks sync during a restore to keep the files, and `connect` would replace them itself. */
static int check_not_masked(const struct sync_connection *connection)
{
	const char *sync_unit = connection->names.sync_unit.text;
	if (is_masked(sync_unit) || is_masked(SYNC_UNIT_PREFIX ".service"))
		return ctl_fail(
			CTL_FAILED,
			"%s is masked, so nothing was changed. To start sync again after a restore, see \"Put the newer files back\" "
			"in raft-kv-recovery(7)",
			sync_unit);
	return CTL_OK;
}

int ctl_connect_service(struct ctl *ctl)
{
	struct sync_connection connection;
	if (ctl->options.list_connections)
		return sync_list_connections(&ctl->options, ctl->n_arguments > 0 ? ctl->arguments[0] : NULL);
	if (ctl->options.metrics_path != NULL)
		return ctl_fail(CTL_USAGE, "--metrics needs --list");
	CTL_TRY(begin(ctl, &connection));
	CTL_TRY(read_settings(&connection));
	CTL_TRY(sync_drop_ins_make(&ctl->options, &connection.names, &connection.settings, &connection.new));
	CTL_TRY(sync_check_service(&connection.settings, &connection.parts));
	CTL_TRY(check_not_masked(&connection));
	CTL_TRY(install(&connection));
	return report(&connection, string_format("gets its configuration from %s", connection.files.text).text);
}

static void explain_losses(const struct sync_connection *connection)
{
	const struct fixed_string group = string_format(", and the group %s, without which only root can read %s",
							connection->names.group.text, connection->files.text);
	ctl_note("at its next start, %s loses $" SYNC_VARIABLE "%s%s. Give it its configuration in another way before then",
		 connection->names.service.text, sync_drop_ins_give_variables(&connection->old) ? ", all variables from the store" : "",
		 sync_drop_ins_give_group(&connection->old) ? group.text : "");
}

/* The files and their group stay, because the running service may still read them. */
int ctl_disconnect_service(struct ctl *ctl)
{
	struct sync_connection connection;
	const struct sync_names *names = &connection.names;
	CTL_TRY(begin(ctl, &connection));
	CTL_TRY(units_write_drop_in(names->service.text, SYNC_DROP_IN, "", &connection.changed));
	if (was_connected(&connection))
		CTL_TRY(systemctl_sync(&connection, "stop"));
	CTL_TRY(sync_detach_target(names->service.text, &connection.changed));
	if (connection.changed || was_connected(&connection)) {
		sync_directory_write_marker(names->directory.text, ""); /* A later connection must not start the service for an old debt. */
		sync_record_delete(options_for_bridge(&ctl->options), names->service.text);
	}
	/* The sync unit's drop-in is deleted last, because was_connected must still be true in a rerun after an interruption. */
	CTL_TRY(units_write_drop_in(names->sync_unit.text, SYNC_DROP_IN, "", &connection.changed));
	if (!connection.changed) {
		CTL_TRY(sync_check_service_name(names->service.text));
		return report(&connection, "is not connected");
	}
	warn_of_turn(&connection);
	explain_losses(&connection);
	return report(&connection,
		      string_format("is disconnected. Delete %s when the service no longer reads it", names->directory.text).text);
}
