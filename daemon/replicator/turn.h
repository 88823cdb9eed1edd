/* The group "turn": the files that run one turn of a replica. replica.h has their public interface. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_TURN_H
#define RAFT_KV_DAEMON_REPLICATOR_TURN_H

#include "daemon/replicator/common.h"

void replica_receive(struct replicator *replica);

/* warnings.c. Only status.c asks for its findings ------------------------------------------------------ */

void replica_tend_warnings(struct replicator *replica);
void replica_note_unheard(struct replicator *replica, const struct wire_message *announcement);
void replica_note_connection(struct replicator *replica, struct replica_peer *peer,
			     const struct transport_event *arrived);
struct replicator_follower replica_see_follower(const struct replicator *replica, const struct raft_progress *progress,
						uint64_t now_us);
/* True if the leader gets no answers from this member. */
bool replica_is_unheard(const struct replicator *replica);
/* The id of a member that runs as two processes, or 0. */
uint64_t replica_duplicate(const struct replicator *replica);

#endif
