/* Checks the properties of a service before it is connected or disconnected. */
#include "daemon/raftctl/verbs/connect/properties.h"

#include "bridge/sync/host/reload.h"
#include "common/host/systemd/query.h"

#include <fnmatch.h>
#include <string.h>

/* A service must have one connection, under its own name. An alias also vanishes with `systemctl disable`. */
static int read_service(const char *service, struct systemd_unit *ret)
{
	CTL_TRY(systemd_read_unit(service, systemd_default_deadline_us(), ret));
	if (ret->id[0] == '\0')
		return ctl_fail(CTL_USAGE, "%s cannot be checked in a chroot. Run this command on the booted host", service);
	if (strcmp(ret->load_state, "not-found") == 0)
		return ctl_fail(CTL_USAGE, "this host has no unit %s", service);
	if (strcmp(ret->id, service) != 0)
		return ctl_fail(CTL_USAGE, "%s is an alias of %s. Use that name", service, ret->id);
	return CTL_OK;
}

int sync_check_service_name(const char *service)
{
	struct systemd_unit unit;
	return read_service(service, &unit);
}

/* The sync unit starts after basic.target. systemd would break a cycle by dropping any of its units, and only at the next boot. */
static int check_can_wait(const struct systemd_unit *unit)
{
	if (!unit->default_dependencies)
		return ctl_fail(CTL_USAGE,
				"%s has DefaultDependencies=no, so it may start too early in the boot to wait for its files. Run "
				"'raftctl sync' with --reload or --restart in a unit of your own",
				unit->id);
	return CTL_OK;
}

/* A forking unit with RemainAfterExit= usually has a process, as those for init scripts do. */
static bool may_lack_process(const struct systemd_unit *unit)
{
	return unit->remain_after_exit && (strcmp(unit->type, "forking") != 0 || strcmp(unit->sub_state, "exited") == 0);
}

static void warn_of_hidden_failures(const struct sync_settings *settings, const struct systemd_unit *unit)
{
	if (settings->command == NULL && !settings->restarts && unit->can_reload)
		ctl_note("warning: a change only reloads %s. If it rejects the files and keeps running, --rolling passes them on to all "
			 "hosts. Add --restart",
			 unit->id);
	if (unit->triggered_by.text[0] != '\0')
		ctl_note("warning: %s is started by %s, so --rolling can try a change only on a host where it is running", unit->id,
			 unit->triggered_by.text);
	if (may_lack_process(unit))
		ctl_note("warning: %s stays active without a process (RemainAfterExit=), so --rolling may notice only a failure of its "
			 "start%s",
			 unit->id, settings->check == NULL ? ". Use --check too" : "");
}

/* Returns the services that are PartOf= this unit. Other kinds of units cannot be connected. */
static struct fixed_string find_parts(const struct systemd_unit *unit)
{
	struct fixed_string names = unit->consists_of, parts = {""};
	char *rest = names.text;
	for (const char *name; (name = strtok_r(rest, " ", &rest)) != NULL;)
		if (fnmatch("*.service", name, 0) == 0)
			parts = string_format("%s%s%s", parts.text, parts.text[0] != '\0' ? " " : "", name);
	return parts;
}

int sync_check_service(const struct sync_settings *settings, struct fixed_string *ret_parts)
{
	struct systemd_unit unit;
	CTL_TRY(read_service(settings->unit, &unit));
	CTL_TRY(check_can_wait(&unit));
	*ret_parts = strcmp(unit.type, "oneshot") == 0 ? find_parts(&unit) : (struct fixed_string){""};
	if (!settings->is_rolling)
		return CTL_OK;
	if (ret_parts->text[0] != '\0')
		return ctl_fail(CTL_USAGE, "%s only groups other units, so --rolling cannot tell whether they run. Connect one of them: %s",
				settings->unit, ret_parts->text);
	CTL_TRY(sync_check_can_roll(settings));
	warn_of_hidden_failures(settings, &unit);
	return CTL_OK;
}
