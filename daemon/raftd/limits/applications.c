#include "daemon/raftd/limits/applications.h"

#include "kv/store/range_read.h"

#include <stdlib.h>
#include <string.h>

/* A bridge's usage report stays valid for 2.5 reporting intervals, so that one lost report does no harm. */
#define REPORT_COUNTS_US (UINT64_C(2500) * KV_USAGE_EVERY_MS)
/* Writes that increment a stored number may exceed a storage quota by 1/20. Without this margin, increments near the quota would be
 * accepted only one at a time, and would delay all writes from the same host. */
#define COUNTERS_PARTS 20U

_Static_assert(CONFIG_SOCKETS_MAX <= KV_APPLICATIONS_MAX && CONFIG_NAME_MAX < KV_APPLICATION_NAME_SIZE &&
		       CONFIG_PREFIX_MAX < KV_APPLICATION_PREFIX_SIZE,
	       "the sockets of raft.conf fit the rows");
_Static_assert(KV_APP_NAME_MAX <= CONFIG_NAME_MAX && KV_APP_PREFIX_MAX <= CONFIG_PREFIX_MAX, "the rows of the table fit the quotas");

/* Quotas ----------------------------------------------------------------------------------------------- */

static struct quota *find_quota(struct quota *quotas, unsigned n, const char *name, const char *prefix)
{
	for (unsigned k = 0; k < n; k++)
		if (strcmp(quotas[k].name, name) == 0 && strcmp(quotas[k].prefix, prefix) == 0)
			return &quotas[k];
	return NULL;
}

/* Appends a quota unless `max` is 0, or lowers the one with the same name and prefix. A quota that existed in `before` keeps its
 * reservations. Under a new quota, writes must wait until the writes in flight are applied, because it is unknown how much those add. */
static void add_quota(struct quota *quotas, unsigned *n, const char *name, const char *prefix, uint64_t max,
		      const struct applications *before)
{
	const struct quota *old = find_quota(before->quotas, before->n_quotas, name, prefix);
	struct quota *quota = find_quota(quotas, *n, name, prefix);
	if (max == 0 || (quota != NULL && quota->limit.max <= max))
		return;
	if (quota == NULL)
		quota = &quotas[(*n)++];
	*quota = old != NULL ? *old : (struct quota){.admission.inherited = UINT64_MAX};
	memcpy(quota->name, name, strlen(name) + 1);
	memcpy(quota->prefix, prefix, strlen(prefix) + 1);
	quota->counted_at = 0;
	quota->limit = (struct admission_limit){.prefix = (const uint8_t *)quota->prefix,
						.prefix_size = strlen(quota->prefix),
						.max = max,
						.counters_margin = max / COUNTERS_PARTS};
}

static bool load_quotas(struct applications *applications, const struct config *config, const struct kv_app_table *table)
{
	struct quota *quotas = calloc(table->n + config->n_sockets + 1, sizeof *quotas);
	unsigned n = 0;
	if (quotas == NULL)
		return false;
	for (unsigned k = 0; k < table->n; k++)
		add_quota(quotas, &n, table->rows[k].name, table->rows[k].prefix, table->rows[k].quota, applications);
	for (unsigned k = 0; k < config->n_sockets; k++)
		add_quota(quotas, &n, config->sockets[k].name, config->sockets[k].prefix, config->sockets[k].max, applications);
	free(applications->quotas);
	applications->config = config;
	applications->quotas = quotas;
	applications->n_quotas = n;
	return true;
}

bool applications_configure(struct applications *applications, const struct config *config)
{
	return load_quotas(applications, config, &applications->table);
}

void applications_follow(struct applications *applications, const struct kv_app_table *table)
{
	if (table->version != applications->table.version && load_quotas(applications, applications->config, table))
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
	for (unsigned k = 0; k < APPLICATIONS_BRIDGES_MAX; k++)
		free(applications->reports[k].rows);
}

void applications_update(struct applications *applications, uint64_t term, uint64_t last_index, uint64_t applied)
{
	for (unsigned k = 0; k < applications->n_quotas; k++)
		admission_update(&applications->quotas[k].admission, term, last_index, applied);
}

static void update_usage(struct quota *quota, const struct kv_store *store)
{
	struct kv_stats stats;
	kv_store_stats(store, &stats);
	if (quota->counted_at == stats.applied + 1)
		return;
	quota->counted_at = stats.applied + 1;
	quota->limit.used = kv_prefix_usage(store, quota->limit.prefix, quota->limit.prefix_size).bytes;
}

static enum admission_verdict check_quota(struct quota *quota, const struct kv_store *store, const struct kv_command *command, bool waits,
					  uint64_t now_us)
{
	const struct admission_limit *limit = &quota->limit;
	struct kv_growth growth = kv_command_growth(NULL, command, limit->prefix, limit->prefix_size);
	if (growth.bytes == 0 && !growth.moves)
		return ADMISSION_ACCEPT;
	update_usage(quota, store);
	if (!waits)
		return admission_check(&quota->admission, limit, store, command, now_us);
	return admission_is_too_large(limit, store, command) ? ADMISSION_FULL : ADMISSION_WAIT;
}

enum admission_verdict applications_check(struct applications *applications, struct admission *whole, const struct kv_store *store,
					  const struct kv_command *command, bool waits, uint64_t now_us, const char **ret_name)
{
	for (unsigned k = 0; k < applications->n_quotas; k++) {
		struct quota *quota = &applications->quotas[k];
		quota->limit.whole = whole;
		enum admission_verdict verdict = check_quota(quota, store, command, waits, now_us);
		if (verdict == ADMISSION_FULL) {
			quota->rejected++;
			*ret_name = quota->name;
			return verdict;
		}
		if (verdict == ADMISSION_WAIT && !waits && quota->admission.inherited == 0)
			quota->waited_us = now_us;
		if (verdict == ADMISSION_WAIT && quota->waited_us == now_us)
			*ret_name = quota->name;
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
		struct kv_usage usage = kv_prefix_usage(store, (const uint8_t *)row->prefix, strlen(row->prefix));
		const struct quota *quota = find_quota(applications->quotas, applications->n_quotas, row->name, row->prefix);
		row->max = quota != NULL ? quota->limit.max : 0;
		row->bytes = usage.bytes;
		row->keys = usage.keys;
	}
}
