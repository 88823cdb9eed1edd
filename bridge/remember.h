/*
 * Remembers who the members are from one start of the bridge to the next, in the directory that the service manager gives
 * for that ($STATE_DIRECTORY): the configuration file of a host without members may be out of date by years. Without such
 * a directory nothing is remembered.
 */
#ifndef RAFT_KV_BRIDGE_REMEMBER_H
#define RAFT_KV_BRIDGE_REMEMBER_H

#include "kv/protocol/admin.h"

#include <stdbool.h>

/* False: nothing was remembered, it is damaged, or of another cluster. */
bool remember_read(const char *cluster_name, struct kv_membership *ret_membership);
/* The memory was written after this file last changed or was copied here. */
bool remember_is_newer(const char *file);
void remember_write(const char *cluster_name, const struct kv_membership *membership);

#endif
