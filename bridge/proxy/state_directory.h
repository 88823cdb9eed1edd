/*
 * The state that the bridge saves in $STATE_DIRECTORY for its next start. Without that directory nothing is saved.
 *
 * - The members, because the configuration file of a host without members may be out of date by years.
 * - The id of its cluster, and the ids of the clusters that it has left.
 * - The lease to which locks are attached, so that a client that reconnects gets its lock back.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_STATE_DIRECTORY_H
#define RAFT_KV_BRIDGE_PROXY_STATE_DIRECTORY_H

#include "kv/client/engine/engine.h"
#include "kv/protocol/admin.h"

#include <stdbool.h>

/* Reads the saved members. Returns false if the file is missing, corrupt, or from another cluster. */
bool state_read_members(const char *cluster_name, struct kv_membership *ret_membership);
/* Applies saved_members_are_outdated to the saved members, if there are any. */
bool state_members_are_outdated(const char *cluster_name, const struct kv_membership *configured);
/* Returns true if the members were saved after `file` was last changed or copied here. */
bool state_members_are_newer(const char *file);
void state_write_members(const char *cluster_name, const struct kv_membership *membership, const struct kv_membership *configured);

struct cluster_ids state_read_cluster(const char *cluster_name); /* Returns zeros if nothing is saved. */
void state_write_cluster(const char *cluster_name, const struct cluster_ids *ids);

uint64_t state_read_lease(const char *cluster_name); /* Returns the lease id that the bridge saved before its restart, or 0. */
void state_write_lease(const char *cluster_name, uint64_t lease);

#endif
