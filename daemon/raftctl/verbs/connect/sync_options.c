/* Reads the options that `sync` and `connect` have in common. */
#include "daemon/raftctl/verbs/connect/sync_options.h"

#include "bridge/sync/layout.h"
#include "daemon/raftctl/base/arguments.h"

#include <strings.h>

#define COMMAND_MS_DEFAULT 120000U
#define TRIAL_MS_DEFAULT 30000U
#define TRIAL_MS_MIN 1000U

static int read_format(const char *text, enum sync_format *ret)
{
	static const char *const names[] = {[SYNC_FORMAT_FILES] = "files", [SYNC_FORMAT_ENV] = "env", [SYNC_FORMAT_JSON] = "json"};
	for (size_t k = 0; k < sizeof names / sizeof names[0]; k++) {
		if (strcasecmp(text, names[k]) == 0) {
			*ret = (enum sync_format)k;
			return CTL_OK;
		}
	}
	return ctl_fail(CTL_USAGE, "--format must be files, env or json");
}

static int check_rolling(const struct sync_settings *settings)
{
	if (!sync_has_main_socket(settings->bridge))
		return ctl_fail(CTL_USAGE, "--rolling needs the main socket of this host. Leave out --socket, and name the whole prefix");
	if (strlen(settings->prefix) > SYNC_TURN_PREFIX_SIZE_MAX)
		return ctl_fail(CTL_USAGE, "with --rolling, a prefix has at most %zu bytes", SYNC_TURN_PREFIX_SIZE_MAX);
	return CTL_OK;
}

int sync_settings_read(const struct ctl *ctl, const char *prefix, struct sync_settings *ret)
{
	const struct ctl_options *options = &ctl->options;
	*ret = (struct sync_settings){.bridge = options_for_bridge(options),
				      .prefix = prefix,
				      .allow_empty = options->allow_empty,
				      .is_rolling = options->rolling_change,
				      .may_share = options->force || !sync_has_main_socket(options_for_bridge(options)),
				      .check = options->check_command,
				      .command = ctl->program,
				      .command_ms = COMMAND_MS_DEFAULT,
				      .trial_ms = TRIAL_MS_DEFAULT};
	if (ret->command != NULL && ret->command[0] == NULL)
		return ctl_fail(CTL_USAGE, "a command must follow --");
	CTL_TRY(ctl_check_prefix(prefix));
	if (options->sync_format != NULL)
		CTL_TRY(read_format(options->sync_format, &ret->format));
	if (options->command_timeout != NULL && !ctl_read_duration(options->command_timeout, 1, &ret->command_ms))
		return ctl_fail(CTL_USAGE, "--command-timeout must be a time such as 30s or 10m, and at most a day");
	if (options->trial != NULL && !ctl_read_duration(options->trial, TRIAL_MS_MIN, &ret->trial_ms))
		return ctl_fail(CTL_USAGE, "--trial must be a time such as 30s or 10m, from a second to a day");
	CTL_TRY(sync_permissions_read(options->owner, options->mode, &ret->permissions));
	return ret->is_rolling ? check_rolling(ret) : CTL_OK;
}
