/*
 * `raftctl app grant` and `revoke` put a user or a service into an application's group, or take it out. The bridge rejects a process with
 * the groups of several applications, so a grant that would cause this fails instead. Both commands check the access that results.
 */
#include "common/host/units.h"
#include "daemon/raftctl/verbs/apps/apps.h"
#include "daemon/raftctl/verbs/apps/groups.h"

#include <grp.h>
#include <pwd.h>
#include <string.h>

static bool is_service(const char *who)
{
	const char *suffix = strrchr(who, '.');
	return suffix != NULL && strcmp(suffix, ".service") == 0;
}

static int check_name(const char *who)
{
	if (who[0] == '-' || strpbrk(who, "/*?[ \n") != NULL)
		return ctl_fail(CTL_USAGE, "name one user, such as alice, or one unit, such as billing.service");
	return CTL_OK;
}

/* Checking the result ---------------------------------------------------------------------------------- */

/* Here and in check_revoked, `unit` is NULL for a user. */
static int check_no_other(const struct app_access *access, const struct app_unit *unit)
{
	if (access->other.source == APP_SOURCE_NONE)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "%s belongs to the application %s, and can belong to only one: %s",
			unit != NULL ? unit->id.text : access->user.text, app_of_group(access->other.group.text),
			app_explain(access, &access->other, unit).text);
}

static int check_revoked(const struct app_command *command, const struct app_access *access, const struct app_unit *unit)
{
	const struct app_membership *left = access->own.source != APP_SOURCE_NONE ? &access->own : &access->all_keys;
	const char *who = unit != NULL ? unit->id.text : access->user.text;
	if (left->source != APP_SOURCE_NONE)
		return ctl_fail(CTL_FAILED, "%s%s can still use the keys of %s, because %s",
				command->changed ? "the grant is removed, but " : "", who, command->name,
				app_explain(access, left, unit).text);
	if (access->is_root)
		ctl_note("%s has root's rights, and can still use all keys through the main socket", who);
	return CTL_OK;
}

static void note_all_keys(const char *who, const struct app_access *access)
{
	if (access->all_keys.source != APP_SOURCE_NONE)
		ctl_note("%s is in the group " APP_ALL_KEYS_GROUP ", and can also use all other keys", who);
}

/* Users ------------------------------------------------------------------------------------------------ */

static int read_user(const struct app_command *command, struct app_access *ret)
{
	const char *user = command->argument;
	const struct passwd *account = getpwnam(user);
	memset(ret, 0, sizeof *ret);
	if (account == NULL && user[strspn(user, "0123456789")] == '\0')
		return ctl_fail(CTL_USAGE, "give a user's name instead of its number. For a user that this host does not have, see "
					   "\"Run an application in a container\" in raft-kv-applications(7)");
	if (account == NULL)
		return ctl_fail(CTL_USAGE, "this host has no user %s. If it is a service, write %s.service", user, user);
	app_access_of_user(account, command->name, ret);
	return CTL_OK;
}

static int change_group(struct app_command *command, const char *option)
{
	const struct fixed_string group = app_group(command->name);
	command->changed = true;
	return units_run("gpasswd", (const char *[]){option, command->argument, group.text, NULL});
}

/* A service inherits its user's groups. A second application would lock it out, unless the first one is its primary group. */
static int check_service_of_user(void *arg, const struct app_unit *unit)
{
	const struct app_command *command = arg;
	struct app_access access;
	app_access_of_unit(unit, command->name, &access);
	if (strcmp(access.user.text, command->argument) != 0 || access.other.is_primary || check_no_other(&access, unit) == CTL_OK)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "that service runs as %s, so nothing was changed", command->argument);
}

static int grant_user(struct app_command *command)
{
	struct app_access access;
	CTL_TRY(read_user(command, &access));
	CTL_TRY(check_no_other(&access, NULL));
	note_all_keys(command->argument, &access);
	if (access.own.source != APP_SOURCE_NONE)
		return CTL_OK;
	CTL_TRY(app_units_visit(check_service_of_user, command));
	CTL_TRY(app_ensure_group(command));
	CTL_TRY(change_group(command, "--add"));
	CTL_TRY(read_user(command, &access));
	if (access.own.source == APP_SOURCE_NONE)
		return ctl_fail(CTL_FAILED, "the grant is in /etc/group, but 'id %s' does not show it. Check /etc/nsswitch.conf",
				command->argument);
	return CTL_OK;
}

