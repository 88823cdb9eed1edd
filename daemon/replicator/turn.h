/* The group "turn": the files that run one turn of a replica. replica.h has their public interface. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_TURN_H
#define RAFT_KV_DAEMON_REPLICATOR_TURN_H

#include "daemon/replicator/common.h"

void replica_receive(struct replica *replica);

/* warnings.c. Its state is private, and only status.c asks for its findings --------------------------- */

struct replica_warnings *replica_warnings_new(void); /* the caller frees the result; NULL: no memory */
void replica_tend_warnings(struct replica *replica);
void replica_note_unheard(struct replica *replica, const struct wire_message *announcement);
void replica_note_connection(struct replica *replica, const struct replica_peer *peer,
			     const struct transport_event *arrived);
struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us);
/* True if the leader gets no answers from this member. */
bool replica_is_unheard(const struct replica *replica);
/* The id of a member that runs as two processes, or 0. */
uint64_t replica_duplicate(const struct replica *replica);

#endif
