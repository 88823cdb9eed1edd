/*
 * What one start of the bridge leaves for the next in $STATE_DIRECTORY. Without that directory nothing is remembered.
 *
 * - The members, because the configuration file of a host without members may be out of date by years.
 * - The id of its cluster, and of those that it has left.
 * - The lease to which held keys are attached, so that a client that reconnects gets its key back.
 */
#ifndef RAFT_KV_BRIDGE_STATE_DIRECTORY_H
#define RAFT_KV_BRIDGE_STATE_DIRECTORY_H

#include "kv/client/engine/engine.h"
#include "kv/protocol/admin.h"

#include <stdbool.h>

/* Reads the remembered members. Returns false if the file is missing, damaged, or from another cluster. */
bool remember_read(const char *cluster_name, struct kv_membership *ret_membership);
/* Returns true if the members were remembered while the configuration file had other addresses than `configured`. The host may then be
 * a clone, and the remembered members those of the original. */
bool remember_is_outdated(const char *cluster_name, const struct kv_membership *configured);
/* Returns true if the members were remembered after `file` was last changed or copied here. */
bool remember_is_newer(const char *file);
void remember_write(const char *cluster_name, const struct kv_membership *membership, const struct kv_membership *configured);

struct cluster_ids remember_cluster_read(const char *cluster_name); /* Returns zeros if nothing is remembered. */
void remember_cluster_write(const char *cluster_name, const struct cluster_ids *ids);

uint64_t remember_lease_read(const char *cluster_name); /* Returns the lease id that the bridge saved before its restart, or 0. */
void remember_lease_write(const char *cluster_name, uint64_t lease);

#endif
