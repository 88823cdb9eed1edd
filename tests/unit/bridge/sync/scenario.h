/* What the tests of single scenarios share. */
#ifndef RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SCENARIO_H
#define RAFT_KV_TESTS_UNIT_BRIDGE_SYNC_SCENARIO_H

#include "tests/unit/bridge/sync/service_kinds.h"
#include "tests/unit/bridge/sync/simulated_site.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define WRONG 3U
#define GOOD 4U
#define SETTLE_MS 120000U

static inline struct site *begin(const char *kind, unsigned n_hosts)
{
	return site_create(service_kind_named(kind), n_hosts, 1);
}

static inline void end(struct site *site)
{
	assert_string_equal(site->violation, "");
	site_destroy(site);
}

static inline void change(struct site *site, uint64_t value, uint64_t wait_ms)
{
	site_put(site, value, value == WRONG);
	site_run(site, wait_ms);
}

static inline unsigned count_files(const struct site *site, uint64_t value)
{
	unsigned n = 0;
	for (unsigned k = 0; k < site->n_hosts; k++)
		n += site->hosts[k].files.value == value;
	return n;
}

static inline unsigned count_up_to_date(const struct site *site)
{
	unsigned n = 0;
	for (unsigned k = 0; k < site->n_hosts; k++)
		n += site_lists_up_to_date(&site->hosts[k]);
	return n;
}

static inline bool says(const struct site_host *host, const char *text)
{
	return strstr(host->status.text, text) != NULL;
}

#endif
