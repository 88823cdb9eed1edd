/* A prefix is shared only on request. Whoever writes a service's keys controls that service, so sync does not begin to deliver keys that an
 * application writes. raftctl's verbs/apps/sharing.h has the opposite direction. */
#ifndef RAFT_KV_BRIDGE_SYNC_SHARING_H
#define RAFT_KV_BRIDGE_SYNC_SHARING_H

#include "bridge/sync/problem.h"
#include "bridge/sync/settings.h"

#include <string.h>

/* Returns true if a key can have both prefixes. */
static inline bool prefixes_overlap(const char *a, const char *b)
{
	return strncmp(a, b, strnlen(a, strlen(b))) == 0;
}

/* Asks the bridge, and fails if an application writes keys of the prefix. An application with all keys does not count, because it has them
 * on request. */
int sync_check_sharing(const struct sync_settings *settings, struct sync_problem *problem) __attribute__((warn_unused_result));

#endif
