/*
 * The page that shows the cluster in a browser: its files, which are part of the program, and the JSON document that they ask for every
 * second. daemon/metrics/README.md describes the document. What this must not know: HTTP, how the members were asked.
 */
#ifndef RAFT_KV_PAGE_PAGE_H
#define RAFT_KV_PAGE_PAGE_H

#include "daemon/metrics/endpoint.h"
#include "daemon/page/members.h"
#include "kv/protocol/story.h"

struct page_state {
	uint64_t member; /* whose page it is; 0: a bridge's */
	const char *cluster;
	const struct page_member *members;
	unsigned n_members;
	const struct kv_applications *applications;
	const struct kv_story *story;
	uint64_t now_ms; /* by the clock of the story */
};

void page_write(const struct page_state *state, struct metrics_text *text);

/* The files for metrics_endpoint_options. */
extern const struct metrics_file page_files[];

#endif
