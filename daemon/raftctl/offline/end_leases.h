/*
 * Ends the client leases that a restored or recovered cluster inherits. Their clients live in another history: one may have given up a lock
 * that this state still shows, and another may hold one that this state lacks. So no renewal must succeed, and the new cluster must not
 * start while a client can still rely on its last renewal. Endless leases stay, because their keys can be data.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_OFFLINE_END_LEASES_H
#define RAFT_KV_DAEMON_RAFTCTL_OFFLINE_END_LEASES_H

#include "kv/store/store.h"

/* Lists the leases whose holders the operator must stop, and then calls warn_of_unseen_holders. */
void warn_of_lock_holders(const struct kv_store *store);
/* Says what to do about the holders of locks that are newer than the data. */
void warn_of_unseen_holders(void);

/* Ends the leases, after sleeping for a minute if `waits` is set. The new cluster's log begins after `index`. */
void end_inherited_leases(struct kv_store *store, uint64_t index, bool waits);

#endif
