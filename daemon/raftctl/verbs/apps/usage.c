/* Asks the leader for the usage of applications and caches, and checks that a former cache fits into the quotas. */
#include "daemon/raftctl/verbs/apps/usage.h"

#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/apps/databases.h"

#include <string.h>

int app_ask_usage(struct ctl *ctl, struct kv_applications *ret_usage)
{
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_APPLICATIONS}));
	return kv_applications_decode(ctl->answer.data, ctl->answer.size, ret_usage) ? CTL_OK : ctl_unreadable_answer();
}

int app_ask_caches(struct ctl *ctl, struct kv_caches *ret_caches)
{
	CTL_TRY(ctl_ask(ctl, &(struct ctl_query){.type = KV_REQUEST_CACHES}));
	return kv_caches_decode(ctl->answer.data, ctl->answer.size, ret_caches) ? CTL_OK : ctl_unreadable_answer();
}

/* Returns the quota of `row` after the change of `app`, or 0 if it has none or does not cover the databases of `app`. */
static uint64_t covering_quota(const struct kv_application *row, const struct kv_app_table *changed, const struct kv_app *app)
{
	if (strncmp(row->prefix, app->prefix, strlen(row->prefix)) != 0)
		return 0;
	if (strcmp(row->name, app->name) != 0 || strcmp(row->prefix, app->prefix) != 0)
		return row->max;
	const struct kv_app *kept = kv_app_table_find(changed, app->name);
	return kept != NULL ? kept->quota : 0;
}

static int reject(const struct kv_app *app, const struct kv_cache *cache, const struct kv_application *row, uint64_t quota)
{
	char bytes_text[CTL_BYTES_TEXT_SIZE], quota_text[CTL_BYTES_TEXT_SIZE], folder[KV_DATABASE_FOLDER_SIZE];
	ctl_format_bytes(bytes_text, row->bytes + cache->bytes);
	ctl_format_bytes(quota_text, quota);
	(void)kv_database_folder((const uint8_t *)app->prefix, strlen(app->prefix), KV_CACHE_DATABASE, folder);
	return ctl_fail(
		CTL_FAILED,
		"with the keys that the cache leaves behind, %s would use %s of its quota of %s, so its writes would fail. Nothing was "
		"changed. Raise that quota, or empty the cache first: raftctl delete -p %s",
		row->name, bytes_text, quota_text, shell_quote(folder).text);
}

int app_check_former_cache(struct ctl *ctl, const struct kv_app_table *changed, const struct kv_app *app)
{
	struct kv_applications usage = {0};
	struct kv_caches caches = {0};
	if (app->cache == 0 || app_has_cache(changed, app))
		return CTL_OK;
	CTL_TRY(app_ask_caches(ctl, &caches));
	const struct kv_cache *cache = kv_caches_find(&caches, (const uint8_t *)app->prefix, strlen(app->prefix));
	if (cache == NULL || cache->keys == 0)
		return CTL_OK;
	CTL_TRY(app_ask_usage(ctl, &usage));
	for (const struct kv_application *row = usage.rows; row < usage.rows + usage.n; row++) {
		const uint64_t quota = covering_quota(row, changed, app);
		if (quota != 0 && row->bytes + cache->bytes > quota)
			return reject(app, cache, row, quota);
	}
	return CTL_OK;
}
