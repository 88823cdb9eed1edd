/* What raftd needs beyond replicator.h. This is not part of the library's API. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_FOR_RAFTD_H
#define RAFT_KV_DAEMON_REPLICATOR_FOR_RAFTD_H

#include "daemon/replicator/replicator.h"

/* As replicator_new, for a member that raftctl operates. Its file may have all settings, and its messages advise raftctl's commands. */
int replica_new_for_raftd(uint64_t id, const char *config_path, const struct replicator_machine *machine, void *arg,
			  struct replicator **ret_replicator, char *message) __attribute__((warn_unused_result));

/*
 * `lag_ms` returns by how much the cluster time `time_ms` is known to lag behind the hosts' clocks, according to the replicated state.
 * Its `arg` is the state machine's. After all members were down, the cluster time then keeps that lag, and so advances only by the
 * downtime. Call this before the first replicator_process.
 */
void replica_set_lag_source(struct replicator *replica, uint64_t (*lag_ms)(void *arg, uint64_t time_ms));

/*
 * A leader does not raise the feature level above RAFT_LEVEL_SERVED while `is_held` returns true. It asks only when it has applied the
 * entries of all earlier leaders. The `arg` is the state machine's. Call this before the first replicator_process.
 */
void replica_set_level_guard(struct replicator *replica, bool (*is_held)(void *arg));

/* Returns the log index of the latest configuration, which may be uncommitted. It is cheaper than copying the membership. */
uint64_t replica_config_index(const struct replicator *replica);

/* What a member reports for the reads that a bridge confirms itself. */
struct replica_standing {
	uint64_t identity, id, incarnation;
	uint64_t term;			  /* This incarnation has never voted in a higher term. */
	const struct raft_config *config; /* the latest configuration, which may be uncommitted; valid until the next step */
	bool is_readable; /* The member leads, has committed an entry of its term, and has applied all that it has committed. */
};

/* Returns false if this member must not count towards a quorum. */
bool replica_get_standing(const struct replicator *replica, struct replica_standing *ret_standing);

/* Returns a member that keeps this leader from raising the feature level to RAFT_LEVEL_SERVED, or 0. That member is down or too old. */
uint64_t replica_level_holder(const struct replicator *replica);

/* Returns the size to which the data directory can grow, which is its present size plus its part of the free space, which
 * `n_sharing` members share equally. Returns UINT64_MAX if the free space is unknown. */
uint64_t replica_disk_space(const struct replicator *replica, unsigned n_sharing);

/* Like replicator_send to all members, but reaches every peer that supports messages. So it also works before this member has a
 * configuration, and during a rolling upgrade. */
void replica_send_to_peers(struct replicator *replica, const uint8_t *data, uint32_t size);

#endif
