#include "bridge/http/status/metrics.h"

#include "bridge/http/server/connection.h"
#include "bridge/http/server/counters.h"
#include "bridge/http/store/blocking.h"
#include "bridge/http/store/quorum.h"
#include "common/base/clock.h"
#include "common/metrics/local.h"
#include "common/metrics/process.h"
#include "common/base/allocator.h"

static uint64_t started_us;
static struct metrics_endpoint *local;

static void write_metrics(struct metrics_text *text)
{
	struct blocking_stats blocking = blocking_get_stats();
	const struct {
		struct metrics_family family;
		uint64_t value;
	} rows[] = {
		{{"raftkv_http_outage", METRICS_GAUGE, "1 if no quorum has replied for eight seconds."}, quorum_is_lost()},
		{{"raftkv_http_outages_total", METRICS_COUNTER, "Outages, each of which ended all blocking queries."},
		 quorum_outages_count()},
		{{"raftkv_http_stale_reads_total", METRICS_COUNTER, "Reads that were served without a quorum."}, calls_stale_count()},
		{{"raftkv_http_connections", METRICS_GAUGE, "Open connections of clients."}, connections_count()},
		{{"raftkv_http_connections_limit", METRICS_GAUGE, "The limit of connections."}, connections_limit()},
		{{"raftkv_http_blocking_queries", METRICS_GAUGE, "Blocking queries that are waiting."}, blocking.n_queries},
		{{"raftkv_http_blocking_queries_limit", METRICS_GAUGE, "The limit of blocking queries."}, blocking.queries_max},
		{{"raftkv_http_watches", METRICS_GAUGE, "Watches that the blocking queries share."}, blocking.n_watches},
		{{"raftkv_http_watches_limit", METRICS_GAUGE, "The limit of watches."}, blocking.watches_max},
		{{"raftkv_http_memory_bytes", METRICS_GAUGE, "The memory of connections, requests and replies."}, memory_used()},
		{{"raftkv_http_memory_limit_bytes", METRICS_GAUGE, "The limit of raftkv_http_memory_bytes."}, budget_total()},
	};
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++)
		metrics_single(text, &rows[k].family, rows[k].value);
	counters_write(text);
	metrics_family(text, &(struct metrics_family){"raftkv_http_build_info", METRICS_GAUGE, "The release of the gateway."});
	metrics_value(text, METRICS_LABEL("version", RAFT_KV_VERSION), 1);
	metrics_process(text, started_us);
}

/* A scrape counts as a call, so that an otherwise idle gateway detects an outage. */
static void render_locally(void *arg, struct metrics_text *text)
{
	(void)arg;
	quorum_add_call();
	write_metrics(text);
	quorum_remove_call();
}

void http_metrics_start(struct event_base *base)
{
	started_us = clock_us(CLOCK_MONOTONIC);
	local = metrics_local_open((struct metrics_endpoint_options){.base = base, .render = render_locally});
}

void http_metrics_stop(void)
{
	local = metrics_endpoint_free(local);
}

void http_metrics_serve(struct store_call *call)
{
	char buffer[8192];
	struct metrics_text text = metrics_text(buffer, sizeof buffer);
	write_metrics(&text);
	evbuffer_add(http_output(call->http), text.buf, text.len);
	http_reply(call->http, 200, "text/plain; version=0.0.4; charset=utf-8");
}
