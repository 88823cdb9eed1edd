/*
 * The web page that shows the cluster. Its files are compiled into the program, and its script polls a JSON document every second.
 * common/metrics/README.md describes the document. This code must not depend on HTTP, or on how the members were queried.
 */
#ifndef RAFT_KV_KV_DASHBOARD_PAGE_H
#define RAFT_KV_KV_DASHBOARD_PAGE_H

#include "common/metrics/endpoint.h"
#include "kv/status/status.h"
#include "kv/protocol/caches.h"
#include "kv/protocol/event_log.h"

struct page_state {
	uint64_t member; /* id of the member that serves the page; 0 if a bridge serves it */
	const char *cluster;
	const struct status_member *members;
	unsigned n_members;
	const struct kv_applications *applications;
	const struct kv_caches *caches;
	const struct kv_event_log *event_log;
	uint64_t now_ms; /* the current time, on the same clock as the events in `event_log` */
};

void page_write(const struct page_state *state, struct metrics_text *text);

/* The page's static files, to be passed in metrics_endpoint_options. */
extern const struct metrics_file page_files[];

#endif
