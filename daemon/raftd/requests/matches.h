/*
 * Remembers the latest log entries in which the leader's search has found a change for one client. That client's pages skip all other
 * entries, so their cost does not depend on how much its neighbours write.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_MATCHES_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_MATCHES_H

#include "common/base/minmax.h"

#include <stdint.h>

#define MATCHES_MAX 256u

struct matches {
	uint64_t after; /* The list is complete for the searched entries after this index. */
	uint64_t until; /* The search that is behind has filled the list up to this index. UINT64_MAX: the current search fills it. */
	uint64_t n;	/* the number of entries that were ever added; `indexes` is a ring of the last ones */
	uint64_t indexes[MATCHES_MAX];
};

static inline void matches_add(struct matches *matches, uint64_t index)
{
	if (matches->n > 0 && index == matches->indexes[(matches->n - 1) % MATCHES_MAX])
		return;
	uint64_t *slot = &matches->indexes[matches->n++ % MATCHES_MAX];
	matches->after = max_u64(matches->after, *slot);
	*slot = index;
}

/* Returns the index up to which the entries after `after` are known not to match. The search has reached the entry `searched`. */
static inline uint64_t matches_skip(const struct matches *matches, uint64_t after, uint64_t searched)
{
	searched = min_u64(searched, matches->until);
	if (after < matches->after || after >= searched)
		return after;
	uint64_t low = matches->n - min_u64(matches->n, MATCHES_MAX), high = matches->n;
	while (low < high) {
		uint64_t middle = (low + high) / 2;
		if (matches->indexes[middle % MATCHES_MAX] <= after)
			low = middle + 1;
		else
			high = middle;
	}
	return low < matches->n ? matches->indexes[low % MATCHES_MAX] - 1 : searched;
}

#endif
