/* Checks the command line of `raftctl app`, and runs its subcommand. */
#include "daemon/raftctl/apps/apps.h"

#include "common/json/json.h"

#include <stdarg.h>
#include <string.h>
#include <unistd.h>

static const struct verb {
	const char *name, *usage;
	int (*run)(struct app_command *command);
	int arguments_min, arguments_max;
	bool takes_settings, changes_host;
} verbs[] = {
	{"list", "", app_list, 0, 0, false, false},
	{"add", " NAME [--prefix PREFIX] [--quota SIZE] [--access read|write] [--connections N]", app_add, 1, 1, true, false},
	{"set", " NAME [--quota SIZE|none] [--access read|write] [--connections N|none]", app_set, 1, 1, true, false},
	{"remove", " NAME", app_remove, 1, 1, false, false},
	{"grant", " NAME USER|UNIT.service", app_grant, 2, 2, false, true},
	{"revoke", " NAME USER|UNIT.service", app_revoke, 2, 2, false, true},
	{"http", " NAME [PORT|off]", app_http, 1, 2, false, true},
	{"token", " NAME", app_token, 1, 1, false, true},
};

int app_report(const struct app_command *command, const char *format, ...)
{
	va_list arguments;
	if (command->ctl->options.json) {
		struct json json = ctl_json_begin();
		json_string(&json, "name", command->name);
		json_bool(&json, "changed", command->changed);
		ctl_json_end(&json);
		return CTL_OK;
	}
	printf(command->changed ? "OK " : "OK nothing was changed: ");
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	printf("\n");
	return CTL_OK;
}

static int run_verb(struct ctl *ctl, const struct verb *verb)
{
	const struct ctl_options *options = &ctl->options;
	int n = ctl->n_arguments - 1;
	struct app_command command = {.ctl = ctl, .name = n > 0 ? ctl->arguments[1] : NULL, .argument = n > 1 ? ctl->arguments[2] : NULL};
	bool has_settings =
		options->app_prefix != NULL || options->quota != NULL || options->access != NULL || options->connections != NULL;
	if (n < verb->arguments_min || n > verb->arguments_max || (has_settings && !verb->takes_settings) || options->id != 0)
		return ctl_fail(CTL_USAGE, "the arguments do not fit. Write: raftctl app %s%s", verb->name, verb->usage);
	if (command.name != NULL && !kv_app_name_is_valid(command.name))
		return ctl_fail(
			CTL_USAGE,
			"an application's name has 1 to %u lowercase letters, digits, '-' or '_', and begins with a letter or a digit",
			KV_APP_NAME_MAX);
	if (verb->changes_host && geteuid() != 0)
		return ctl_fail(CTL_FAILED, "'app %s' changes this host. Run it as root", verb->name);
	return verb->run(&command);
}

int ctl_app(struct ctl *ctl)
{
	for (size_t k = 0; k < sizeof verbs / sizeof verbs[0]; k++)
		if (strcmp(ctl->arguments[0], verbs[k].name) == 0)
			return run_verb(ctl, &verbs[k]);
	return ctl_fail(CTL_USAGE, "app needs one of list, add, set, remove, grant, revoke, http and token");
}
