/*
 * What `raftctl watch-cluster` prints: in a terminal the newest heartbeat in one line that changes, and above it what happens; otherwise a
 * line for each; or JSON. What this must not know: how the members are asked.
 */
#ifndef RAFTCTL_WATCH_SHOW_H
#define RAFTCTL_WATCH_SHOW_H

#include "bridge/raftctl/raftctl.h"
#include "kv/protocol/story.h"

struct watch_show {
	bool json;
	bool counts_beats; /* only then a pipe or a file gets a line of text for each heartbeat */
	bool unfinished; /* the cursor stands in the line of the heartbeat */
	const struct ctl_links *links;
};

void watch_show_beat(struct watch_show *show, const struct kv_beats *beats, const struct kv_beat *beat);
/* term 0: none. */
void watch_show_role(struct watch_show *show, uint64_t id, const char *role, uint64_t term);
void watch_show_silence(struct watch_show *show);
/* The events that were not told yet. */
void watch_show_story(struct watch_show *show, struct kv_story *story, uint64_t now_ms);
/* The end of the output. */
void watch_show_end(struct watch_show *show);

#endif
