/* The functions of this folder that replicator.c calls. README.md describes the design. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_RECOVERY_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_RECOVERY_H

#include "daemon/replicator/state.h"

/* backup.c -------------------------------------------------------------------------------------------- */

/* Continues the backup, if there is one. Returns when the next call is due, or UINT64_MAX. */
uint64_t replica_tick_backup(struct replicator *replica);
/* Abandons the backup, if there is one, and does not notify the program. */
void replica_backup_fini(struct replicator *replica);

/* repair.c -------------------------------------------------------------------------------------------- */

/* Restores the backup into the directory, or recovers the directory's own data if backup_path is NULL. `options` are those with which the
 * member would start. Returns what replicator_restore and replicator_recover return. */
int replica_repair(const struct replica_options *options, const char *directory, const char *backup_path, char *message)
	__attribute__((warn_unused_result));

#endif
