/*
 * Keeps two commands from editing raft.conf at once. A command takes the lock before it reads the file, and keeps it until raftctl exits.
 *
 * The lock is on folders, because an edit replaces the file. An edit locks the folder of raft.conf, and private/ if that exists. A repair
 * locks only private/ if it exists, because any user can lock the other folder and must not be able to prevent a repair.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_LOCK_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_CONF_LOCK_H

#include "daemon/raftctl/cluster/ctl.h"

/* Waits for another command for at most --timeout. It fails at once if this user cannot change raft.conf. */
int conf_lock(const struct ctl *ctl) __attribute__((warn_unused_result));
/* Works like conf_lock, but also succeeds for a user who can only read raft.conf. */
int conf_lock_if_allowed(const struct ctl *ctl) __attribute__((warn_unused_result));
/* Takes the lock for restore, recover or rejoin, and waits for it without a limit. */
int conf_lock_for_repair(const char *config_path) __attribute__((warn_unused_result));

#endif
