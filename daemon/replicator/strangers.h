/* Connections and frames that keys keep out. */
#ifndef RAFT_KV_REPLICA_STRANGERS_H
#define RAFT_KV_REPLICA_STRANGERS_H

#include "daemon/replicator/replica_internal.h"

void replica_note_refused(const struct replica *replica, const struct transport_event *refused);
void replica_note_closed(const struct replica *replica, const struct transport_event *closed);
void replica_refuse_sender(struct replica *replica, const struct wire_message *wire,
			   const struct transport_event *arrived);

#endif
