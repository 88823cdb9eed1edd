/* Writes a backup file from a thread, so that a slow destination delays no heartbeat. The file gets its name only when it is durable. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_OUTPUT_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_OUTPUT_H

#include "common/base/fixed_string.h"

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct backup_output {
	bool is_writing;
	pthread_t thread;
	/* While is_writing is true, only the thread may use the following fields. */
	struct fixed_string path, temporary;
	uint64_t member_id;
	int fd;
	int result; /* 0 or a negative errno, which is -EINVAL if the path is no regular file, and -EEXIST if it is a member's file */
	const uint8_t *bytes;
	size_t size;
	bool is_last;
};

/* The temporary file has the member's id in its name, because the members of one host may back up to the same path. */
void backup_output_init(struct backup_output *ret, const char *path, uint64_t member_id);
/* Begins to append the bytes, which must not change meanwhile. The last write also syncs and renames the file. */
void backup_output_write(struct backup_output *output, const uint8_t *bytes, size_t size, bool is_last);
/* Returns true if no write is under way. */
bool backup_output_poll(struct backup_output *output);
/* Waits for the write under way, and removes an unfinished file. */
void backup_output_close(struct backup_output *output);

#endif
