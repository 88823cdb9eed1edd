/* `raftctl app password` registers and ends the passwords that open an application on the applications' port. */
#include "common/config/address.h"
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/local/port_address.h"
#include "daemon/raftctl/verbs/apps/databases.h"
#include "daemon/raftctl/verbs/apps/password_file.h"
#include "daemon/raftctl/verbs/apps/table.h"

#include <string.h>

struct password_command {
	struct app_command *command;
	const char *path; /* This is NULL with --off. */
	struct kv_password_hash hash;
	bool has_created_file;
};

static const char *name_source(const struct password_command *password)
{
	return strcmp(password->path, "-") == 0 ? "standard input" : password->path;
}

/* Changing the table ----------------------------------------------------------------------------------- */

static int find_application(const struct kv_app_table *table, const char *name, struct kv_app *ret_app)
{
	const struct kv_app *app = kv_app_table_find(table, name);
	if (app == NULL)
		return app_report_missing(name);
	*ret_app = *app;
	return CTL_OK;
}

static int check_capacity(const struct kv_app *app)
{
	if (app->n_passwords < KV_APP_PASSWORDS_MAX)
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"%s has %u passwords, which is the limit. First keep only the one that its clients use: raftctl app password %s "
			"FILE_IN_USE --only",
			app->name, app->n_passwords, app->name);
}

static int check_not_ended(const struct password_command *password)
{
	bool has_ended = false;
	CTL_TRY(app_read_password_end(password->command, &password->hash, &has_ended));
	if (!has_ended)
		return CTL_OK;
	return ctl_fail(
		CTL_FAILED,
		"%s has a password that was ended, so nothing was changed. Name the file that the clients use now, or a file that does "
		"not exist yet. If the ended password has not leaked, and must work again, add --force",
		name_source(password));
}

static int add_password(const struct password_command *password, const struct kv_app_table *table, struct kv_app *app)
{
	const struct kv_app *owner = kv_app_table_find_password(table, &password->hash);
	if (owner != NULL && strcmp(owner->name, app->name) != 0)
		return ctl_fail(CTL_FAILED,
				"%s has a password of the application %s, and a password opens only one application. To get a new "
				"password, name a file that does not exist yet",
				password->path, owner->name);
	if (password->command->ctl->options.only)
		app->n_passwords = 0;
	if (kv_app_has_password(app, &password->hash))
		return CTL_OK;
	CTL_TRY(app_check_has_databases(app, "a password"));
	if (owner == NULL && !password->has_created_file && !password->command->ctl->options.force)
		CTL_TRY(check_not_ended(password));
	CTL_TRY(check_capacity(app));
	app->passwords[app->n_passwords++] = password->hash;
	return CTL_OK;
}

static int edit_passwords(void *arg, struct kv_app_table *table)
{
	const struct password_command *password = arg;
	struct kv_app app = {0};
	CTL_TRY(find_application(table, password->command->name, &app));
	if (password->path != NULL)
		CTL_TRY(add_password(password, table, &app));
	else
		app.n_passwords = 0;
	return app_table_put(table, &app);
}

/* Creates the file only after every check that could reject its password, so that a rejected command leaves no file behind. */
static int create_file(struct password_command *password, const struct kv_app_table *table)
{
	struct app_command *command = password->command;
	struct kv_app app = {0};
	CTL_TRY(find_application(table, command->name, &app));
	if (command->ctl->options.only && app.n_passwords > 0)
		return ctl_fail(
			CTL_FAILED,
			"%s does not exist, and --only with a new password would lock out all clients of %s. Check the file's name. "
			"If you want that, first run: raftctl app password %s --off",
			password->path, app.name, app.name);
	CTL_TRY(app_check_has_databases(&app, "a password"));
	CTL_TRY(check_capacity(&app));
	CTL_TRY(app_table_check_permission(command->ctl, table));
	CTL_TRY(password_file_create(password->path, &password->hash));
	password->has_created_file = true;
	return CTL_OK;
}

/* Reporting -------------------------------------------------------------------------------------------- */

static bool is_listening(const struct ctl *ctl)
{
	return ctl->config.app_listen.port != 0;
}

