/*
 * Looks up the explanation of an event in systemd/raft.catalog, the text that `journalctl -x` shows.
 */
#ifndef RAFT_KV_KV_DASHBOARD_CATALOGUE_H
#define RAFT_KV_KV_DASHBOARD_CATALOGUE_H

#include "kv/protocol/event_log.h"

#define CATALOGUE_TITLE_MAX 160u /* The size limits for an event's title and advice include the final NUL. */
#define CATALOGUE_ADVICE_MAX 1600u

struct catalogue_entry {
	char title[CATALOGUE_TITLE_MAX];
	char advice[CATALOGUE_ADVICE_MAX]; /* paragraphs separated by empty lines */
};

/* Fills in the event's title and advice, with placeholders replaced. An event that is not in the catalogue gets its name as the title,
 * and no advice. An event that ends a problem gets a title that begins with "Over: ", and no advice. */
void catalogue_explain(const struct kv_logged_event *event, struct catalogue_entry *ret_entry);

#endif
