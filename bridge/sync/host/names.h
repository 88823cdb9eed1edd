/* The units, the directory and the group that belong to the connection of a service. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_NAMES_H
#define RAFT_KV_BRIDGE_SYNC_HOST_NAMES_H

#include "bridge/sync/permissions.h"
#include "common/base/fixed_string.h"

#define SYNC_ROOT "/var/lib/raft-sync"
#define SYNC_UNIT_PREFIX "raft-sync@"

struct sync_names {
	struct fixed_string service, sync_unit, directory, group;
};

/* The name may end in .service. Returns false if it cannot be the name of a service. */
bool sync_names_of_service(const char *name, struct sync_names *ret);
/* Returns true if the directory is that of a connected service. */
bool sync_names_of_directory(const char *directory, struct sync_names *ret);
/* Gives the connection's group to files that have no owner of their own, provided that the group exists. */
void sync_names_set_group(const struct sync_names *names, struct sync_permissions *permissions);

#endif
