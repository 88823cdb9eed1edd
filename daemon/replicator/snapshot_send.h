/* Snapshots to members that need entries which the log no longer has. */
#ifndef RAFT_KV_REPLICA_SNAPSHOT_SEND_H
#define RAFT_KV_REPLICA_SNAPSHOT_SEND_H

#include "daemon/storage/snapshots.h"
#include "daemon/replicator/replica_internal.h"

/* The file that other members are being sent. */
struct replica_sending {
	struct snapshot_reader *reader; /* NULL: none */
	uint64_t index, term, total;
	uint64_t used_us;
	uint8_t *buf; /* WIRE_CHUNK_BYTES_MAX */
};

void replica_offer_snapshots(struct replica *replica, const uint64_t *peers, size_t n_peers);
void replica_on_snapshot_request(struct replica *replica, const struct wire_message *wire);
void replica_tend_sending(struct replica *replica);
void replica_sending_fini(struct replica *replica);

#endif
