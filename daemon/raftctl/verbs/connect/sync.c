/* `raftctl sync` reads its command line, and runs the service or its single pass. */
#include "bridge/sync/directory.h"
#include "bridge/sync/host/names.h"
#include "bridge/sync/host/reload.h"
#include "bridge/sync/host/sync.h"
#include "bridge/sync/host/target.h"
#include "daemon/raftctl/verbs/connect/commands.h"
#include "daemon/raftctl/verbs/connect/sync_options.h"

#include <string.h>

static int read_unit(const struct ctl_options *options, struct sync_settings *settings)
{
	bool reloads = options->reload_unit != NULL;
	settings->restarts = options->restart_unit != NULL;
	settings->unit = reloads ? options->reload_unit : options->restart_unit;
	if (reloads + settings->restarts + (settings->command != NULL) > 1)
		return ctl_fail(CTL_USAGE, "give only one of --reload, --restart and a command");
	if (reloads && settings->format == SYNC_FORMAT_ENV)
		return ctl_fail(CTL_USAGE, "a reload does not change the environment of a service. Use --restart");
	if (settings->unit != NULL && (settings->unit[0] == '\0' || strpbrk(settings->unit, "*?[ ,") != NULL))
		return ctl_fail(CTL_USAGE, "name one unit, such as nginx.service. For several, write: -- systemctl reload UNIT...");
	return CTL_OK;
}

/* The directory tells a sync that it belongs to a connection, so the drop-ins of earlier releases need no further argument. */
static void adopt_connection(struct sync_settings *settings, struct sync_names *ret_names)
{
	if (!sync_names_of_directory(settings->directory, ret_names))
		return;
	sync_names_set_group(ret_names, &settings->permissions);
	settings->permissions.is_strict |= settings->command == NULL;
	if (settings->unit == NULL && settings->command != NULL)
		settings->unit = ret_names->service.text;
	settings->is_connected = settings->unit != NULL;
	settings->may_share = true; /* `connect` has decided that, and passes no --force on. */
}

static int check_rolling(const struct ctl_options *options, const struct sync_settings *settings)
{
	if (options->once)
		return ctl_fail(CTL_USAGE, "--rolling and --once cannot be used together");
	if (settings->unit == NULL)
		return ctl_fail(CTL_USAGE, "--rolling must observe a unit. Use --reload or --restart, or 'raftctl connect' for a command");
	return sync_check_can_roll(settings);
}

int ctl_sync(struct ctl *ctl)
{
	struct sync_settings settings;
	struct sync_names names;
	bool changed = false;
	CTL_TRY(sync_settings_read(ctl, ctl->arguments[0], &settings));
	CTL_TRY(read_unit(&ctl->options, &settings));
	settings.directory = ctl->arguments[1];
	adopt_connection(&settings, &names);
	if (settings.is_rolling)
		CTL_TRY(check_rolling(&ctl->options, &settings));
	CTL_TRY(sync_attach_target(&settings));
	if (!ctl->options.once)
		return sync_serve(&settings);
	CTL_TRY(sync_once(&settings, &changed));
	ctl_print_text(stdout, "OK %s%s/" SYNC_CURRENT " is up to date\n", changed ? "" : "nothing was changed: ", settings.directory);
	return CTL_OK;
}
