/*
 * The size of a member's tables that have an entry for each bridge or connection. guarantees.md, "Number of client hosts", relies on
 * it.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_LIMITS_BRIDGES_H
#define RAFT_KV_DAEMON_RAFTD_LIMITS_BRIDGES_H

#include <stdint.h>

#define BRIDGES_MAX 1024U
/* A bridge has two connections to a member. The other half is for raftctl, and for connections that have just ended. */
#define CLIENTS_MAX (UINT64_C(4) * BRIDGES_MAX)

#define CLIENT_BUCKET_BITS 10U
#define CLIENT_BUCKETS (1U << CLIENT_BUCKET_BITS)

/* Returns the hash bucket of a transport's connection id. Consecutive ids differ only in their middle bytes. */
static inline unsigned client_bucket(uint64_t connection)
{
	return (unsigned)((connection * UINT64_C(0x9e3779b97f4a7c15)) >> (64U - CLIENT_BUCKET_BITS));
}

#endif
