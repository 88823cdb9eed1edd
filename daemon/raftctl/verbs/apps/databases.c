/* Counts and describes the keys in an application's Redis databases. */
#include "daemon/raftctl/verbs/apps/databases.h"

#include "daemon/raftctl/cluster/line_client.h"
#include "kv/format/extended_app_table.h"

#include <inttypes.h>
#include <string.h>

bool app_has_databases(const struct kv_app *app)
{
	return kv_prefix_has_databases((const uint8_t *)app->prefix, strlen(app->prefix));
}

bool app_has_cache(const struct kv_app_table *table, const struct kv_app *app)
{
	return kv_app_table_has_cache(table, (const uint8_t *)app->prefix, strlen(app->prefix));
}

int app_check_has_databases(const struct kv_app *app, const char *feature)
{
	if (app_has_databases(app))
		return CTL_OK;
	return ctl_fail(CTL_FAILED,
			"%s cannot have %s: that needs Redis databases, and its prefix %s has none because it contains '@'. Use an "
			"application with another prefix",
			app->name, feature, app->prefix);
}

static int count_folder(struct ctl *ctl, const char *folder, uint64_t *ret_keys)
{
	CLEANUP(line_client_fini) struct line_client client;
	line_client_init(&client, ctl, false);
	return line_client_count(&client, folder, ret_keys);
}

int app_count_keys(struct ctl *ctl, const struct kv_app *app, uint64_t *ret_keys)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	uint64_t in_databases = 0;
	CTL_TRY(count_folder(ctl, app->prefix, ret_keys));
	if (!app_has_databases(app))
		return CTL_OK;
	(void)kv_all_databases_folder((const uint8_t *)app->prefix, strlen(app->prefix), folder);
	CTL_TRY(count_folder(ctl, folder, &in_databases));
	*ret_keys += in_databases;
	return CTL_OK;
}

int app_count_database(struct ctl *ctl, const struct kv_app *app, unsigned database, uint64_t *ret_keys)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	(void)kv_database_folder((const uint8_t *)app->prefix, strlen(app->prefix), database, folder);
	return count_folder(ctl, folder, ret_keys);
}

int app_describe_databases(struct ctl *ctl, const struct kv_app *app, struct fixed_string *ret)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	uint64_t total = 0;
	*ret = (struct fixed_string){""};
	if (!app_has_databases(app))
		return CTL_OK;
	(void)kv_all_databases_folder((const uint8_t *)app->prefix, strlen(app->prefix), folder);
	CTL_TRY(count_folder(ctl, folder, &total));
	for (unsigned database = 1; total > 0 && database < KV_DATABASES; database++) {
		uint64_t keys = 0;
		CTL_TRY(app_count_database(ctl, app, database, &keys));
		if (keys > 0)
			*ret = string_format("%s%sdatabase %u (%" PRIu64 " key%s)", ret->text, ret->text[0] != '\0' ? ", " : "", database,
					     keys, keys == 1 ? "" : "s");
	}
	return CTL_OK;
}

struct fixed_string app_command_to_empty_databases(const struct kv_app *app)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	(void)kv_all_databases_folder((const uint8_t *)app->prefix, strlen(app->prefix), folder);
	return string_format("raftctl delete -p %s", shell_quote(folder).text);
}
