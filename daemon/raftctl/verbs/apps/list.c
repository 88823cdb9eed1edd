/* `raftctl app list` shows the cluster's applications with their usage, and their grants on this host. */
#include "common/json/json.h"
#include "daemon/raftctl/base/print.h"
#include "daemon/raftctl/cluster/ask.h"
#include "daemon/raftctl/verbs/apps/grants.h"
#include "daemon/raftctl/verbs/apps/table.h"
#include "daemon/raftctl/verbs/apps/usage.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

struct app_listing {
	struct kv_app_table table;
	struct kv_applications usage;
	struct kv_caches caches;
	struct kv_member_status leader; /* This is filled in only if there are caches. */
	struct app_grants grants;
};

static const struct kv_application *usage_of(const struct app_listing *listing, const struct kv_app *app)
{
	static const struct kv_application unused;
	for (unsigned k = 0; k < listing->usage.n; k++)
		if (strcmp(listing->usage.rows[k].name, app->name) == 0)
			return &listing->usage.rows[k];
	return &unused;
}

/* Returns NULL if the application has no cache. */
static const struct kv_cache *cache_of(const struct app_listing *listing, const struct kv_app *app)
{
	return kv_caches_find(&listing->caches, (const uint8_t *)app->prefix, strlen(app->prefix));
}

/* Text ------------------------------------------------------------------------------------------------- */

static void print_grants(const struct kv_app *app, const struct app_grants *grants)
{
	size_t n = 0;
	for (size_t k = 0; k < grants->n; k++)
		if (strcmp(grants->rows[k].application, app->name) == 0)
			printf("%s%s", n++ > 0 ? "," : "", grants->rows[k].who);
	puts(n > 0 ? "" : "-");
}

static void print_row(const struct app_listing *listing, unsigned row, bool shows_passwords)
{
	const struct kv_app *app = &listing->table.rows[row];
	const struct kv_application *usage = usage_of(listing, app);
	char used[CTL_BYTES_TEXT_SIZE], quota[CTL_BYTES_TEXT_SIZE] = "-", connections[16] = "-";
	ctl_format_bytes(used, usage->bytes);
	if (app->quota != 0)
		ctl_format_bytes(quota, app->quota);
	if (app->connections_max != 0)
		(void)snprintf(connections, sizeof connections, "%" PRIu32, app->connections_max);
	printf("%-20s %-6s %10" PRIu64 " %10s %10s", app->name, app_access_text(app), usage->keys, used, quota);
	if (shows_passwords)
		printf(" %9u", app->n_passwords);
	ctl_print_text(stdout, " %12" PRIu64 " %9s  %-21s ", usage->connections, connections, app_prefix_text(app));
	print_grants(app, &listing->grants);
}

/* The column "passwords" appears only if an application has a password, because most clusters have none. */
static void print_table(const struct app_listing *listing)
{
	const struct kv_app_table *table = &listing->table;
	bool shows_passwords = false;
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++)
		shows_passwords |= app->n_passwords > 0;
	printf("%-20s %-6s %10s %10s %10s", "application", "access", "keys", "used", "quota");
	if (shows_passwords)
		printf(" %9s", "passwords");
	printf(" %12s %9s  %-21s %s\n", "connections", "max/host", "prefix", "grants");
	for (unsigned row = 0; row < table->n; row++)
		print_row(listing, row, shows_passwords);
}

static void print_cache(const struct kv_app *app, const struct kv_cache *cache)
{
	char used[CTL_BYTES_TEXT_SIZE], size[CTL_BYTES_TEXT_SIZE];
	ctl_format_bytes(used, cache->bytes);
	ctl_format_bytes(size, cache->size);
	printf("%-27s %10" PRIu64 " %10s %10s %12" PRIu64 " %12" PRIu64 " %12" PRIu64 "\n", app->name, cache->keys, used, size,
	       cache->counters.hits, cache->counters.misses, cache->counters.evictions);
}

static void print_caches(const struct app_listing *listing)
{
	const struct kv_app_table *table = &listing->table;
	if (listing->caches.n > 0)
		printf("\n%-27s %10s %10s %10s %12s %12s %12s\n", "cache of", "keys", "used", "size", "hits", "misses", "evictions");
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++)
		if (cache_of(listing, app) != NULL)
			print_cache(app, cache_of(listing, app));
}

