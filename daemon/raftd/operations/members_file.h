/* Saves the membership in the data directory, so that raftctl finds the others while this member is down. raftd never reads the file. */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_MEMBERS_FILE_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_MEMBERS_FILE_H

#include "common/files/background_file.h"
#include "daemon/raftd/member.h"
#include "kv/client/links/saved_members.h"

struct members_file {
	const struct member *member;
	uint64_t retry_us;	       /* when a failed write is repeated, or 0 */
	struct background_file writer; /* A thread writes the file, so that a slow disk delays no heartbeat. */
	struct saved_members saved;
	char path[CONFIG_PATH_MAX + sizeof "/" SAVED_MEMBERS_NAME];
	char cluster_name[CONFIG_NAME_MAX + 1];
};

void members_file_init(struct members_file *file, const struct member *member);
void members_file_tick(struct members_file *file);
/* Waits for a write in progress. Call this while the data directory is still locked. */
void members_file_fini(struct members_file *file);

#endif
