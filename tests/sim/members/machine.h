/*
 * A member's state machine, as the replicator knows it: machine.c applies and answers, machine_snapshots.c writes and loads snapshots.
 */
#ifndef RAFT_KV_SIM_MACHINE_H
#define RAFT_KV_SIM_MACHINE_H

#include "tests/sim/sim.h"

#include "kv/store/snapshots/snapshot_stream.h"

struct machine {
	uint64_t read_work; /* units of work for reads and watches, which the next turn pays for */
	struct sim *sim;
	unsigned member;
	struct kv_store_loader *loader; /* while a snapshot is being loaded */
	uint64_t restored;		/* the entry that it is of, or the last one was */
};

extern const struct replicator_machine sim_machine_table;
struct machine *sim_machine_new(struct sim *sim, unsigned member);
/* Answers a request with this result. The answer names the leader, as raftd's does. */
void sim_machine_refuse(struct sim *sim, unsigned member, uint64_t ticket, int result);

void *sim_machine_snapshot_take(void *arg);
size_t sim_machine_snapshot_read(void *arg, void *snapshot, uint8_t *buf, size_t capacity);
void sim_machine_snapshot_free(void *arg, void *snapshot);
int sim_machine_restore_begin(void *arg, uint64_t index);
int sim_machine_restore_feed(void *arg, const uint8_t *buf, size_t len);
int sim_machine_restore_end(void *arg, bool success);

#endif
