/* Reads and verifies the files that `raftctl backup` writes. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_OFFLINE_BACKUP_FILE_H
#define RAFT_KV_DAEMON_RAFTCTL_OFFLINE_BACKUP_FILE_H

#include "kv/protocol/backup.h"
#include "kv/store/store.h"

/* Reads a backup from `path`, or from standard input if that is "-", and prints any error. Returns CTL_FAILED if the file cannot be used.
 * After CTL_OK the caller frees *ret_store. If ret_store is NULL, only the size and the checksum are verified. */
int ctl_read_backup(const char *path, struct kv_backup_header *ret_header, struct kv_store **ret_store) __attribute__((warn_unused_result));

struct ctl;
/* Implements `raftctl check FILE`. */
int ctl_check_backup(struct ctl *ctl);

#endif
