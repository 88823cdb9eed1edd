/* Reads in the frames of clients: for requests.c, which takes frames, and machine.c, which hears when reads are confirmed. */
#ifndef RAFT_KV_READS_H
#define RAFT_KV_READS_H

#include "daemon/server.h"

/* The reads of a frame make one batch of each kind. */
enum read_kind { READ_LINEARIZABLE, READ_ORDERED /* KV_GET_ORDERED */, READ_STALE, READ_KINDS };

struct read_counts {
	uint32_t n;
	size_t size; /* of their copies */
};

/* Counts a read, or answers that it is malformed. */
void server_take_read(struct server *server, struct client *client, const struct kv_frame_item *item,
		      struct read_counts counts[READ_KINDS]);
/* After all items of a frame: asks for its reads of one kind, which reader finds once more. */
void server_start_reads(struct server *server, struct client *client, const struct read_counts *reads,
			struct kv_frame_reader reader, enum read_kind kind);

void server_free_batch(struct server *server, struct server_read_batch *batch);

/* For server_machine. */
void server_readable(void *arg, uint64_t ticket);
void server_unreadable(void *arg, uint64_t ticket, int why);

#endif
