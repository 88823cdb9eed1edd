/* The checks and the output that the subcommands of `raftctl app` share. */
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/verbs/apps/apps.h"
#include "daemon/raftctl/verbs/apps/commands.h"

#include <stdarg.h>
#include <unistd.h>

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
	ctl_vprint_text(stdout, format, arguments);
	va_end(arguments);
	printf("\n");
	return CTL_OK;
}

enum app_scope { APP_IN_CLUSTER, APP_ON_HOST };

static int run_checked(struct ctl *ctl, int (*run)(struct app_command *command), enum app_scope scope)
{
	int n = ctl->n_arguments;
	struct app_command command = {.ctl = ctl, .name = n > 0 ? ctl->arguments[0] : NULL, .argument = n > 1 ? ctl->arguments[1] : NULL};
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "applications belong to the whole cluster. Leave out --id");
	if (command.name != NULL && !kv_app_name_is_valid(command.name))
		return ctl_fail(
			CTL_USAGE,
			"an application's name has 1 to %u lowercase letters, digits, '-' or '_', and begins with a letter or a digit",
			KV_APP_NAME_MAX);
	if (scope == APP_ON_HOST && geteuid() != 0)
		return ctl_fail(CTL_FAILED, "'%s' changes this host. Run it as root", ctl->command);
	return run(&command);
}

int ctl_app_add(struct ctl *ctl)
{
	return run_checked(ctl, app_add, APP_IN_CLUSTER);
}

int ctl_app_set(struct ctl *ctl)
{
	return run_checked(ctl, app_set, APP_IN_CLUSTER);
}

int ctl_app_remove(struct ctl *ctl)
{
	return run_checked(ctl, app_remove, APP_IN_CLUSTER);
}

int ctl_app_password(struct ctl *ctl)
{
	return run_checked(ctl, app_password, APP_IN_CLUSTER);
}

int ctl_app_list(struct ctl *ctl)
{
	return run_checked(ctl, app_list, APP_IN_CLUSTER);
}

int ctl_app_grant(struct ctl *ctl)
{
	return run_checked(ctl, app_grant, APP_ON_HOST);
}

int ctl_app_revoke(struct ctl *ctl)
{
	return run_checked(ctl, app_revoke, APP_ON_HOST);
}

int ctl_app_http(struct ctl *ctl)
{
	return run_checked(ctl, app_http, APP_ON_HOST);
}

int ctl_app_token(struct ctl *ctl)
{
	return run_checked(ctl, app_token, APP_ON_HOST);
}

int ctl_app_listen(struct ctl *ctl)
{
	if (ctl->options.id != 0)
		return ctl_fail(CTL_USAGE, "the applications' port belongs to this host's bridge. Leave out --id");
	return app_listen(&(struct app_command){.ctl = ctl});
}
