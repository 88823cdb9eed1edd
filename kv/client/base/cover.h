/*
 * A cover is a list of prefixes that fits into one watch request, and selects at least the events of all prefixes that were added to it.
 * If there are too many, the two that have most in common are replaced by their common beginning.
 */
#ifndef RAFT_KV_KV_CLIENT_BASE_COVER_H
#define RAFT_KV_KV_CLIENT_BASE_COVER_H

#include "kv/protocol/watch.h"

/* A cover is empty if `n` is 0. The prefixes are sorted by kind and bytes, and none begins with another one of its kind. */
struct cover {
	unsigned n;
	struct cover_prefix {
		uint16_t size;
		uint8_t kind; /* enum kv_prefix_kind */
		uint8_t bytes[KV_KEY_SIZE_MAX];
	} prefixes[KV_WATCH_PREFIXES_MAX + 1]; /* The last element is used only during cover_add. */
};

/* The result points into the cover. */
struct kv_watch_prefix cover_get(const struct cover *cover, unsigned number);
bool cover_has(const struct cover *cover, struct kv_watch_prefix prefix);
/* Returns true if the cover has changed. */
bool cover_add(struct cover *cover, struct kv_watch_prefix prefix);
void cover_add_all(struct cover *cover, const struct cover *from);
void cover_copy(struct cover *cover, const struct cover *from);
bool cover_equals(const struct cover *a, const struct cover *b);

#endif
