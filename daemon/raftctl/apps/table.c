/* Lists and changes the cluster's applications. A change replaces the whole table by compare-and-set, and starts again after a conflict. */
#include "daemon/raftctl/apps/apps.h"

#include "common/config/parse.h"
#include "common/json/json.h"
#include "daemon/raftctl/apps/grants.h"
#include "kv/protocol/applications.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define CONNECTIONS_MAX 1000000U

/* Reading ---------------------------------------------------------------------------------------------- */

static int find_cluster(struct ctl *ctl)
{
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ctl_discover(ctl, CTL_LIST_FIRST);
	ctl->deadline_us = ctl_deadline_us(ctl);
	return CTL_OK;
}

static int fetch_table(struct ctl *ctl, struct kv_app_table *ret_table)
{
	static const uint8_t version[sizeof ret_table->version]; /* This is the version of the empty table. */
	const struct ctl_query query = {.type = KV_REQUEST_APP_TABLE, .body = version, .size = sizeof version, .handles_rejection = true};
	int code = ctl_ask(ctl, &query);
	if (code != CTL_OK)
		return code;
	if (ctl->answer.answer != KV_ANSWER_OK) /* Every credential may ask, so only an older release rejects the query. */
		return ctl_fail(CTL_FAILED, "the cluster is below feature level 7; upgrade all members first. See 'raftctl status'");
	return kv_app_table_decode(ctl->answer.data, ctl->answer.size, ret_table) ? CTL_OK : ctl_unreadable_answer();
}

static int open_table(struct ctl *ctl, struct kv_app_table *ret_table)
{
	int code = find_cluster(ctl);
	return code == CTL_OK ? fetch_table(ctl, ret_table) : code;
}

static int report_missing(const char *name)
{
	return ctl_fail(CTL_NEGATIVE, "the cluster has no application %s. See 'raftctl app list'", name);
}

int app_check_exists(const struct app_command *command)
{
	struct kv_app_table table = {0};
	int code = open_table(command->ctl, &table);
	return code != CTL_OK || kv_app_table_find(&table, command->name) != NULL ? code : report_missing(command->name);
}

static const char *access_of(const struct kv_app *app)
{
	return app->read_only ? "read" : "write";
}

static const char *prefix_of(const struct kv_app *app)
{
	return app->prefix[0] != '\0' ? app->prefix : "*";
}

static void print_grants(const struct kv_app *app, const struct app_grants *grants)
{
	size_t n = 0;
	for (size_t k = 0; k < grants->n; k++)
		if (strcmp(grants->rows[k].application, app->name) == 0)
			printf("%s%s", n++ > 0 ? "," : "", grants->rows[k].who);
	puts(n > 0 ? "" : "-");
}

static void print_row(const struct kv_app *app, const struct kv_application *usage, const struct app_grants *grants)
{
	char memory[CTL_BYTES_TEXT_SIZE], quota[CTL_BYTES_TEXT_SIZE] = "-", connections[16] = "-";
	ctl_format_bytes(memory, usage->bytes);
	if (app->quota != 0)
		ctl_format_bytes(quota, app->quota);
	if (app->connections_max != 0)
		(void)snprintf(connections, sizeof connections, "%" PRIu32, app->connections_max);
	ctl_print_text(stdout, "%-20s %-6s %10" PRIu64 " %10s %10s %12" PRIu64 " %9s  %-21s ", app->name, access_of(app), usage->keys,
		       memory, quota, usage->connections, connections, prefix_of(app));
	print_grants(app, grants);
}

static void write_row(struct json *json, const struct kv_app *app, const struct kv_application *usage, const struct app_grants *grants)
{
	json_begin_object(json, NULL);
	json_string(json, "name", app->name);
	json_string(json, "prefix", app->prefix);
	json_string(json, "access", access_of(app));
	json_u64_or_null(json, "quota", app->quota != 0, app->quota);
	json_u64_or_null(json, "connections_max", app->connections_max != 0, app->connections_max);
	json_u64(json, "keys", usage->keys);
	json_u64(json, "bytes", usage->bytes);
	json_u64(json, "connections", usage->connections);
	json_begin_array(json, "grants");
	for (size_t k = 0; k < grants->n; k++)
		if (strcmp(grants->rows[k].application, app->name) == 0)
			json_string(json, NULL, grants->rows[k].who);
	json_end_array(json);
	json_end_object(json);
}

static const struct kv_application *usage_of(const struct kv_applications *usage, const struct kv_app *app)
{
	static const struct kv_application unused;
	for (unsigned k = 0; k < usage->n; k++)
		if (strcmp(usage->rows[k].name, app->name) == 0)
			return &usage->rows[k];
	return &unused;
}

