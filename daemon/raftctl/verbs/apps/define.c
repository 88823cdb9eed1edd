/* `raftctl app add`, `app set` and `app remove` edit one row of the cluster's table. */
#include "common/config/parse.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/verbs/apps/databases.h"
#include "daemon/raftctl/verbs/apps/sharing.h"
#include "daemon/raftctl/verbs/apps/table.h"
#include "daemon/raftctl/verbs/apps/usage.h"

#include <inttypes.h>
#include <string.h>

#define CONNECTIONS_MAX 1000000U

/* Options ---------------------------------------------------------------------------------------------- */

static int parse_prefix(const char *text, struct kv_app *app)
{
	if (text[0] == '\0' || config_parse_prefix(text, app->prefix) != NULL || !kv_app_prefix_is_valid(app->prefix))
		return ctl_fail(CTL_USAGE,
				"--prefix must be 1 to %u bytes of UTF-8 without control characters or a final '*', such as billing/, or "
				"'*' for all keys",
				KV_APP_PREFIX_MAX);
	return CTL_OK;
}

/* Leaves *size unchanged if the option was not given. */
static int parse_size(const char *option, const char *text, uint64_t *size)
{
	if (text == NULL)
		return CTL_OK;
	*size = 0;
	if (strcmp(text, "none") == 0 || config_parse_size(text, KV_APP_QUOTA_MIN, KV_APP_QUOTA_MAX, size))
		return CTL_OK;
	return ctl_fail(CTL_USAGE, "%s must be 'none', or a whole number of KiB, MiB or GiB from 64KiB to 65536GiB, such as 64MiB", option);
}

/* Stores the options that were given in *app. */
static int apply_options(const struct ctl_options *options, struct kv_app *app)
{
	uint64_t connections = 0;
	if (parse_size("--quota", options->quota, &app->quota) != CTL_OK || parse_size("--cache", options->cache, &app->cache) != CTL_OK)
		return CTL_USAGE;
	if (options->connections != NULL) {
		if (strcmp(options->connections, "none") != 0 && !config_parse_u64(options->connections, 1, CONNECTIONS_MAX, &connections))
			return ctl_fail(CTL_USAGE, "--connections must be 'none', or a number from 1 to %u", CONNECTIONS_MAX);
		app->connections_max = (uint32_t)connections;
	}
	if (options->access != NULL) {
		app->read_only = strcmp(options->access, "read") == 0;
		if (!app->read_only && strcmp(options->access, "write") != 0)
			return ctl_fail(CTL_USAGE, "--access must be read or write");
	}
	return options->app_prefix != NULL ? parse_prefix(options->app_prefix, app) : CTL_OK;
}

/* Adding and changing ---------------------------------------------------------------------------------- */

struct row_change {
	struct app_command *command;
	uint64_t former_cache_keys; /* These keys are in database 1 of a row that has lost its cache. */
	bool declares_cache;	    /* This command turns database 1 into a cache. */
};

/* Clients may lose any key of a cache, so the operator must confirm that for the keys which are there already. */
static int check_new_cache(struct ctl *ctl, const struct kv_app *app)
{
	uint64_t keys = 0;
	CTL_TRY(app_check_has_databases(app, "a cache"));
	if (!ctl->options.yes)
		CTL_TRY(app_count_database(ctl, app, KV_CACHE_DATABASE, &keys));
	if (keys == 0)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"database 1 of the prefix %s has %" PRIu64 " key%s, and a cache may lose any of its keys. Nothing was changed. If "
			"that database holds no sessions, locks or other data that must stay, add --yes",
			app_prefix_text(app), keys, keys == 1 ? "" : "s");
}

/* All queries precede the change, so that a failing query cannot hide that the change has succeeded. */
static int put_row(struct row_change *change, struct kv_app_table *table, const struct kv_app *app)
{
	struct ctl *ctl = change->command->ctl;
	const bool had_cache = app_has_cache(table, app);
	CTL_TRY(app_check_sharing(ctl, table, app));
	CTL_TRY(app_table_put(table, app));
	change->declares_cache = app->cache != 0 && !had_cache;
	if (change->declares_cache)
		CTL_TRY(check_new_cache(ctl, app));
	if (had_cache && !app_has_cache(table, app))
		CTL_TRY(app_count_database(ctl, app, KV_CACHE_DATABASE, &change->former_cache_keys));
	return CTL_OK;
}

