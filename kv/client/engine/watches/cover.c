/* Chooses the few prefixes for which the shared request asks the leader. */
#include "kv/client/engine/watches/internal.h"

bool watch_cover_has(const struct watch_cover *cover, const uint8_t *prefix, size_t size)
{
	for (unsigned k = 0; k < cover->n; k++)
		if (cover->size[k] <= size && memcmp(cover->prefix[k], prefix, cover->size[k]) == 0)
			return true;
	return false;
}

/* Fills `cover` with all watched prefixes, each cut to `size_max` bytes. Returns false if too many distinct prefixes remain. */
static bool cover_with(struct watches *watches, size_t size_max)
{
	struct watch_cover *cover = &watches->stream.cover;
	cover->n = 0;
	for (const struct watch *watch = LIST_FIRST(&watches->all); watch != NULL; watch = LIST_NEXT(watch, in_all)) {
		size_t size = min_u64(watch->size, size_max);
		if (watch_cover_has(cover, watch->prefix, size))
			continue;
		if (cover->n == KV_WATCH_PREFIXES_MAX)
			return false;
		cover->size[cover->n] = (uint16_t)size;
		memcpy(cover->prefix[cover->n++], watch->prefix, size);
	}
	return true;
}

void watch_cover_choose(struct watches *watches)
{
	static const uint16_t sizes[] = {KV_KEY_SIZE_MAX, 256, 128, 64, 48, 32, 24, 20, 16, 14, 12, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0};
	struct watch_stream *stream = &watches->stream;
	if (!stream->uncovered && (!stream->may_narrow || watches->engine->now_ms < stream->cover_ms + WATCH_CONFIRM_MS))
		return;
	for (unsigned k = 0; !cover_with(watches, sizes[k]); k++)
		/* The loop ends at length 0 at the latest, because all prefixes are then cut to the one empty prefix. */
		raft_assert(sizes[k] > 0);
	stream->cover_ms = watches->engine->now_ms;
	stream->uncovered = stream->may_narrow = false;
	stream->wait_is_outdated = true;
}
