/* Limits how often changes restart a service, with a token bucket. A service that writes below its own prefix would otherwise restart as
 * fast as it can start. This code is pure. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_PACE_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_PACE_H

#include "common/base/minmax.h"

#include <stdbool.h>
#include <stdint.h>

/* These values stay below systemd's default limit of five starts in ten seconds, which a command does not reset. */
#define SYNC_PACE_BURST 3U
#define SYNC_PACE_MS 10000U

struct sync_pace {
	uint64_t full_ms; /* At this time, a whole burst is allowed again. */
};

static inline bool sync_pace_allows(const struct sync_pace *pace, uint64_t now_ms)
{
	return pace->full_ms <= now_ms + (SYNC_PACE_BURST - 1) * SYNC_PACE_MS;
}

static inline void sync_pace_record_restart(struct sync_pace *pace, uint64_t now_ms)
{
	pace->full_ms = max_u64(pace->full_ms, now_ms) + SYNC_PACE_MS;
}

#endif
