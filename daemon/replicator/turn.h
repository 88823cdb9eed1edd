/*
 * The group "turn" runs one event loop iteration of a replica, as a deterministic machine. replicator.c runs it in a real process. The
 * simulator runs the same object code, and supplies the disk, the transport, the clocks and the randomness.
 */
#ifndef RAFT_KV_DAEMON_REPLICATOR_TURN_H
#define RAFT_KV_DAEMON_REPLICATOR_TURN_H

#include "daemon/replicator/state.h"

/* Takes ownership of `disk` and `transport`, even on failure. The results are those of replicator_new. */
int replica_open(const struct replica_options *options, struct disk *disk, struct transport *transport,
		 const struct replicator_machine *machine, void *arg, struct replicator **ret_replica, char *message)
	__attribute__((warn_unused_result));
struct replicator *replica_free(struct replicator *replica);
/* Call this before the member stops. If the lease grants from before its start have expired, it removes them from the directory. */
void replica_end_promises(struct replicator *replica, uint64_t now_us);
/* Does all work that is due at now_us, which replica_read_now has read. wall_ms is the wall clock, for timestamps of entries. Results are
 * as for replicator_process. */
int replica_process(struct replicator *replica, uint64_t now_us, uint64_t wall_ms) __attribute__((warn_unused_result));
/* Returns the deadline for the next call of replica_process. A deadline that has passed means that work is left. */
uint64_t replica_deadline_us(const struct replicator *replica);
void replica_receive(struct replicator *replica);

/* warnings.c, whose findings only status.c reads -------------------------------------------------------- */

void replica_tick_warnings(struct replicator *replica);
void replica_note_unheard(struct replicator *replica, const struct wire_message *announcement);
void replica_note_connection(struct replicator *replica, struct replica_peer *peer, const struct transport_event *arrived);
struct replicator_follower replica_see_follower(const struct replicator *replica, const struct raft_progress *progress, uint64_t now_us);
/* True if this member's replies do not reach the leader. */
bool replica_is_unheard(const struct replicator *replica);
/* The id of a member that runs as two processes, or 0. */
uint64_t replica_duplicate(const struct replicator *replica);

/* conflict.c ------------------------------------------------------------------------------------------- */

#define REPLICA_CONFLICT_FILE "conflict"

/* Raises the alarm again if an earlier run has saved it. */
int replica_conflict_start(struct replicator *replica, char *message);
/* Checks a frame for the contradictions that the core cannot see. */
void replica_detect_conflict(struct replicator *replica, const struct replica_frame *frame);
/* Records that the leader has sent an AppendEntries which contradicts a committed entry. */
void replica_record_conflict(struct replicator *replica, uint64_t leader);
/* Returns this member's commit index while the alarm is raised, and otherwise 0. */
uint64_t replica_conflict_index(const struct replicator *replica);
/* Returns true if frames of this type must be ignored, to protect entries that the leader may lack. */
bool replica_conflict_ignores(const struct replicator *replica, uint8_t type);
void replica_tick_conflict(struct replicator *replica);

/* lag.c ------------------------------------------------------------------------------------------------ */

void replica_track_lag(struct replicator *replica);

/* slowness.c ------------------------------------------------------------------------------------------- */

void replica_tick_slowness(struct replicator *replica);
bool replica_is_slow(const struct replicator *replica, enum replica_slow_cause cause);

#endif
