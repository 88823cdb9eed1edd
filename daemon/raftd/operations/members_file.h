/* Saves the membership in the data directory, so that raftctl finds the others while this member is down. raftd never reads the file. */
#ifndef RAFT_KV_DAEMON_RAFTD_OPERATIONS_MEMBERS_FILE_H
#define RAFT_KV_DAEMON_RAFTD_OPERATIONS_MEMBERS_FILE_H

#include "daemon/raftd/member.h"
#include "kv/client/links/saved_members.h"

struct members_file {
	const struct member *member;
	struct saved_members saved;
};

void members_file_init(struct members_file *file, const struct member *member);
void members_file_tick(struct members_file *file);

#endif
