/* Writes, compares and removes a tree of files. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_TREE_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_TREE_H

#include "daemon/raftctl/files.h"
#include "daemon/raftctl/sync/keys.h"

#define SYNC_FILE_MODE 0640
#define SYNC_FOLDER_MODE 0750

/* An earlier tree, which need not exist. A new tree shares those of its files that are unchanged and have this group. */
struct sync_donor {
	struct path root;
	gid_t group;
};

/* Creates a folder whatever the umask is, and gives the group to it and to all that is created in it. Returns 0 or a negative errno. */
int sync_tree_create(const char *root, gid_t group) __attribute__((warn_unused_result));
/* Creates the folder `root` with the files, and waits until they are durable. Returns 0 or a negative errno. */
int sync_tree_write(struct path root, const struct sync_donor *donor, const struct sync_list *files) __attribute__((warn_unused_result));
/* Returns true if the folder has exactly these files. */
bool sync_tree_equals(struct path root, const struct sync_list *files);
/* Removes as much as it can, without following links or entering other file systems. */
void sync_tree_remove(struct path root);

#endif