int app_list(struct app_command *command)
{
	struct ctl *ctl = command->ctl;
	struct kv_app_table table = {0};
	struct kv_applications usage;
	int code = open_table(ctl, &table);
	if (code == CTL_OK)
		code = ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_APPLICATIONS});
	if (code != CTL_OK)
		return code;
	if (!kv_applications_decode(ctl->answer.data, ctl->answer.size, &usage))
		return ctl_unreadable_answer();
	const struct app_grants grants = app_grants_collect();
	if (ctl->options.json) {
		struct json json = ctl_json_begin();
		json_begin_array(&json, "applications");
		for (unsigned k = 0; k < table.n; k++)
			write_row(&json, &table.rows[k], usage_of(&usage, &table.rows[k]), &grants);
		json_end_array(&json);
		ctl_json_end(&json);
	} else {
		printf("%-20s %-6s %10s %10s %10s %12s %9s  %-21s %s\n", "application", "access", "keys", "memory", "quota", "connections",
		       "max/host", "prefix", "grants");
		for (unsigned k = 0; k < table.n; k++)
			print_row(&table.rows[k], usage_of(&usage, &table.rows[k]), &grants);
	}
	for (size_t k = 0; k < grants.n; k++)
		if (kv_app_table_find(&table, grants.rows[k].application) == NULL)
			ctl_note("%s has a grant for %s, which is no application of this cluster", grants.rows[k].who,
				 grants.rows[k].application);
	free(grants.rows);
	return CTL_OK;
}

/* Changing --------------------------------------------------------------------------------------------- */

static int parse_prefix(const char *text, struct kv_app *app)
{
	if (text[0] == '\0' || config_parse_prefix(text, app->prefix) != NULL || !kv_app_prefix_is_valid(app->prefix))
		return ctl_fail(CTL_USAGE,
				"--prefix must be 1 to %u bytes of UTF-8 without control characters or a final '*', such as billing/, or "
				"'*' for all keys",
				KV_APP_PREFIX_MAX);
	return CTL_OK;
}

