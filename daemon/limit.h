/*
 * The memory of the state: its limit, the other states that the process holds, and the heap. All members hold the same state, so without a
 * limit they would run out of memory together. The leader accepts only writes that fit (admission.h).
 *
 * What this must not know: clients.
 */
#ifndef RAFT_KV_DAEMON_LIMIT_H
#define RAFT_KV_DAEMON_LIMIT_H

#include "daemon/member.h"
#include "kv/store/pack.h"
#include "kv/store/pins.h"

struct limit {
	struct member *member;
	uint64_t store_max;
	uint64_t bearable_bytes; /* the largest store that the host has memory for */
	uint64_t checked_bytes;	 /* of the store when the host's memory was last looked at */
	bool full_logged;
	bool lacks_memory;		/* the process must stop, and the journal says how much memory it needs */
	struct kv_pins pins;		/* states of dumps and backups under way */
	struct kv_store_loader *loader; /* the state of a snapshot that is being loaded; NULL: none */
	struct kv_garbage garbage;	/* states that are no longer needed */
	enum { HEAP_IDLE, HEAP_PACKS, HEAP_RELEASES } heap_work;
	struct kv_pack pack;
	void *released;		 /* a list of blocks whose pages were given back */
	uint64_t least_unused;	 /* resident bytes outside the store, since the last packing began */
	uint64_t look_at_effort; /* kv_store_effort at which the resident bytes are read again */
};

/* Once, before there are threads. */
void limit_prepare_heap(void);
/* Call it often while the store grows. It is cheap unless the heap has grown. */
void limit_follow_heap(void);

void limit_init(struct limit *limit, struct member *member);
void limit_fini(struct limit *limit);
/* Takes store_max from the configuration, or from the host's memory. */
void limit_configure(struct limit *limit);
/* Both may set lacks_memory: when the log has made the store too large for the host, and when the loader has ended with KV_LOAD_MEMORY. */
void limit_judge_store(struct limit *limit);
void limit_judge_snapshot(struct limit *limit);
uint64_t limit_alarms(const struct limit *limit); /* bits of enum kv_alarm */
/* Tells the journal of a full store. Frees a piece of the garbage, or packs a piece of the store if the heap has many holes. */
uint64_t limit_tend(struct limit *limit);

#endif