static int add_row(void *arg, struct kv_app_table *table)
{
	struct row_change *change = arg;
	const struct app_command *command = change->command;
	const struct kv_app *old = kv_app_table_find(table, command->name);
	struct kv_app app = {0};
	(void)snprintf(app.name, sizeof app.name, "%s", command->name);
	(void)snprintf(app.prefix, sizeof app.prefix, "%s/", command->name);
	if (old != NULL) {
		app.n_passwords = old->n_passwords;
		memcpy(app.passwords, old->passwords, sizeof app.passwords);
	}
	CTL_TRY(apply_options(&command->ctl->options, &app));
	if (old != NULL && strcmp(old->prefix, app.prefix) == 0 && !app_rows_are_equal(old, &app))
		return ctl_fail(CTL_FAILED, "%s exists with other settings. Change them with 'raftctl app set %s'", app.name, app.name);
	return put_row(change, table, &app);
}

static int set_row(void *arg, struct kv_app_table *table)
{
	struct row_change *change = arg;
	const struct kv_app *old = kv_app_table_find(table, change->command->name);
	if (old == NULL)
		return app_report_missing(change->command->name);
	const struct kv_app before = *old;
	struct kv_app app = before;
	CTL_TRY(apply_options(&change->command->ctl->options, &app));
	CTL_TRY(put_row(change, table, &app));
	return app_check_former_cache(change->command->ctl, table, &before);
}

static int change_row(struct row_change *change, int (*edit)(void *arg, struct kv_app_table *table), struct kv_app_table *table)
{
	struct ctl *ctl = change->command->ctl;
	CTL_TRY(apply_options(&ctl->options, &(struct kv_app){0})); /* A wrong option is reported even if the cluster is down. */
	CTL_TRY(app_table_open(ctl, table));
	return app_table_change(change->command, edit, change, table);
}

static int report_row(const struct app_command *command, const struct kv_app *app)
{
	char quota[CTL_BYTES_TEXT_SIZE], cache[CTL_BYTES_TEXT_SIZE];
	ctl_format_bytes(quota, app->quota);
	ctl_format_bytes(cache, app->cache);
	const struct fixed_string quota_text = app->quota != 0 ? string_format("a quota of %s", quota) : string_format("no quota");
	if (app->cache == 0)
		return app_report(command, "%s has %s access to %s, and %s", app->name, app_access_text(app), app_prefix_text(app),
				  quota_text.text);
	return app_report(command, "%s has %s access to %s, %s, and a cache of %s in database 1", app->name, app_access_text(app),
			  app_prefix_text(app), quota_text.text, cache);
}

/* Returns the first other application with the same prefix, and thus the same databases, or NULL. */
static const struct kv_app *find_sharer(const struct kv_app_table *table, const struct kv_app *app, bool needs_cache)
{
	for (const struct kv_app *other = table->rows; other < table->rows + table->n; other++)
		if (strcmp(other->name, app->name) != 0 && strcmp(other->prefix, app->prefix) == 0 && (!needs_cache || other->cache != 0))
			return other;
	return NULL;
}

static void explain_cache(const struct row_change *change, const struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *declarer = find_sharer(table, app, true), *sharer = find_sharer(table, app, false);
	if (declarer != NULL && app->cache != 0)
		ctl_note("%s has the same prefix and declares a cache too. They share database 1, and the smaller size applies",
			 declarer->name);
	else if (declarer != NULL)
		ctl_note("database 1 of %s is a cache, because %s has the same prefix and declares one", app->name, declarer->name);
	else if (sharer != NULL && app->cache != 0)
		ctl_note("applications with the same prefix share their databases, so database 1 is a cache for %s too", sharer->name);
	if (app->cache != 0 && app->prefix[0] == '\0')
		ctl_note("the main socket and redis_listen have the same databases as %s, so their database 1 is a cache too", app->name);
	if (change->declares_cache)
		ctl_note("the writes to a cache shorten the history of all keys; see raft-kv-export(7), \"Keep the versions of a prefix\"");
	if (change->former_cache_keys > 0 && app->quota != 0)
		ctl_note("database 1 keeps its %" PRIu64 " key%s, and now counts against the quota of %s", change->former_cache_keys,
			 change->former_cache_keys == 1 ? "" : "s", app->name);
}

