/*
 * Limits the bytes in flight between the bridge and the members, so that a small request never waits behind much bulk data. Writes, reads
 * and stale reads each have a window. When a window is full, stream.c serves the connections round-robin.
 *
 * The window holds two of the largest values. If the link has delivered more than that in the last quarter of a second, the window grows to
 * that amount, because a fast link would otherwise be idle most of the time.
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_BYTE_WINDOW_H
#define RAFT_KV_KV_CLIENT_ENGINE_BYTE_WINDOW_H

#include "common/base/minmax.h"
#include "kv/client/engine/engine.h"

#define BYTE_WINDOW_MIN (UINT64_C(2) * RAFT_ENTRY_SIZE_MAX)
#define BYTE_WINDOW_MAX ((uint64_t)WRITES_SENT_BYTES_MAX)
#define BYTE_WINDOW_PERIOD_MS 125U
/* Each connection may have this many bytes in flight in each direction, outside the window. */
#define BYTE_WINDOW_SHARE (UINT64_C(16) * 1024)

struct byte_window {
	uint64_t used;
	uint64_t period;		      /* the time of the last delivery, divided by BYTE_WINDOW_PERIOD_MS */
	uint64_t delivered, delivered_before; /* the bytes of that period, and of the period before it */
};

/* Returns the bytes that were delivered in the current and the previous period. */
static inline uint64_t byte_window_recent(const struct byte_window *window, uint64_t now_ms)
{
	uint64_t age = (now_ms / BYTE_WINDOW_PERIOD_MS) - window->period;
	return (age <= 1 ? window->delivered : 0) + (age == 0 ? window->delivered_before : 0);
}

static inline void byte_window_delivered(struct byte_window *window, uint64_t bytes, uint64_t now_ms)
{
	if (now_ms / BYTE_WINDOW_PERIOD_MS != window->period) {
		window->delivered_before = byte_window_recent(window, now_ms);
		window->delivered = 0;
		window->period = now_ms / BYTE_WINDOW_PERIOD_MS;
	}
	window->delivered += bytes;
}

static inline uint64_t byte_window_size(const struct byte_window *window, uint64_t now_ms)
{
	return max_u64(BYTE_WINDOW_MIN, min_u64(byte_window_recent(window, now_ms), BYTE_WINDOW_MAX));
}

static inline bool byte_window_admits(const struct byte_window *window, uint64_t bytes, uint64_t now_ms)
{
	return window->used == 0 || window->used + bytes <= byte_window_size(window, now_ms);
}

#endif
