/* Members that come back with another data directory. */
#ifndef RAFT_KV_REPLICA_NEW_DIRECTORY_H
#define RAFT_KV_REPLICA_NEW_DIRECTORY_H

#include "daemon/replicator/replica_internal.h"

/* True: the message comes from a data directory that is not the member's. An answer from there counts for nothing. */
bool replica_is_foreign(struct replica *replica, const struct wire_message *wire);
/* True: the answer ends this leadership all the same, because it has a later term. */
bool replica_unseats(const struct replica *replica, const struct wire_message *wire);
/* For each message to the core, whether it counts or not. */
void replica_note_named(struct replica *replica, const struct wire_message *wire);
int replica_on_foreign_answer(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
/* For the leader: a hello of that member came from a data directory that the configuration does not name. */
int replica_on_new_directory(struct replica *replica, struct replica_peer *peer, const struct wire_message *wire)
	__attribute__((warn_unused_result));

#endif
