/* The group "snapshots" takes, sends and installs snapshots. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H
#define RAFT_KV_DAEMON_REPLICATOR_SNAPSHOTS_SNAPSHOTS_H

#include "daemon/replicator/state.h"

/* take.c ---------------------------------------------------------------------------------------------- */

/* The newest durable snapshot; all zero if there is none. */
struct storage_snapshot_info replica_newest_snapshot(const struct replicator *replica);
uint64_t replica_snapshot_due_bytes(const struct replicator *replica, uint64_t newest_bytes);
void replica_tick_taking(struct replicator *replica);
uint64_t replica_taking_deadline_us(const struct replicator *replica);
void replica_on_snapshot_request(struct replicator *replica, const struct replica_frame *frame);
void replica_tick_sending(struct replicator *replica);
void replica_taking_fini(struct replicator *replica);

/* install.c ------------------------------------------------------------------------------------------- */

/* The snapshot file is intact, but the state machine rejects the state in it. The value differs from all storage and replicator results. */
#define REPLICA_E_REJECTED 1000

static inline bool replica_is_restoring(const struct replicator *replica)
{
	return replica->installing.restoring.reader != NULL;
}

/* Applies committed entries, unless the state machine is loading a snapshot. */
void replica_apply_unless_restoring(struct replicator *replica);
void replica_on_snapshot_offer(struct replicator *replica, const struct replica_frame *frame);
/* Call this when a list of keys arrives, which may have delayed a requested chunk. */
void replica_record_key_list(struct replicator *replica);
void replica_on_snapshot_chunk(struct replicator *replica, const struct replica_frame *frame);
void replica_on_received_block(void *arg, const struct storage_received_block *block);
/* Loads a whole snapshot at startup. Returns a result of the storage, or REPLICA_E_REJECTED. On success, recovered->config is valid until
 * replica_close_snapshot. */
int replica_load_snapshot(struct replicator *replica, uint64_t index, struct raft_recovered *recovered, char *message)
	__attribute__((warn_unused_result));
void replica_close_snapshot(struct replicator *replica);
void replica_tick_installing(struct replicator *replica);
void replica_abort_obsolete_transfer(struct replicator *replica);
/* Call this before a new snapshot allows the log to be compacted. */
void replica_drop_unloaded(struct replicator *replica);

#endif
