/* Remembers in the data directory when the cluster was last backed up, so that `raftctl health` can warn of a cluster without a backup. */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_BACKUP_RECORD_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_BACKUP_RECORD_H

#include "common/files/background_file.h"
#include "daemon/raftd/member.h"
#include "kv/protocol/backup.h"

/* The file has the two times as decimal numbers on one line. They are in seconds since 1970. */
struct backup_record {
	const struct member *member;
	uint64_t last_s;	  /* when raftctl last reported a stored backup, or 0 */
	uint64_t complete_from_s; /* Before this time, the cluster may have a backup that this member has never heard of. */
	bool is_unsaved;
	struct background_file writer;
	char path[CONFIG_PATH_MAX + sizeof "/" KV_BACKUP_RECORD_NAME];
};

/* Reads the file. Call this once the replicator has opened the data directory. */
void backup_record_open(struct backup_record *record, const struct member *member);
void backup_record_add(struct backup_record *record);
/* Returns true if no backup was reported in the last eight days. A member that may have missed earlier reports, as after a restore, first
 * waits for that long. */
bool backup_record_is_overdue(const struct backup_record *record);
void backup_record_tick(struct backup_record *record);
/* Waits until the time of the last backup is written to its file. Call this before the data directory is unlocked. */
void backup_record_close(struct backup_record *record);

#endif
