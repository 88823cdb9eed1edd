#include "bridge/http/metrics.h"

#include "bridge/http/connection.h"
#include "bridge/http/quorum.h"
#include "common/base/clock.h"
#include "common/metrics/process.h"
#include "kv/client/base/memory.h"

/* Each status has a sample from the start, because a rate misses the first increment of a new series. */
static const int statuses[] = {200, 301, 400, 403, 404, 405, 409, 413, 417, 429, 500, 501};
#define N_STATUSES (sizeof statuses / sizeof *statuses)

static struct {
	uint64_t started_us, replies[N_STATUSES], stale_reads;
	struct metrics_histogram durations;
} counted;

void http_metrics_init(void)
{
	counted.started_us = clock_us(CLOCK_MONOTONIC);
}

void http_metrics_count_reply(int status)
{
	for (size_t k = 0; k < N_STATUSES; k++)
		counted.replies[k] += statuses[k] == status;
}

void http_metrics_count_call(const struct http_call *call, int status)
{
	http_metrics_count_reply(status);
	counted.stale_reads += call->is_stale && call->problem.status == 0;
	if (!call->waited)
		metrics_count(&counted.durations, clock_us(CLOCK_MONOTONIC) - call->began_us);
}

static void write_requests(struct metrics_text *text)
{
	metrics_family(text,
		       &(struct metrics_family){"raftkv_http_requests_total", METRICS_COUNTER, "Requests by the status of their reply."});
	for (size_t k = 0; k < N_STATUSES; k++) {
		char code[LINE_U64_SIZE_MAX + 1] = "";
		(void)line_write_u64((uint8_t *)code, (uint64_t)statuses[k]);
		metrics_value(text, METRICS_LABEL("code", code), counted.replies[k]);
	}
	metrics_family(text, &(struct metrics_family){"raftkv_http_request_duration_seconds", METRICS_HISTOGRAM,
						      "The time from a request to its reply, without blocking queries that waited."});
	metrics_histogram(text, &counted.durations);
}

void http_metrics_serve(struct http_call *call)
{
	struct blocking_stats blocking = blocking_get_stats();
	const struct {
		struct metrics_family family;
		uint64_t value;
	} rows[] = {
		{{"raftkv_http_outage", METRICS_GAUGE, "1 if no quorum has replied for eight seconds."}, quorum_is_lost()},
		{{"raftkv_http_outages_total", METRICS_COUNTER, "Outages, each of which ended all blocking queries."},
		 quorum_outages_count()},
		{{"raftkv_http_stale_reads_total", METRICS_COUNTER, "Reads that were served without a quorum."}, counted.stale_reads},
		{{"raftkv_http_connections", METRICS_GAUGE, "Open connections of clients."}, connections_count()},
		{{"raftkv_http_connections_limit", METRICS_GAUGE, "The limit of connections."}, connections_limit()},
		{{"raftkv_http_blocking_queries", METRICS_GAUGE, "Blocking queries that are waiting."}, blocking.n_queries},
		{{"raftkv_http_blocking_queries_limit", METRICS_GAUGE, "The limit of blocking queries."}, blocking.queries_max},
		{{"raftkv_http_watches", METRICS_GAUGE, "Watches that the blocking queries share."}, blocking.n_watches},
		{{"raftkv_http_watches_limit", METRICS_GAUGE, "The limit of watches."}, blocking.watches_max},
		{{"raftkv_http_memory_bytes", METRICS_GAUGE, "The memory of connections, requests and replies."}, memory_used()},
		{{"raftkv_http_memory_limit_bytes", METRICS_GAUGE, "The limit of that memory. Large requests fail at two thirds."},
		 budget_total()},
	};
	char buffer[8192];
	struct metrics_text text = metrics_text(buffer, sizeof buffer);
	for (size_t k = 0; k < sizeof rows / sizeof *rows; k++)
		metrics_single(&text, &rows[k].family, rows[k].value);
	write_requests(&text);
	metrics_family(&text, &(struct metrics_family){"raftkv_http_build_info", METRICS_GAUGE, "The release of the gateway."});
	metrics_value(&text, METRICS_LABEL("version", RAFT_KV_VERSION), 1);
	metrics_process(&text, counted.started_us);
	evbuffer_add(call_output(call), text.buf, text.len);
	call_reply(call, 200, "text/plain; version=0.0.4; charset=utf-8");
}
