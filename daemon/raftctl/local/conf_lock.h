/*
 * Keeps two commands from editing raft.conf at once. A command takes the lock before it reads the text that it edits, and keeps the lock
 * until it ends.
 *
 * The lock is a file beside raft.conf that only its owner can open. Any user could lock raft.conf or its folder, and could so prevent a
 * repair, or the first credentials of a new package.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_LOCK_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_LOCK_H

#include "daemon/raftctl/cluster/ctl.h"

/* Waits for another command for at most --timeout. A user who cannot create the lock file cannot replace raft.conf either, and goes on
 * without the lock. */
int conf_lock(const struct ctl *ctl) __attribute__((warn_unused_result));
/* Works like conf_lock, but fails for such a user. */
int conf_lock_writable(const struct ctl *ctl) __attribute__((warn_unused_result));
/* Deletes the lock file, if this process has the lock. The file that a killed command leaves does no harm. */
void conf_unlock(const struct ctl *ctl);

#endif