/* Returns the address at which a client on this host reaches the applications' port, or will after `raftctl app listen`. */
static struct config_address_text find_port(const struct ctl *ctl)
{
	const struct config_listen listen = port_address_or_default(&ctl->config);
	const struct config_listen loopback = {.host = "127.0.0.1", .port = listen.port};
	return config_address_format(config_address_overlaps(&listen, &loopback) ? &loopback : &listen);
}

/* The address has no "/0", because Laravel would apply that database to its cache too, and then clear its sessions with the cache. */
static struct fixed_string format_address(const struct app_command *command)
{
	return string_format("redis://%s:PASSWORD@%s", command->name, find_port(command->ctl).text);
}

static void write_json(const struct password_command *password, const struct kv_app_table *table, const struct kv_app *app)
{
	const struct fixed_string address = format_address(password->command);
	struct json json = ctl_json_begin();
	json_string(&json, "name", app->name);
	json_bool(&json, "changed", password->command->changed);
	json_u64(&json, "passwords", app->n_passwords);
	if (password->path != NULL) {
		json_bool(&json, "created", password->has_created_file);
		json_string(&json, "address", address.text);
		if (app_has_cache(table, app))
			json_string(&json, "cache_address", string_format("%s/%u", address.text, KV_CACHE_DATABASE).text);
	}
	ctl_json_end(&json);
}

static void print_text(const struct password_command *password, const struct kv_app_table *table, const struct kv_app *app)
{
	const struct app_command *command = password->command;
	const struct fixed_string address = format_address(command);
	(void)app_report(command, "%s accepts %sthe password in %s%s", app->name, app->n_passwords == 1 ? "only " : "",
			 password->has_created_file ? "the new file " : "", name_source(password));
	printf("Put it in place of PASSWORD in this address:\n  %s\n", address.text);
	if (app_has_cache(table, app))
		printf("The cache has this address, but Laravel needs only the first one:\n  %s/%u\n", address.text, KV_CACHE_DATABASE);
	if (!is_listening(command->ctl))
		printf("On each host with clients, run: raftctl app listen\n");
	if (app->n_passwords > 1)
		ctl_print_text(stdout,
			       "%s has a second password. To end it once no client uses it, run: raftctl app password %s %s --only\n",
			       app->name, app->name, shell_quote(password->path).text);
}

static int report(const struct password_command *password, const struct kv_app_table *table)
{
	const struct kv_app *app = kv_app_table_find(table, password->command->name);
	if (password->command->ctl->options.json)
		write_json(password, table, app);
	else if (password->path != NULL)
		print_text(password, table, app);
	else
		(void)app_report(password->command, "%s has no password", app->name);
	return CTL_OK;
}

/* The command ------------------------------------------------------------------------------------------ */

static int check_usage(const struct app_command *command)
{
	const struct ctl_options *options = &command->ctl->options;
	if (options->off && (command->argument != NULL || options->only))
		return ctl_fail(CTL_USAGE, "--off ends all passwords of %s, and takes neither a file nor --only", command->name);
	if (!options->off && command->argument == NULL)
		return ctl_fail(CTL_USAGE, "the password's file is missing. Write, for example: raftctl app password %s %s.password",
				command->name, command->name);
	return CTL_OK;
}

int app_password(struct app_command *command)
{
	struct password_command password = {.command = command, .path = command->argument};
	struct kv_app_table table = {0};
	bool file_exists = true;
	CTL_TRY(check_usage(command));
	if (password.path != NULL)
		CTL_TRY(password_file_read(password.path, &file_exists, &password.hash));
	CTL_TRY(app_table_open(command->ctl, &table));
	if (!file_exists)
		CTL_TRY(create_file(&password, &table));
	const int code = app_table_change(command, edit_passwords, &password, &table);
	if (code != CTL_OK && password.has_created_file)
		ctl_note("%s was created, but its password may not work yet. It is safe to repeat the command", password.path);
	/* The file may be left from an earlier rotation, and then contains the very password that the operator wants to end. */
	if (code == CTL_OK && command->ctl->options.only && !command->changed)
		return ctl_fail(
			CTL_NEGATIVE,
			"no password was ended, because %s has only the one in %s, which still works. To replace it, first get a new "
			"password in a file that does not exist yet: raftctl app password %s NEW_FILE",
			command->name, name_source(&password), command->name);
	return code == CTL_OK ? report(&password, &table) : code;
}
