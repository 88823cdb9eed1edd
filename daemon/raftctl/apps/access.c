/*
 * `raftctl app grant` and `revoke` put a user or a service into an application's group, or take it out. The bridge rejects a process with
 * the groups of several applications, so a grant that would cause this fails instead.
 */
#include "daemon/raftctl/apps/apps.h"

#include "daemon/raftctl/systemctl.h"

#include <grp.h>
#include <pwd.h>
#include <string.h>

#define GROUPS_MAX 65536 /* the kernel's limit */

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

/* Users ------------------------------------------------------------------------------------------------ */

struct memberships {
	bool has_own;	   /* The user is in the group of the command's application. */
	bool has_all_keys; /* The user is in the group raft-client. */
	struct path other; /* This names another application of the user, or is "". */
};

/* Returns false if there is no such user. */
static bool read_memberships(const char *user, const char *application, struct memberships *ret)
{
	static gid_t groups[GROUPS_MAX];
	const size_t prefix_size = strlen(KV_APP_GROUP_PREFIX);
	const struct passwd *account = getpwnam(user);
	int n = GROUPS_MAX;
	*ret = (struct memberships){0};
	if (account == NULL || getgrouplist(user, account->pw_gid, groups, &n) < 0)
		return false;
	for (int k = 0; k < n; k++) {
		const struct group *group = getgrgid(groups[k]);
		const char *name = group != NULL ? group->gr_name : "";
		ret->has_all_keys |= strcmp(name, "raft-client") == 0;
		if (strncmp(name, KV_APP_GROUP_PREFIX, prefix_size) != 0)
			continue;
		if (strcmp(name + prefix_size, application) == 0)
			ret->has_own = true;
		else
			ret->other = path_format("%s", name + prefix_size);
	}
	return true;
}

static int report_unknown_user(const char *user)
{
	return ctl_fail(CTL_USAGE, "this host has no user %s. If it is a service, write %s.service", user, user);
}

static int report_other_application(const char *who, const char *other)
{
	return ctl_fail(CTL_FAILED, "%s belongs to the application %s, and can belong to only one. First run: raftctl app revoke %s %s",
			who, other, other, path_quote(who).text);
}

static int change_group(struct app_command *command, const char *option)
{
	const struct path group = app_group(command->name);
	command->changed = true;
	return app_run("gpasswd", (const char *[]){option, command->argument, group.text, NULL});
}

static int grant_user(struct app_command *command)
{
	const char *user = command->argument;
	struct memberships memberships;
	if (!read_memberships(user, command->name, &memberships))
		return report_unknown_user(user);
	if (memberships.other.text[0] != '\0')
		return report_other_application(user, memberships.other.text);
	if (memberships.has_all_keys)
		ctl_note("%s is in the group raft-client, and can also use all other keys", user);
	int code = app_ensure_group(command);
	return code != CTL_OK || memberships.has_own ? code : change_group(command, "--add");
}

static int revoke_user(struct app_command *command)
{
	struct memberships memberships;
	if (!read_memberships(command->argument, command->name, &memberships))
		return report_unknown_user(command->argument);
	return memberships.has_own ? change_group(command, "--delete") : CTL_OK;
}

/* Services --------------------------------------------------------------------------------------------- */

/* Returns the application that the unit's drop-in names, or "". */
static struct path application_of(const char *unit)
{
	const struct path drop_in = app_read_drop_in(unit);
	const char *group = strstr(drop_in.text, KV_APP_GROUP_PREFIX);
	const char *name = group != NULL ? group + strlen(KV_APP_GROUP_PREFIX) : "";
	return path_format("%.*s", (int)strcspn(name, " \r\n"), name);
}

static int read_property(const struct app_command *command, const char *property, struct path *ret)
{
	int code = ctl_systemctl((const char *[]){"show", "--value", "--property", property, command->argument, NULL},
				 ctl_deadline_us(command->ctl), ret->text, sizeof ret->text);
	ret->text[strcspn(ret->text, "\n")] = '\0';
	return code == CTL_TIMEOUT ? ctl_fail(CTL_TIMEOUT, "systemd has not replied in time") : code;
}

static int check_service(const struct app_command *command)
{
	const char *unit = command->argument;
	const struct path granted = application_of(unit);
	struct path state, user;
	struct memberships memberships;
	if (granted.text[0] != '\0' && strcmp(granted.text, command->name) != 0)
		return report_other_application(unit, granted.text);
	if (strstr(unit, "@.service") != NULL)
		return app_run("systemctl", (const char *[]){"cat", unit, NULL}); /* A template has no properties. */
	if (read_property(command, "LoadState", &state) != CTL_OK || read_property(command, "User", &user) != CTL_OK)
		return CTL_FAILED;
	if (strcmp(state.text, "not-found") == 0)
		return ctl_fail(CTL_USAGE, "this host has no unit %s", unit);
	if (read_memberships(user.text, command->name, &memberships) && memberships.other.text[0] != '\0')
		return report_other_application(user.text, memberships.other.text);
	return CTL_OK;
}

static int grant_service(struct app_command *command)
{
	const struct path text = path_format("# 'raftctl app grant' wrote this file, and 'raftctl app revoke' deletes it.\n"
					     "[Unit]\nWants=raft-bridge.socket\nAfter=raft-app.socket raft-bridge.service\n\n"
					     "[Service]\nSupplementaryGroups=" KV_APP_GROUP_PREFIX "%s\n",
					     command->name);
	int code = check_service(command);
	if (code == CTL_OK)
		code = app_ensure_group(command);
	return code == CTL_OK ? app_write_drop_in(command, command->argument, text.text) : code;
}

static int revoke_service(struct app_command *command)
{
	return strcmp(application_of(command->argument).text, command->name) == 0 ? app_write_drop_in(command, command->argument, "")
										  : CTL_OK;
}

/* The subcommands -------------------------------------------------------------------------------------- */

/* After an upgrade from 0.6, the socket stays closed until the bridge starts again. systemd refuses to open it for a running bridge. */
static int open_socket(struct app_command *command)
{
	if (path_exists(path_format(APP_SOCKET_PATH)) || !path_exists(path_format("/run/systemd/system")))
		return CTL_OK;
	command->changed = true;
	if (app_run("systemctl", (const char *[]){"start", "raft-app.socket", NULL}) == CTL_OK)
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"the grant is saved, but " APP_SOCKET_PATH " is closed. To open it, run 'systemctl restart raft-bridge', "
			"which disconnects the clients on this host");
}

int app_grant(struct app_command *command)
{
	const char *who = command->argument;
	int code = check_name(who);
	if (code == CTL_OK)
		code = app_check_exists(command);
	if (code == CTL_OK)
		code = is_service(who) ? grant_service(command) : grant_user(command);
	if (code == CTL_OK)
		code = open_socket(command);
	if (code != CTL_OK)
		return code;
	return app_report(command, "%s can use %s at " APP_SOCKET_PATH " from the next %s", who, command->name,
			  is_service(who) ? "start" : "login or start of a service");
}

int app_revoke(struct app_command *command)
{
	const char *who = command->argument;
	int code = check_name(who);
	if (code == CTL_OK)
		code = is_service(who) ? revoke_service(command) : revoke_user(command);
	if (code != CTL_OK)
		return code;
	return app_report(command, "%s has no grant for %s%s", who, command->name,
			  command->changed ? "; running processes keep their access until they end" : "");
}
