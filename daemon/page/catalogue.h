/*
 * What an event means and what to do about it: systemd/raft.catalog, as `journalctl -x` shows it. Pure.
 */
#ifndef RAFT_KV_PAGE_CATALOGUE_H
#define RAFT_KV_PAGE_CATALOGUE_H

#include "kv/protocol/story.h"

#define CATALOGUE_TITLE_MAX 160u /* with the final NUL, as the next one */
#define CATALOGUE_ADVICE_MAX 1600u

struct catalogue_entry {
	char title[CATALOGUE_TITLE_MAX];
	char advice[CATALOGUE_ADVICE_MAX]; /* paragraphs, with an empty line between two */
};

/* With the event's numbers in their places. An event without an entry has its name as the title, and no advice. The
 * end of a problem has none either, and its title begins with "Over: ". */
void catalogue_explain(const struct kv_story_event *event, struct catalogue_entry *ret_entry);

#endif
