/* Says who may read the files. The folders always belong to the user who runs sync, because their owner could redirect its writes. */
#ifndef RAFT_KV_BRIDGE_SYNC_PERMISSIONS_H
#define RAFT_KV_BRIDGE_SYNC_PERMISSIONS_H

#include <stdbool.h>
#include <sys/types.h>

struct sync_permissions {
	uid_t owner;
	gid_t group;
	mode_t file_mode, folder_mode;
	bool has_owner; /* --owner was given. If not, the files belong to the user who runs sync. */
	bool has_group; /* `group` is set. If not, the files inherit the group of the directory. */
	bool is_strict; /* Sync rewrites files whose owner or mode differs. If not, it compares only their contents. */
};

/* Reads the values of --owner and --mode, which may be NULL, and prints what is wrong. */
int sync_permissions_read(const char *owner, const char *mode, struct sync_permissions *ret) __attribute__((warn_unused_result));

#endif
