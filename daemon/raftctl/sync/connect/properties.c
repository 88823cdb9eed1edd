/* See properties.h. */
#include "daemon/raftctl/sync/connect/properties.h"

#include "daemon/raftctl/sync/service/reload.h"
#include "daemon/raftctl/units.h"

int sync_read_property(const char *unit, const char *name, struct fixed_string *ret)
{
	const char *const arguments[] = {"show", "--value", "--property", name, "--", unit, NULL};
	int code = units_capture("systemctl", arguments, ret->text, sizeof ret->text);
	*strchrnul(ret->text, '\n') = '\0';
	return code;
}

/* A service must have one connection, under its own name. An alias also vanishes with `systemctl disable`. */
int sync_check_service_name(const char *service)
{
	struct fixed_string state, id;
	int code = sync_read_property(service, "LoadState", &state);
	if (code == CTL_OK && strcmp(state.text, "not-found") == 0)
		return ctl_fail(CTL_USAGE, "this host has no unit %s", service);
	if (code == CTL_OK)
		code = sync_read_property(service, "Id", &id);
	if (code == CTL_OK && strcmp(id.text, service) != 0)
		return ctl_fail(CTL_USAGE, "%s is an alias of %s. Use that name", service, id.text);
	return code;
}

/* The sync unit starts after basic.target. systemd would break a cycle by dropping any of its units, and only at the next boot. */
static int check_can_wait(const char *service)
{
	struct fixed_string has_defaults;
	int code = sync_read_property(service, "DefaultDependencies", &has_defaults);
	if (code == CTL_OK && strcmp(has_defaults.text, "no") == 0)
		return ctl_fail(CTL_USAGE,
				"%s has DefaultDependencies=no, so it may start too early in the boot to wait for its files. Run "
				"'raftctl sync' with --reload or --restart in a unit of your own",
				service);
	return code;
}

static int find_parts(const char *service, struct fixed_string *ret)
{
	struct fixed_string type;
	int code = sync_read_property(service, "Type", &type);
	*ret = (struct fixed_string){""};
	return code == CTL_OK && strcmp(type.text, "oneshot") == 0 ? sync_read_property(service, "ConsistsOf", ret) : code;
}

int sync_check_service(const struct sync_settings *settings, struct fixed_string *ret_parts)
{
	int code = sync_check_service_name(settings->unit);
	if (code == CTL_OK)
		code = check_can_wait(settings->unit);
	if (code == CTL_OK)
		code = find_parts(settings->unit, ret_parts);
	if (code != CTL_OK || !settings->is_rolling)
		return code;
	if (ret_parts->text[0] != '\0')
		return ctl_fail(CTL_USAGE, "%s only groups other units, so --rolling cannot tell whether they run. Connect one of them: %s",
				settings->unit, ret_parts->text);
	return sync_check_can_roll(settings);
}