/* Stores the options that were given in *app. */
static int apply_options(const struct ctl_options *options, struct kv_app *app)
{
	uint64_t connections = 0;
	if (options->quota != NULL) {
		app->quota = 0;
		if (strcmp(options->quota, "none") != 0 &&
		    !config_parse_size(options->quota, KV_APP_QUOTA_MIN, KV_APP_QUOTA_MAX, &app->quota))
			return ctl_fail(
				CTL_USAGE,
				"--quota must be 'none', or a whole number of KiB, MiB or GiB from 64KiB to 65536GiB, such as 64MiB");
	}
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

static int store_table(struct app_command *command, const struct kv_app_table *table)
{
	static uint8_t rows[KV_APP_TABLE_SIZE_MAX], body[KV_COMMAND_HEADER_SIZE + KV_APP_TABLE_SIZE_MAX];
	const struct kv_command set = {
		.operation = KV_SET_APPS, .expected = table->version, .value = rows, .value_size = kv_app_table_size(table)};
	struct ctl *ctl = command->ctl;
	kv_app_table_encode(table, rows);
	kv_command_encode(&set, body);
	int code = ctl_ask(ctl, &(struct ctl_query){
					.type = KV_REQUEST_SET_APPS, .body = body, .size = (uint32_t)kv_command_size(&set), .write = true});
	/* A request that was sent twice can conflict with itself. */
	if (code == CTL_OK && (ctl->answer.status == KV_OK || ctl->repeated))
		command->changed = ctl->wrote = true;
	return code;
}

static bool is_same(const struct kv_app *a, const struct kv_app *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	return a->quota == b->quota && a->connections_max == b->connections_max && a->read_only == b->read_only &&
	       strcmp(a->prefix, b->prefix) == 0;
}

/* Applies `edit` to the newest table until the result is stored, or equals that table. *table is then the cluster's table. */
static int change_table(struct app_command *command, int (*edit)(const struct app_command *, struct kv_app_table *),
			struct kv_app_table *table)
{
	struct ctl *ctl = command->ctl;
	int code = apply_options(&ctl->options, &(struct kv_app){0}); /* A wrong option is reported even if the cluster is down. */
	if (code == CTL_OK)
		code = open_table(ctl, table);
	while (code == CTL_OK) {
		const struct kv_app_table before = *table;
		code = edit(command, table);
		if (code != CTL_OK || is_same(kv_app_table_find(&before, command->name), kv_app_table_find(table, command->name)))
			break;
		code = store_table(command, table);
		if (code != CTL_OK || ctl->answer.status == KV_OK)
			break;
		code = fetch_table(ctl, table);
	}
	return code;
}

static int put_row(struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *old = kv_app_table_find(table, app->name);
	if (old != NULL && strcmp(old->prefix, app->prefix) != 0)
		return ctl_fail(CTL_FAILED,
				"%s has the prefix %s, which cannot change. Remove the application first; its keys stay where they are",
				old->name, prefix_of(old));
	return kv_app_table_put(table, app) ? CTL_OK
					    : ctl_fail(CTL_FAILED, "the cluster has %u applications, which is the limit", KV_APPS_MAX);
}

static int add_row(const struct app_command *command, struct kv_app_table *table)
{
	const struct kv_app *old = kv_app_table_find(table, command->name);
	struct kv_app app = {0};
	(void)snprintf(app.name, sizeof app.name, "%s", command->name);
	(void)snprintf(app.prefix, sizeof app.prefix, "%s/", command->name);
	int code = apply_options(&command->ctl->options, &app);
	if (code == CTL_OK && old != NULL && strcmp(old->prefix, app.prefix) == 0 && !is_same(old, &app))
		return ctl_fail(CTL_FAILED, "%s exists with other settings. Change them with 'raftctl app set %s'", app.name, app.name);
	return code == CTL_OK ? put_row(table, &app) : code;
}

static int set_row(const struct app_command *command, struct kv_app_table *table)
{
	const struct kv_app *old = kv_app_table_find(table, command->name);
	if (old == NULL)
		return report_missing(command->name);
	struct kv_app app = *old;
	int code = apply_options(&command->ctl->options, &app);
	return code == CTL_OK ? put_row(table, &app) : code;
}

static int remove_row(const struct app_command *command, struct kv_app_table *table)
{
	kv_app_table_remove(table, command->name);
	return CTL_OK;
}

static int report_row(const struct app_command *command, const struct kv_app *app)
{
	char quota[CTL_BYTES_TEXT_SIZE] = "";
	if (app->quota != 0)
		ctl_format_bytes(quota, app->quota);
	return app_report(command, "%s has %s access to %s, and %s%s", app->name, access_of(app), prefix_of(app),
			  app->quota != 0 ? "a quota of " : "no quota", quota);
}

static void warn_of_overlaps(const struct kv_app_table *table, const struct kv_app *app)
{
	/* raftctl warns even if the prefix covers no foreign key yet, because an application's prefix cannot be changed later. */
	if (app->prefix[0] != '\0' && !ispunct((unsigned char)app->prefix[strlen(app->prefix) - 1]))
		ctl_note("warning: the prefix %s does not end with a separator such as '/', so %s also has access to keys such as "
			 "%s2/secret",
			 app->prefix, app->name, app->prefix);
	for (const struct kv_app *other = table->rows; other < table->rows + table->n; other++)
		if (other != app && strncmp(app->prefix, other->prefix, strnlen(app->prefix, strlen(other->prefix))) == 0)
			ctl_note("%s shares keys with %s, which has the prefix %s", app->name, other->name, prefix_of(other));
}

int app_add(struct app_command *command)
{
	struct kv_app_table table = {0};
	int code = change_table(command, add_row, &table);
	if (code != CTL_OK)
		return code;
	const struct kv_app *app = kv_app_table_find(&table, command->name);
	warn_of_overlaps(&table, app);
	(void)report_row(command, app);
	if (command->changed && !command->ctl->options.json)
		printf("On each of its hosts, run: raftctl app grant %s USER\n", app->name);
	return CTL_OK;
}

int app_set(struct app_command *command)
{
	struct kv_app_table table = {0};
	int code = change_table(command, set_row, &table);
	return code == CTL_OK ? report_row(command, kv_app_table_find(&table, command->name)) : code;
}

/* Any client may write a generation, but only an operator may change the table. Storing the unchanged table tests that permission first. */
static int end_tokens(struct app_command *command, const struct kv_app_table *table)
{
	int code = store_table(command, table);
	command->changed = false;
	return code == CTL_OK ? app_end_generation(command) : code;
}

int app_remove(struct app_command *command)
{
	struct kv_app_table table = {0};
	int code = open_table(command->ctl, &table);
	/* The tokens end first, because a repeated command would no longer find the application. */
	if (code == CTL_OK && kv_app_table_find(&table, command->name) != NULL)
		code = end_tokens(command, &table);
	if (code == CTL_OK)
		code = change_table(command, remove_row, &table);
	if (code != CTL_OK)
		return code;
	return app_report(command, command->changed ? "%s is removed; its keys stay" : "the cluster has no application %s", command->name);
}
