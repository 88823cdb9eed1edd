/* Frames: encoding, decoding, and the core's messages in them. */
#ifndef RAFT_KV_REPLICA_MESSAGE_H
#define RAFT_KV_REPLICA_MESSAGE_H

#include "daemon/transport/wire.h"
#include "daemon/replicator/replica_internal.h"

void replica_send(struct replica *replica, const struct raft_message *message);
void replica_send_wire(struct replica *replica, const struct wire_message *wire);
/* The header of a frame to another member. Its term is 0: the newest term may not be durable yet, and only the core knows when others may
 * learn it. */
struct wire_message replica_wire_message(const struct replica *replica, uint8_t type, uint64_t to);
/* Decodes a frame into *ret_wire and its entries into replica->entries. False: the frame is bad or for another member, and was counted. */
bool replica_decode(struct replica *replica, const uint8_t *frame, size_t len, struct wire_message *ret_wire);
/* False: the frame is not for the core. */
bool replica_message_from_wire(const struct wire_message *wire, struct raft_message *ret_message);

#endif