/* JSON ------------------------------------------------------------------------------------------------- */

static void write_cache(struct json *json, const struct kv_cache *found)
{
	const struct kv_cache cache = found != NULL ? *found : (struct kv_cache){.size = 0};
	json_u64_or_null(json, "cache_keys", found != NULL, cache.keys);
	json_u64_or_null(json, "cache_bytes", found != NULL, cache.bytes);
	json_u64_or_null(json, "cache_hits", found != NULL, cache.counters.hits);
	json_u64_or_null(json, "cache_misses", found != NULL, cache.counters.misses);
	json_u64_or_null(json, "cache_evictions", found != NULL, cache.counters.evictions);
}

static void write_row(struct json *json, const struct app_listing *listing, unsigned row)
{
	const struct kv_app *app = &listing->table.rows[row];
	const struct kv_application *usage = usage_of(listing, app);
	const struct app_grants *grants = &listing->grants;
	json_begin_object(json, NULL);
	json_string(json, "name", app->name);
	json_string(json, "prefix", app->prefix);
	json_string(json, "access", app_access_text(app));
	json_u64_or_null(json, "quota", app->quota != 0, app->quota);
	json_u64_or_null(json, "connections_max", app->connections_max != 0, app->connections_max);
	json_u64(json, "keys", usage->keys);
	json_u64(json, "bytes", usage->bytes);
	json_u64(json, "connections", usage->connections);
	json_u64_or_null(json, "cache", app->cache != 0, app->cache);
	write_cache(json, cache_of(listing, app));
	json_u64(json, "passwords", app->n_passwords);
	json_begin_array(json, "grants");
	for (size_t k = 0; k < grants->n; k++)
		if (strcmp(grants->rows[k].application, app->name) == 0)
			json_string(json, NULL, grants->rows[k].who);
	json_end_array(json);
	json_end_object(json);
}

static void write_table(const struct app_listing *listing)
{
	struct json json = ctl_json_begin();
	json_begin_array(&json, "applications");
	for (unsigned row = 0; row < listing->table.n; row++)
		write_row(&json, listing, row);
	json_end_array(&json);
	ctl_json_end(&json);
}

/* The command ------------------------------------------------------------------------------------------ */

static int ask_cluster(struct ctl *ctl, struct app_listing *listing)
{
	const struct kv_app_table *table = &listing->table;
	CTL_TRY(app_table_open(ctl, &listing->table));
	CTL_TRY(app_ask_usage(ctl, &listing->usage));
	bool has_caches = false;
	for (unsigned row = 0; row < table->n; row++)
		has_caches |= table->rows[row].cache != 0;
	if (!has_caches)
		return CTL_OK;
	CTL_TRY(app_ask_caches(ctl, &listing->caches));
	return ctl_ask_status(ctl, &listing->leader);
}

static void warn_of_early_evictions(const struct app_listing *listing)
{
	const uint64_t member = listing->leader.limiting_disk;
	const struct fixed_string advice = member != 0 ? string_format("free some disk space on the host of member %" PRIu64, member)
						       : string_format("raise store_max in the members' raft.conf");
	for (const struct kv_app *app = listing->table.rows; app < listing->table.rows + listing->table.n; app++) {
		const struct kv_cache *cache = cache_of(listing, app);
		if (cache != NULL && cache->counters.early_evictions > 0)
			ctl_note("the cache of %s has evicted %" PRIu64
				 " keys because memory or disk space was short. If it stays below its size, %s",
				 app->name, cache->counters.early_evictions, advice.text);
	}
}

int app_list(struct app_command *command)
{
	struct app_listing listing = {0};
	CTL_TRY(ask_cluster(command->ctl, &listing));
	listing.grants = app_grants_collect();
	const struct app_grants *grants = &listing.grants;
	if (command->ctl->options.json) {
		write_table(&listing);
	} else {
		print_table(&listing);
		print_caches(&listing);
	}
	warn_of_early_evictions(&listing);
	for (size_t k = 0; k < grants->n; k++)
		if (kv_app_table_find(&listing.table, grants->rows[k].application) == NULL)
			ctl_note("%s has a grant for %s, which is no application of this cluster", grants->rows[k].who,
				 grants->rows[k].application);
	free(grants->rows);
	return CTL_OK;
}
