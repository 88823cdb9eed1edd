#include "daemon/raftd/limits/applications.h"

#include <stdlib.h>
#include <string.h>

/* A bridge's usage report stays valid for 2.5 reporting intervals, so that one lost report does no harm. */
#define REPORT_COUNTS_US (UINT64_C(2500) * KV_USAGE_EVERY_MS)
/* Writes that increment a stored number may exceed a storage quota by 1/20. Without this margin, increments near the quota would be
 * accepted only one at a time, and would delay all writes from the same host. */
#define COUNTERS_PARTS 20U
/* Comparing a key with this many caches costs as much as visiting its operation for one more quota. */
#define EXCLUSIONS_PER_VISIT 4U
#define CACHE_VISITS 2U /* An operation is visited to find its cache, and to reserve memory for it. */

_Static_assert(CONFIG_SOCKETS_MAX <= KV_APPLICATIONS_MAX && CONFIG_NAME_MAX < KV_APPLICATION_NAME_SIZE &&
		       CONFIG_PREFIX_MAX < KV_APPLICATION_PREFIX_SIZE,
	       "the sockets of raft.conf fit the rows");
_Static_assert(KV_APP_NAME_MAX <= CONFIG_NAME_MAX && KV_APP_PREFIX_MAX <= CONFIG_PREFIX_MAX, "the rows of the table fit the quotas");
_Static_assert(CONFIG_PREFIX_MAX <= KV_DATABASE_OWNER_MAX && KV_APPLICATION_PREFIX_SIZE - 1 <= KV_DATABASE_OWNER_MAX,
	       "every prefix fits a scope");

/* Quotas ----------------------------------------------------------------------------------------------- */

/* The quotas while they are loaded, and the caches that they exclude. */
struct quota_list {
	struct quota *quotas;
	unsigned n;
	const struct caches *caches;
};

static struct quota_list list_of(const struct applications *applications)
{
	return (struct quota_list){.quotas = applications->quotas, .n = applications->n_quotas, .caches = &applications->caches};
}

static struct quota *find_quota(struct quota_list list, const char *name, const char *prefix)
{
	for (unsigned k = 0; k < list.n; k++)
		if (strcmp(list.quotas[k].name, name) == 0 && strcmp(list.quotas[k].prefix, prefix) == 0)
			return &list.quotas[k];
	return NULL;
}

static void make_scope(const struct caches *caches, const char *prefix, struct kv_scope *ret_scope)
{
	kv_scope_of_quota(prefix, ret_scope);
	for (unsigned k = 0; k < caches->n; k++)
		kv_scope_exclude(ret_scope, &caches->rows[k].scope);
}

void applications_scope(const struct applications *applications, const char *prefix, struct kv_scope *ret_scope)
{
	make_scope(&applications->caches, prefix, ret_scope);
}

/* Appends a quota unless `max` is 0, or lowers the one with the same name and prefix. */
static void add_quota(struct quota_list *list, const char *name, const char *prefix, uint64_t max)
{
	struct quota *quota = find_quota(*list, name, prefix);
	if (max == 0 || (quota != NULL && quota->limit.max <= max))
		return;
	if (quota == NULL)
		quota = &list->quotas[list->n++];
	make_scope(list->caches, prefix, &quota->scope);
	memcpy(quota->name, name, strlen(name) + 1);
	memcpy(quota->prefix, prefix, strlen(prefix) + 1);
	quota->limit = (struct admission_limit){.scope = &quota->scope, .max = max, .counters_margin = max / COUNTERS_PARTS};
}

/* A quota keeps its reservations only if it counts the same keys as before, which a declared or undeclared cache changes. Otherwise its
 * writes must wait until the writes in flight are applied, because it is unknown how much those add. */
