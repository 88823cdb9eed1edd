/* Locks and prepares the data directory of a stopped member. */
#ifndef RAFT_KV_DAEMON_STORAGE_OFFLINE_DIRECTORY_H
#define RAFT_KV_DAEMON_STORAGE_OFFLINE_DIRECTORY_H

#include "daemon/storage/storage.h"

#define DIRECTORY_IN_USE "%s is in use by a running member. Stop the member first"

/* Keeps members from starting in the directory until *ret_fd is closed. *ret_fd is -1 if the directory has no readable lock file. Returns
 * false if a member is running there. */
bool directory_try_hold(const char *directory, int *ret_fd) __attribute__((warn_unused_result));
bool directory_is_in_use(const char *directory);
/* Takes the exclusive lock of a member, and creates the lock file if it is missing. Returns the descriptor that holds the lock, or a
 * negative errno, which is -EWOULDBLOCK if the directory is in use. */
int directory_lock(const char *directory) __attribute__((warn_unused_result));

/* Returns true if the storage or the replicator creates files with such a name. */
bool directory_is_member_file(const char *name);

/* Gives all files to the owner of the directory. The caller may run as root, and the member's user must be able to write the files.
 * Returns 0 or a negative errno. */
int directory_give_to_owner(const char *directory) __attribute__((warn_unused_result));

#endif
