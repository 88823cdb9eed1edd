/* Writes to a storage and waits for the disk, for callers that fill a new data directory and have no event loop. The functions return 0, a
 * STORAGE_E_ value or a negative errno. */
#ifndef RAFT_KV_DAEMON_STORAGE_OFFLINE_BLOCKING_H
#define RAFT_KV_DAEMON_STORAGE_OFFLINE_BLOCKING_H

#include "daemon/storage/snapshots/snapshots.h"

/* Adds all bytes to the snapshot that storage_snapshot_begin has begun. */
int blocking_write_snapshot(struct storage *storage, const uint8_t *bytes, size_t size) __attribute__((warn_unused_result));
/* Ends that snapshot, and returns when it is durable. */
int blocking_finish_snapshot(struct storage *storage) __attribute__((warn_unused_result));
/* Returns when the write with this sequence number is durable. */
int blocking_await_durable(struct storage *storage, uint64_t seq) __attribute__((warn_unused_result));

#endif