static void warn_of_missing_separator(const struct kv_app *app)
{
	/* raftctl warns even if the prefix covers no foreign key yet, because an application's prefix cannot be changed later. */
	if (!app_prefix_is_delimited(app))
		ctl_note("warning: the prefix %s does not end with a separator such as '/', so %s also has access to keys such as "
			 "%s2/secret",
			 app->prefix, app->name, app->prefix);
}

static void explain_databases(const struct row_change *change, const struct kv_app_table *table, const struct kv_app *app)
{
	if (!app_has_databases(app))
		ctl_note("the prefix %s contains '@', so %s has only Redis database 0, and can have neither a cache nor a password",
			 app->prefix, app->name);
	explain_cache(change, table, app);
}

static void print_next_steps(const struct kv_app *app)
{
	if (app_has_databases(app))
		printf("For Redis clients over TCP, run: raftctl app password %s %s.password\n", app->name, app->name);
	printf("For clients of the Unix socket, run on each of their hosts: raftctl app grant %s USER\n", app->name);
}

int app_add(struct app_command *command)
{
	struct row_change change = {.command = command};
	struct kv_app_table table = {0};
	CTL_TRY(change_row(&change, add_row, &table));
	const struct kv_app *app = kv_app_table_find(&table, command->name);
	warn_of_missing_separator(app);
	explain_databases(&change, &table, app);
	(void)report_row(command, app);
	if (command->changed && !command->ctl->options.json)
		print_next_steps(app);
	return CTL_OK;
}

int app_set(struct app_command *command)
{
	struct row_change change = {.command = command};
	struct kv_app_table table = {0};
	CTL_TRY(change_row(&change, set_row, &table));
	const struct kv_app *app = kv_app_table_find(&table, command->name);
	if (command->ctl->options.cache != NULL)
		explain_cache(&change, &table, app);
	return report_row(command, app);
}

/* Removing --------------------------------------------------------------------------------------------- */

static int remove_row(void *arg, struct kv_app_table *table)
{
	const struct app_command *command = arg;
	kv_app_table_remove(table, command->name);
	return CTL_OK;
}

/* Any client may write a generation, but only an operator may change the table, so that permission is tested first. */
static int end_tokens(struct app_command *command, const struct kv_app_table *table)
{
	CTL_TRY(app_table_check_permission(command->ctl, table));
	command->ctl->wrote = true;
	return app_end_generation(command);
}

static void explain_remaining_databases(const struct kv_app_table *table, const struct kv_app *removed, const char *used_databases)
{
	const struct kv_app *sharer = find_sharer(table, removed, false);
	if (sharer != NULL)
		ctl_note("%s has the same prefix, and keeps using %s", sharer->name, used_databases);
	else if (removed->prefix[0] == '\0')
		ctl_note("the main socket and redis_listen keep using %s", used_databases);
	else
		ctl_note("the keys in %s stay too, outside the prefix %s. To delete them, run: %s", used_databases, removed->prefix,
			 app_command_to_empty_databases(removed).text);
	if (sharer != NULL && removed->cache != 0 && !app_has_cache(table, sharer))
		ctl_note("database 1 is no longer a cache, and counts against any quota of %s", sharer->name);
}

int app_remove(struct app_command *command)
{
	struct kv_app_table table = {0};
	struct fixed_string used_databases;
	CTL_TRY(app_table_open(command->ctl, &table));
	const struct kv_app *found = kv_app_table_find(&table, command->name);
	if (found == NULL)
		return app_report(command, "the cluster has no application %s", command->name);
	const struct kv_app app = *found;
	struct kv_app_table changed = table;
	kv_app_table_remove(&changed, app.name);
	CTL_TRY(app_check_former_cache(command->ctl, &changed, &app));
	CTL_TRY(app_describe_databases(command->ctl, &app, &used_databases));
	/* The tokens end first, because a repeated command would no longer find the application. */
	CTL_TRY(end_tokens(command, &table));
	CTL_TRY(app_table_change(command, remove_row, command, &table));
	if (used_databases.text[0] != '\0')
		explain_remaining_databases(&table, &app, used_databases.text);
	return app_report(command, command->changed ? "%s is removed; its keys stay" : "the cluster has no application %s", command->name);
}
