/*
 * A running process cannot be deprived of a group, and the group opens the bridge, the agent, the gateway and the file with its token. So a
 * revoke is complete only when the processes that got the group have ended. Services are restarted. Other processes, such as those of a
 * login session, may have unsaved work, so they make the revoke fail unless --force lets it kill them. userdel(8) treats them similarly.
 */
#include "common/host/pause.h"
#include "common/host/systemd/query.h"
#include "common/host/units.h"
#include "daemon/raftctl/base/processes.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/apps/apps.h"
#include "daemon/raftctl/verbs/apps/groups.h"

#include <dirent.h>
#include <errno.h>
#include <grp.h>
#include <signal.h>
#include <string.h>

#define LISTED_MAX 10U

struct leftover_search {
	struct app_command *command;
	const char *service;
	uid_t user;
	gid_t group;
	unsigned n_found;	      /* The last pass has found this many processes. */
	struct fixed_string services; /* These services have such processes, and can be restarted. */
	struct fixed_string listing;
};

static bool has_word(const char *list, const char *word)
{
	struct fixed_string listed;
	while (app_next_word(&list, &listed))
		if (strcmp(listed.text, word) == 0)
			return true;
	return false;
}

/* Finds out whether a process with the group has lost its right to it, and records its service if a restart is the way to end it. */
static int judge(struct leftover_search *search, pid_t pid, uid_t user, bool *ret_is_leftover)
{
	const char *service = search->service;
	struct app_unit unit = {.id = systemd_unit_of_process(pid)};
	struct app_access access;
	if (service == NULL)
		*ret_is_leftover = user == search->user;
	else
		*ret_is_leftover =
			app_unit_is_template(service) ? app_unit_is_instance_of(&unit, service) : strcmp(unit.id.text, service) == 0;
	const char *suffix = strrchr(unit.id.text, '.');
	if (!*ret_is_leftover || suffix == NULL || strcmp(suffix, ".service") != 0)
		return CTL_OK;
	const struct fixed_string id = unit.id;
	CTL_TRY(app_unit_read(id.text, &unit));
	app_access_of_unit(&unit, search->command->name, &access);
	*ret_is_leftover = access.own.source == APP_SOURCE_NONE;
	/* A user's process can also be in a service of somebody else, such as cron. The user's service manager is part of the login. */
	const bool is_of_user =
		strcmp(access.user.text, search->command->argument) == 0 && !app_unit_is_instance_of(&unit, "user@.service");
	if (*ret_is_leftover && (service != NULL || is_of_user) && !has_word(search->services.text, id.text))
		search->services = string_format("%s %s", search->services.text, id.text);
	return CTL_OK;
}

static int find_leftovers(struct leftover_search *search, bool kills)
{
	int code = CTL_OK;
	DIR *processes = opendir("/proc");
	search->n_found = 0;
	search->listing = (struct fixed_string){""};
	if (processes == NULL)
		return errno == ENOENT ? CTL_OK : ctl_fail(CTL_FAILED, "cannot list the processes: %s", strerror(errno));
	for (const struct dirent *entry; code == CTL_OK && (entry = readdir(processes)) != NULL;) {
		uint64_t pid = 0;
		uid_t user = 0;
		bool is_leftover = false;
		if (config_parse_u64(entry->d_name, 1, INT32_MAX, &pid) && process_has_group((pid_t)pid, search->group, &user))
			code = judge(search, (pid_t)pid, user, &is_leftover);
		if (code != CTL_OK || !is_leftover)
			continue;
		if (search->n_found++ < LISTED_MAX)
			search->listing = string_format("%s %s (%s)", search->listing.text, entry->d_name, process_name((pid_t)pid).text);
		if (kills)
			search->command->changed |= kill((pid_t)pid, SIGKILL) == 0;
	}
	(void)closedir(processes);
	return code;
}

/* A service may well fail to start without its keys. systemctl reports that, and the revoke has still succeeded. */
static void restart_services(struct leftover_search *search)
{
	struct fixed_string service;
	for (const char *list = search->services.text; app_next_word(&list, &service);) {
		ctl_note("restarting %s, whose processes still have the access", service.text);
		search->command->changed = true;
		(void)units_run("systemctl", (const char *[]){"try-restart", "--", service.text, NULL});
	}
}

int app_end_leftovers(struct app_command *command, const char *service)
{
	const struct group *group = getgrnam(app_group(command->name).text);
	const struct passwd *account = service == NULL ? getpwnam(command->argument) : NULL;
	const bool kills = command->ctl->options.force;
	if (group == NULL || (service == NULL && (account == NULL || account->pw_uid == 0))) /* Root can take any group anyway. */
		return CTL_OK;
	struct leftover_search search = {
		.command = command, .service = service, .user = account != NULL ? account->pw_uid : 0, .group = group->gr_gid};
	CTL_TRY(find_leftovers(&search, false));
	if (search.n_found == 0)
		return CTL_OK;
	restart_services(&search);
	const uint64_t deadline_us = ctl_deadline_us(command->ctl);
	do /* A process can fork before it is killed. */
		CTL_TRY(find_leftovers(&search, kills));
	while (search.n_found > 0 && kills && ctl_pause(deadline_us));
	if (search.n_found == 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "%s has no grant any more, but these processes can still use the keys of %s:%s%s. %s",
			command->argument, command->name, search.listing.text, search.n_found > LISTED_MAX ? " and more" : "",
			kills ? "They were killed, but have not ended yet" : "End them, or add --force to kill them");
}
