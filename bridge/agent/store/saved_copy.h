/* Keeps the other hosts' instances in a file, so that an agent can start and answer without a quorum. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_SAVED_COPY_H
#define RAFT_KV_BRIDGE_AGENT_STORE_SAVED_COPY_H

#include "bridge/agent/copy/copy.h"
#include "common/files/background_file.h"

struct saved_copy {
	struct catalog_copy *copy;
	char path[PATH_MAX];
	uint64_t n_saved_changes; /* the result of copy_count_changes for the copy that the file has, or will have after the write */
	uint64_t next_write_ms;
	struct background_file writer;
};

/* Reads the file into the copy, if there is one. The structure must keep its address. */
void saved_copy_load(struct saved_copy *saved, const char *state_folder, struct catalog_copy *copy);
/* Starts to save the copy if it has changed, unless the last write was too recent for its size. */
void saved_copy_tick(struct saved_copy *saved, uint64_t now_ms);
void saved_copy_flush(struct saved_copy *saved); /* Saves the last changes, and waits for the disk. */

/* These two functions define the file's format. saved_copy_read returns false if the file is corrupt. The copy then has the instances
 * before the corruption, but does not count as known. */
bool saved_copy_read(FILE *file, struct catalog_copy *copy);
void saved_copy_write(FILE *file, const struct catalog_copy *copy);

#endif