static int note_service_of_user(void *arg, const struct app_unit *unit)
{
	const struct app_command *command = arg;
	struct app_access access;
	app_access_of_unit(unit, command->name, &access);
	if (strcmp(access.user.text, command->argument) != 0)
		return CTL_OK;
	if (access.own.source != APP_SOURCE_NONE)
		ctl_note("%s runs as %s and keeps its own access, because %s", unit->id.text, access.user.text,
			 app_explain(&access, &access.own, unit).text);
	return CTL_OK;
}

static int revoke_user(struct app_command *command)
{
	struct app_access access;
	CTL_TRY(read_user(command, &access));
	if (app_group_lists(command->name, command->argument))
		CTL_TRY(change_group(command, "--delete"));
	CTL_TRY(read_user(command, &access));
	CTL_TRY(check_revoked(command, &access, NULL));
	CTL_TRY(app_units_visit(note_service_of_user, command));
	return app_end_leftovers(command, NULL);
}

/* Services --------------------------------------------------------------------------------------------- */

typedef int (*unit_check)(const struct app_command *command, const struct app_access *access, const struct app_unit *unit);

struct service_check {
	const struct app_command *command;
	const char *id;
	unit_check check;
};

static int check_unit(const struct service_check *service, const struct app_unit *unit)
{
	struct app_access access;
	if (strcmp(unit->load_state.text, "loaded") != 0) {
		ctl_note("warning: systemd cannot load %s now, so its access was not checked", unit->id.text);
		return CTL_OK;
	}
	app_access_of_unit(unit, service->command->name, &access);
	return service->check(service->command, &access, unit);
}

static int check_instance(void *arg, const struct app_unit *unit)
{
	const struct service_check *service = arg;
	return app_unit_is_instance_of(unit, service->id) ? check_unit(service, unit) : CTL_OK;
}

/* Checks the present settings of the command's service, and for a template also those of its instances. */
static int check_service(const struct app_command *command, unit_check check, unit_check instance_check)
{
	struct app_unit unit;
	CTL_TRY(app_unit_read(command->argument, &unit));
	CTL_TRY(check_unit(&(struct service_check){command, unit.id.text, check}, &unit));
	if (app_unit_is_template(unit.id.text))
		CTL_TRY(app_units_visit(check_instance, &(struct service_check){command, unit.id.text, instance_check}));
	return CTL_OK;
}

static int check_granted(const struct app_command *command, const struct app_access *access, const struct app_unit *unit)
{
	if (access->own.source == APP_SOURCE_NONE)
		return ctl_fail(CTL_FAILED, "a grant has no effect on %s, because one of these drop-ins resets SupplementaryGroups=: %s",
				unit->id.text, unit->drop_ins.text);
	if (access->is_root)
		ctl_note("%s starts as root. Workers that change to another user, as those of php-fpm do, lose this grant. For them, run: "
			 "raftctl app grant %s USER",
			 unit->id.text, command->name);
	note_all_keys(unit->id.text, access);
	return check_no_other(access, unit);
}

/* An instance's own grant replaces that of its template, because both drop-ins have the same name. */
static int check_granted_instance(const struct app_command *command, const struct app_access *access, const struct app_unit *unit)
{
	if (access->own.source != APP_SOURCE_NONE)
		return check_no_other(access, unit);
	ctl_note("%s cannot use %s, because its own drop-ins override the grant", unit->id.text, command->name);
	return CTL_OK;
}

/* Returns the application in the drop-in that is kept under this name of a unit, or "". */
static struct fixed_string application_in_drop_in(const char *unit)
{
	const struct fixed_string drop_in = app_read_drop_in(unit);
	const char *group = strstr(drop_in.text, KV_APP_GROUP_PREFIX);
	const char *name = group != NULL ? group + strlen(KV_APP_GROUP_PREFIX) : "";
	return string_format("%.*s", (int)strcspn(name, " \r\n"), name);
}

static int check_exists(const struct app_unit *unit)
{
	return strcmp(unit->load_state.text, "not-found") == 0 ? ctl_fail(CTL_USAGE, "this host has no unit %s", unit->id.text) : CTL_OK;
}

