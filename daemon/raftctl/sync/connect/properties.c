/* See properties.h. */
#include "daemon/raftctl/sync/connect/properties.h"

#include "daemon/raftctl/sync/host/reload.h"
#include "daemon/raftctl/systemd/query.h"

#include <string.h>

/* A service must have one connection, under its own name. An alias also vanishes with `systemctl disable`. */
static int read_service(const char *service, struct systemd_unit *ret)
{
	int code = systemd_read_unit(service, systemd_default_deadline_us(), ret);
	if (code != CTL_OK)
		return code;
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

int sync_check_service(const struct sync_settings *settings, struct fixed_string *ret_parts)
{
	struct systemd_unit unit;
	int code = read_service(settings->unit, &unit);
	if (code == CTL_OK)
		code = check_can_wait(&unit);
	if (code != CTL_OK)
		return code;
	*ret_parts = strcmp(unit.type, "oneshot") == 0 ? unit.consists_of : (struct fixed_string){""};
	if (!settings->is_rolling)
		return CTL_OK;
	if (ret_parts->text[0] != '\0')
		return ctl_fail(CTL_USAGE, "%s only groups other units, so --rolling cannot tell whether they run. Connect one of them: %s",
				settings->unit, ret_parts->text);
	return sync_check_can_roll(settings);
}