static void take_over(struct quota *quota, struct quota_list before)
{
	const struct quota *old = find_quota(before, quota->name, quota->prefix);
	quota->admission = (struct admission){.inherited = UINT64_MAX};
	if (old == NULL)
		return;
	quota->rejected = old->rejected;
	quota->waited_us = old->waited_us;
	if (kv_scope_equals(&quota->scope, &old->scope))
		quota->admission = old->admission;
}

static void add_quotas(struct quota_list *list, const struct config *config, const struct kv_app_table *table, struct quota_list before)
{
	for (unsigned k = 0; k < table->n; k++)
		add_quota(list, table->rows[k].name, table->rows[k].prefix, table->rows[k].quota);
	for (unsigned k = 0; k < config->n_sockets; k++)
		add_quota(list, config->sockets[k].name, config->sockets[k].prefix, config->sockets[k].max);
	for (unsigned k = 0; k < list->n; k++)
		take_over(&list->quotas[k], before);
}

static bool load_quotas(struct applications *applications, const struct config *config, const struct kv_app_table *table)
{
	struct caches caches = {.rows = NULL};
	struct quota_list list = {.quotas = calloc(table->n + config->n_sockets + 1, sizeof *list.quotas), .caches = &caches};
	bool has_memory = list.quotas != NULL && caches_load(&applications->caches, table, &caches);
	if (has_memory) {
		add_quotas(&list, config, table, list_of(applications));
		has_memory = caches_replace(&applications->caches, &caches);
	}
	if (!has_memory) {
		free(list.quotas);
		free(caches.rows);
		return false;
	}
	unsigned comparisons = caches.n;
	for (unsigned k = 0; k < list.n; k++)
		comparisons += list.quotas[k].scope.n_excluded;
	free(applications->quotas);
	applications->config = config;
	applications->quotas = list.quotas;
	applications->n_quotas = list.n;
	applications->visits_per_operation = list.n + (caches.n > 0 ? CACHE_VISITS : 0) + (comparisons / EXCLUSIONS_PER_VISIT);
	return true;
}

bool applications_configure(struct applications *applications, const struct config *config)
{
	return load_quotas(applications, config, &applications->table);
}

void applications_follow(struct applications *applications, const struct kv_app_table *table)
{
	if (table->extended_version != applications->table.extended_version && load_quotas(applications, applications->config, table))
		applications->table = *table;
}

uint64_t applications_rejected(const struct applications *applications, const char *name)
{
	uint64_t rejected = 0;
	for (unsigned k = 0; k < applications->n_quotas; k++)
		if (strcmp(applications->quotas[k].name, name) == 0)
			rejected += applications->quotas[k].rejected;
	return rejected;
}

void applications_fini(struct applications *applications)
{
	free(applications->quotas);
	caches_fini(&applications->caches);
	for (unsigned k = 0; k < APPLICATIONS_BRIDGES_MAX; k++)
		free(applications->reports[k].rows);
}

void applications_update(struct applications *applications, uint64_t term, uint64_t last_index, uint64_t applied)
{
	for (unsigned k = 0; k < applications->n_quotas; k++)
		admission_update(&applications->quotas[k].admission, term, last_index, applied);
}

static void update_usage(struct applications *applications, struct quota *quota, const struct kv_store *store)
{
	struct kv_stats stats;
	kv_store_stats(store, &stats);
	if (quota->counted_at == stats.applied + 1)
		return;
	quota->counted_at = stats.applied + 1;
	quota->limit.used = kv_scope_usage(store, &quota->scope).bytes;
	applications->effort += (uint64_t)KV_RANGE_COUNT_EFFORT * (quota->scope.n_included + quota->scope.n_excluded);
}

static enum admission_verdict check_quota(struct applications *applications, struct quota *quota, const struct kv_store *store,
					  const struct kv_command *command, bool waits, uint64_t now_us)
{
	const struct admission_limit *limit = &quota->limit;
	struct kv_growth growth = kv_command_growth(NULL, command, limit->scope);
	if (growth.bytes == 0 && !growth.moves)
		return ADMISSION_ACCEPT;
	update_usage(applications, quota, store);
	if (!waits)
		return admission_check(&quota->admission, limit, store, command, now_us);
	return admission_is_too_large(limit, store, command) ? ADMISSION_FULL : ADMISSION_WAIT;
}