static int check_replaces_no_grant(const struct app_command *command, const struct app_unit *unit)
{
	struct fixed_string name;
	for (const char *names = unit->names.text; app_next_word(&names, &name);) {
		const struct fixed_string other = application_in_drop_in(name.text);
		if (other.text[0] != '\0' && strcmp(other.text, command->name) != 0)
			return ctl_fail(CTL_FAILED,
					"%s belongs to the application %s, and can belong to only one. First run: raftctl app revoke %s %s",
					name.text, other.text, other.text, shell_quote(name.text).text);
	}
	return CTL_OK;
}

static int grant_service(struct app_command *command)
{
	const struct fixed_string text =
		string_format("# 'raftctl app grant' wrote this file, and 'raftctl app revoke' deletes it.\n"
			      "[Unit]\nWants=raft-bridge.socket\nAfter=raft-app.socket raft-bridge.service raft-http@%s.service\n\n"
			      "[Service]\nSupplementaryGroups=" KV_APP_GROUP_PREFIX "%s\n",
			      command->name, command->name);
	struct app_unit unit;
	CTL_TRY(app_unit_read(command->argument, &unit));
	CTL_TRY(check_exists(&unit));
	CTL_TRY(check_replaces_no_grant(command, &unit));
	CTL_TRY(app_ensure_group(command));
	/* Only systemd knows how the drop-in combines with the others, so it is tried, and taken back if the result is wrong. */
	const struct fixed_string before = app_read_drop_in(unit.id.text);
	int code = app_write_drop_in(command, unit.id.text, text.text);
	if (code == CTL_OK)
		code = check_service(command, check_granted, check_granted_instance);
	if (code != CTL_OK)
		(void)app_write_drop_in(command, unit.id.text, before.text);
	return code;
}

static int revoke_service(struct app_command *command)
{
	struct app_unit unit;
	struct fixed_string name;
	CTL_TRY(app_unit_read(command->argument, &unit));
	/* Release 0.7 kept the drop-in under the name that was typed, which can be an alias. Without a drop-in, an interrupted
	 * revoke may still need its daemon-reload. */
	for (const char *names = unit.names.text; app_next_word(&names, &name);)
		if (strcmp(application_in_drop_in(name.text).text, command->name) == 0 || app_read_drop_in(name.text).text[0] == '\0')
			CTL_TRY(app_write_drop_in(command, name.text, ""));
	if (!command->changed) /* A grant can outlast its unit. */
		CTL_TRY(check_exists(&unit));
	CTL_TRY(check_service(command, check_revoked, check_revoked));
	return app_end_leftovers(command, unit.id.text);
}

/* The subcommands -------------------------------------------------------------------------------------- */

/* The socket's unit may be stopped. systemd refuses to open the socket for a running bridge. */
static int open_socket(struct app_command *command)
{
	if (path_exists(string_format(APP_SOCKET_PATH)) || !app_has_systemd())
		return CTL_OK;
	command->changed = true;
	if (units_run("systemctl", (const char *[]){"start", "raft-app.socket", NULL}) == CTL_OK)
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"the grant is saved, but " APP_SOCKET_PATH " is closed. To open it, run 'systemctl restart raft-bridge', "
			"which disconnects the clients on this host");
}

int app_grant(struct app_command *command)
{
	const char *who = command->argument;
	CTL_TRY(check_name(who));
	CTL_TRY(app_check_exists(command));
	CTL_TRY(is_service(who) ? grant_service(command) : grant_user(command));
	CTL_TRY(open_socket(command));
	return app_report(command, "%s can use %s at " APP_SOCKET_PATH " from the next %s", who, command->name,
			  is_service(who) ? "start" : "login or start of a service");
}

int app_revoke(struct app_command *command)
{
	const char *who = command->argument;
	CTL_TRY(check_name(who));
	int code = is_service(who) ? revoke_service(command) : revoke_user(command);
	/* A grant can outlast its application, and a revoke must work without a quorum. So only a name that is unknown here is looked up.
	 */
	if (code == CTL_OK && !command->changed && getgrnam(app_group(command->name).text) == NULL)
		code = app_check_exists(command);
	if (command->changed && path_exists(app_token_path(command->name)))
		ctl_note("a copy of the gateway's token stays valid. See \"Replace a token\" in raft-kv-http(7)");
	if (code != CTL_OK)
		return code;
	return app_report(command, "%s has no grant for %s", who, command->name);
}
