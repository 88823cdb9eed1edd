/*
 * Finds the waiting watch requests that may want a change, at a cost that does not grow with the number of the others. Comparing each
 * change with all their prefixes would take much longer than applying it, and the search has no budget of its own.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_PREFIX_INDEX_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_PREFIX_INDEX_H

#include "kv/protocol/watch.h"

#include <sys/queue.h>

#define PREFIX_INDEX_BUCKETS 16384u

/* The part of the index that belongs to one request. It has a node for each prefix, and one for KV_WATCH_MESSAGES. */
struct prefix_nodes {
	unsigned n;
	struct prefix_node {
		LIST_ENTRY(prefix_node) in_bucket;
		void *owner;
		uint64_t hash;
		uint16_t size;
	} nodes[KV_WATCH_PREFIXES_MAX + 1];
};

/* The index is empty if it is filled with zeros. */
struct prefix_index {
	LIST_HEAD(prefix_bucket, prefix_node) buckets[PREFIX_INDEX_BUCKETS];
	uint32_t n, n_of_size[KV_KEY_SIZE_MAX + 1]; /* the number of all nodes, and of those for each size of prefix */
};

void prefix_index_add(struct prefix_index *index, struct prefix_nodes *nodes, const struct kv_watch *watch, void *owner);
void prefix_index_remove(struct prefix_index *index, struct prefix_nodes *nodes);
/* Calls `visit` at least once with the owner of each request that wants the event, and rarely with others. Returns the work done, in key
 * comparisons. */
uint64_t prefix_index_find(const struct prefix_index *index, const struct kv_event *event,
			   void (*visit)(void *arg, void *owner, const struct kv_event *event), void *arg);

#endif
