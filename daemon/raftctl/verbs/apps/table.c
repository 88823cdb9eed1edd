/* Fetches the cluster's table of applications, and changes it by compare-and-set. */
#include "daemon/raftctl/verbs/apps/table.h"

#include "common/base/bytes.h"
#include "daemon/raftctl/cluster/ask.h"
#include "kv/format/app_password.h"
#include "kv/format/extended_app_table.h"

#include <string.h>

/* Reading ---------------------------------------------------------------------------------------------- */

static int fetch_table(struct ctl *ctl, struct kv_app_table *ret_table)
{
	uint8_t body[KV_APP_TABLE_EXTENDED_BODY_SIZE] = {0}; /* The body begins with the version of the empty table, which is 0. */
	put_le64(body + sizeof ret_table->extended_version, KV_APP_TABLE_EXTENDED);
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_APP_TABLE, .body = body, .size = sizeof body}));
	*ret_table = (struct kv_app_table){0};
	const bool is_empty = ctl->answer.size == 0;
	return is_empty || kv_extended_apps_decode(ctl->answer.data, ctl->answer.size, ret_table) ? CTL_OK : ctl_unreadable_answer();
}

int app_table_open(struct ctl *ctl, struct kv_app_table *ret_table)
{
	if (ctl_read_config(ctl) != CTL_OK)
		return CTL_USAGE;
	ctl_discover(ctl, CTL_LIST_FIRST);
	ctl->deadline_us = ctl_deadline_us(ctl);
	return fetch_table(ctl, ret_table);
}

int app_report_missing(const char *name)
{
	return ctl_fail(CTL_NEGATIVE, "the cluster has no application %s. See 'raftctl app list'", name);
}

int app_check_exists(const struct app_command *command)
{
	struct kv_app_table table = {0};
	CTL_TRY(app_table_open(command->ctl, &table));
	return kv_app_table_find(&table, command->name) != NULL ? CTL_OK : app_report_missing(command->name);
}

const char *app_access_text(const struct kv_app *app)
{
	return app->read_only ? "read" : "write";
}

const char *app_prefix_text(const struct kv_app *app)
{
	return app->prefix[0] != '\0' ? app->prefix : "*";
}

/* Changing --------------------------------------------------------------------------------------------- */

/* After a conflict, the result is CTL_OK, and ctl->answer.status is not KV_OK. */
static int store_table(struct ctl *ctl, const struct kv_app_table *table)
{
	static uint8_t rows[KV_EXTENDED_APPS_SIZE_MAX], body[KV_COMMAND_HEADER_SIZE + KV_EXTENDED_APPS_SIZE_MAX];
	const struct kv_command set = {.operation = KV_SET_EXTENDED_APPS,
				       .expected = table->extended_version,
				       .value = rows,
				       .value_size = kv_extended_apps_size(table)};
	kv_extended_apps_encode(table, rows);
	kv_command_encode(&set, body);
	return ctl_ask(ctl, &(struct ctl_query){
				    .type = KV_REQUEST_SET_APPS, .body = body, .size = (uint32_t)kv_command_size(&set), .write = true});
}

int app_table_check_permission(struct ctl *ctl, const struct kv_app_table *table)
{
	return store_table(ctl, table);
}

bool app_rows_are_equal(const struct kv_app *a, const struct kv_app *b)
{
	const bool has_same_limits = a->quota == b->quota && a->cache == b->cache && a->connections_max == b->connections_max;
	const bool has_same_access = a->read_only == b->read_only && strcmp(a->prefix, b->prefix) == 0;
	const bool has_same_passwords =
		a->n_passwords == b->n_passwords && memcmp(a->passwords, b->passwords, a->n_passwords * sizeof a->passwords[0]) == 0;
	return strcmp(a->name, b->name) == 0 && has_same_limits && has_same_access && has_same_passwords;
}

static bool tables_are_equal(const struct kv_app_table *a, const struct kv_app_table *b)
{
	bool are_equal = a->n == b->n && a->has_databases == b->has_databases;
	for (unsigned k = 0; are_equal && k < a->n; k++)
		are_equal = app_rows_are_equal(&a->rows[k], &b->rows[k]);
	return are_equal;
}

/* This must precede the change, because a repeated command would no longer find the passwords in the table. */
static int record_ended_passwords(const struct app_command *command, const struct kv_app_table *before, const struct kv_app_table *after)
{
	const struct kv_app *app = command->name != NULL ? kv_app_table_find(before, command->name) : NULL;
	for (unsigned k = 0; app != NULL && k < app->n_passwords; k++) {
		if (kv_app_table_find_password(after, &app->passwords[k]) != NULL)
			continue;
		CTL_TRY(app_table_check_permission(command->ctl, before));
		CTL_TRY(app_record_password_end(command, &app->passwords[k]));
	}
	return CTL_OK;
}

int app_table_change(struct app_command *command, int (*edit)(void *arg, struct kv_app_table *table), void *arg, struct kv_app_table *table)
{
	struct ctl *ctl = command->ctl;
	for (;;) {
		const struct kv_app_table before = *table;
		CTL_TRY(edit(arg, table));
		if (tables_are_equal(&before, table))
			return CTL_OK;
		CTL_TRY(record_ended_passwords(command, &before, table));
		CTL_TRY(store_table(ctl, table));
		/* A request that was sent twice can conflict with itself. */
		if (ctl->answer.status == KV_OK || ctl->repeated)
			command->changed = ctl->wrote = true;
		if (ctl->answer.status == KV_OK)
			return CTL_OK;
		CTL_TRY(fetch_table(ctl, table));
	}
}

int app_table_put(struct kv_app_table *table, const struct kv_app *app)
{
	const struct kv_app *old = kv_app_table_find(table, app->name);
	if (old != NULL && strcmp(old->prefix, app->prefix) != 0)
		return ctl_fail(CTL_FAILED,
				"%s has the prefix %s, which cannot change. Remove the application first; its keys stay where they are",
				old->name, app_prefix_text(old));
	return kv_app_table_put(table, app) ? CTL_OK
					    : ctl_fail(CTL_FAILED, "the cluster has %u applications, which is the limit", KV_APPS_MAX);
}