enum admission_verdict applications_check(struct applications *applications, struct admission *whole, const struct kv_store *store,
					  const struct kv_command *command, bool waits, uint64_t now_us, const struct quota **ret_quota)
{
	for (unsigned k = 0; k < applications->n_quotas; k++) {
		struct quota *quota = &applications->quotas[k];
		quota->limit.whole = whole;
		enum admission_verdict verdict = check_quota(applications, quota, store, command, waits, now_us);
		if (verdict == ADMISSION_FULL) {
			quota->rejected++;
			*ret_quota = quota;
			return verdict;
		}
		if (verdict == ADMISSION_WAIT && !waits && quota->admission.inherited == 0)
			quota->waited_us = now_us;
		if (verdict == ADMISSION_WAIT && quota->waited_us == now_us)
			*ret_quota = quota;
		waits |= verdict == ADMISSION_WAIT;
	}
	return waits ? ADMISSION_WAIT : ADMISSION_ACCEPT;
}

/* Usage ------------------------------------------------------------------------------------------------ */

bool applications_receive_report(struct applications *applications, uint64_t bridge, const uint8_t *body, size_t size, uint64_t now_us)
{
	struct kv_applications rows;
	struct usage_report *report = &applications->reports[0];
	if (!kv_applications_decode(body, size, &rows) || rows.n == 0)
		return false;
	for (unsigned k = 1; k < APPLICATIONS_BRIDGES_MAX && report->bridge != bridge; k++) {
		struct usage_report *other = &applications->reports[k];
		if (other->bridge == bridge || other->until_us < report->until_us)
			report = other;
	}
	uint8_t *copy = realloc(report->rows, size);
	if (copy == NULL)
		return false;
	memcpy(copy, body, size);
	*report = (struct usage_report){.bridge = bridge, .until_us = now_us + REPORT_COUNTS_US, .rows = copy, .size = size};
	return true;
}

static void add_report(struct kv_applications *list, const struct usage_report *report)
{
	struct kv_applications reported;
	(void)kv_applications_decode(report->rows, report->size, &reported); /* applications_receive_report has validated the report */
	for (unsigned k = 0; k < reported.n; k++) {
		const struct kv_application *from = &reported.rows[k];
		struct kv_application *row = kv_applications_add(list, from->name, from->prefix);
		if (row == NULL)
			continue;
		row->connections += from->connections;
		row->requests_per_s += from->requests_per_s;
	}
}

void applications_list(const struct applications *applications, const struct kv_store *store, uint64_t now_us,
		       struct kv_applications *ret_list)
{
	const struct config *config = applications->config;
	ret_list->n = 0;
	for (unsigned k = 0; k < applications->table.n; k++)
		(void)kv_applications_add(ret_list, applications->table.rows[k].name, applications->table.rows[k].prefix);
	for (unsigned k = 0; k < config->n_sockets; k++)
		(void)kv_applications_add(ret_list, config->sockets[k].name, config->sockets[k].prefix);
	for (unsigned k = 0; k < APPLICATIONS_BRIDGES_MAX; k++)
		if (now_us < applications->reports[k].until_us)
			add_report(ret_list, &applications->reports[k]);
	for (unsigned k = 0; k < ret_list->n; k++) {
		struct kv_application *row = &ret_list->rows[k];
		struct kv_scope scope;
		applications_scope(applications, row->prefix, &scope);
		struct kv_usage usage = kv_scope_usage(store, &scope);
		const struct quota *quota = find_quota(list_of(applications), row->name, row->prefix);
		row->max = quota != NULL ? quota->limit.max : 0;
		row->bytes = usage.bytes;
		row->keys = usage.keys;
	}
}
