/* Replaces a file from a thread, so that a slow disk does not block an event loop. Each write has a thread of its own. */
#ifndef RAFT_KV_COMMON_FILES_BACKGROUND_FILE_H
#define RAFT_KV_COMMON_FILES_BACKGROUND_FILE_H

#include "common/files/atomic_file.h"

#include <limits.h>
#include <pthread.h>

/* A zeroed structure is idle. It must keep its address during a write. */
struct background_file {
	bool is_writing; /* A write has started, and neither background_file_poll nor background_file_wait has returned its result yet. */
	bool has_thread;
	pthread_t thread;
	/* While a thread exists, only that thread may change the following fields. */
	char path[PATH_MAX];
	struct atomic_file contents;
	int result;
};

/* Starts a write, and takes over contents.bytes, which must come from malloc. The previous write must have returned its result. */
void background_file_start(struct background_file *file, const char *thread_name, const char *path, struct atomic_file contents);

/* Both functions return true once for each write that has ended, with 0 or a negative errno in *ret_result. Only the second blocks. */
bool background_file_poll(struct background_file *file, int *ret_result);
bool background_file_wait(struct background_file *file, int *ret_result);

#endif
