#include "bridge/http/server/counters.h"

#include "kv/client/base/line.h"

/* Each status has a sample from the start, because a rate misses the first increment of a new series. */
static const int statuses[] = {200, 301, 400, 403, 404, 405, 409, 413, 417, 429, 500, 501, 503};
#define N_STATUSES (sizeof statuses / sizeof *statuses)

static struct {
	uint64_t replies[N_STATUSES];
	struct metrics_histogram durations;
} counted;

void counters_add_reply(int status)
{
	for (size_t k = 0; k < N_STATUSES; k++)
		counted.replies[k] += statuses[k] == status;
}

void counters_add_duration(uint64_t us)
{
	metrics_count(&counted.durations, us);
}

void counters_write(struct metrics_text *text)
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
