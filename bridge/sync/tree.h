/* Writes, compares, observes and removes a tree of files. */
#ifndef RAFT_KV_BRIDGE_SYNC_TREE_H
#define RAFT_KV_BRIDGE_SYNC_TREE_H

#include "bridge/sync/keys.h"
#include "bridge/sync/permissions.h"
#include "common/base/fixed_string.h"

/* Creates a folder whatever the umask is, and gives the group to it and to all that is created in it. Returns 0 or a negative errno. */
int sync_tree_create(const char *root, const struct sync_permissions *permissions) __attribute__((warn_unused_result));
/* Creates the folder `root` with the files, and waits until they are durable. A file that is the same in the tree `previous`, which need
 * not exist, keeps its time. Returns 0 or a negative errno. */
int sync_tree_write(struct fixed_string root, struct fixed_string previous, const struct sync_list *files,
		    const struct sync_permissions *permissions) __attribute__((warn_unused_result));
/* Returns true if the folder has exactly these files, and if they have the permissions, provided that those are strict. */
bool sync_tree_equals(struct fixed_string root, const struct sync_list *files, const struct sync_permissions *permissions);
/* Returns true if each of the files has its content, whatever else the folder has. */
bool sync_tree_contains(struct fixed_string root, const struct sync_list *files);
/* Returns a number that changes with each change in the tree. It reads no file. */
uint64_t sync_tree_stamp(struct fixed_string root);
/* Returns true if all in `root` has the owner, group and mode of its counterpart in `model`. A file without one needs the permissions. */
bool sync_tree_has_same_access(struct fixed_string root, struct fixed_string model, const struct sync_permissions *permissions);
/* Removes as much as it can, without following links or entering other file systems. */
void sync_tree_remove(struct fixed_string root);

/* Begins to observe whether any process opens a file of the tree. Returns a descriptor, or -1 if the tree cannot be observed. */
int sync_tree_observe(struct fixed_string root);
/* Closes that descriptor. Returns true if the tree has files, and none of them was opened. */
bool sync_tree_stayed_unread(int observer);

#endif
