/* Encodes a history as a backup file, and reads it back. README.md describes the format. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_CODEC_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_BACKUP_CODEC_H

#include "daemon/replicator/recovery/history.h"

#include <stdio.h>

/* Both functions return the number of bytes that they have written to `buf`. *checksum links each part to the previous one. */
size_t backup_encode_beginning(const struct member_history *history, uint64_t *ret_checksum, uint8_t *buf);
size_t backup_encode_part(const struct raft_entry *part, uint64_t *checksum, uint8_t *buf);

/* The caller sets the first three fields. */
struct backup_reader {
	FILE *file;
	const char *path;
	char *message; /* REPLICATOR_MESSAGE_MAX bytes, for the text of an error */
	uint64_t offset, checksum;
	uint8_t buf[BACKUP_PART_HEADER_SIZE + RAFT_ENTRY_SIZE_MAX];
};

/* Both functions return 0, REPLICATOR_E_DAMAGED, REPLICATOR_E_LEVEL or a negative errno. */
int backup_read_summary(struct backup_reader *reader, struct member_history *ret) __attribute__((warn_unused_result));
/* Verifies the rest of the file, passes each part to `visit`, and returns its result if that is not 0. */
int backup_read_parts(struct backup_reader *reader, const struct member_history *history, history_visit *visit, void *arg)
	__attribute__((warn_unused_result));

#endif
