/* Writes whole files so that readers see the old or the new contents, and never a part. The functions return 0 or a negative errno. */
#ifndef RAFT_KV_COMMON_FILES_ATOMIC_FILE_H
#define RAFT_KV_COMMON_FILES_ATOMIC_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct atomic_file {
	const void *bytes;
	size_t size;
	mode_t mode;  /* The file gets exactly these permissions. If this is 0, the umask decides. */
	bool durable; /* The call waits for the disk. Otherwise a power failure can leave an empty or truncated file. */
};

/* Writes PATH.new, and renames it to PATH. It overwrites what a killed writer has left, so a path must have one writer at a time. */
int atomic_file_replace(const char *path, const struct atomic_file *file) __attribute__((warn_unused_result));

/* This is the first step alone, for callers that check the file before they rename it or its directory. It fails with -EEXIST if the
 * path exists, even as a symbolic link, and leaves no file after any other error. */
int atomic_file_prepare(const char *path, const struct atomic_file *file) __attribute__((warn_unused_result));

/* Makes the creation, renaming or removal of `path` durable, by syncing the directory that contains it. */
int atomic_file_sync_parent(const char *path) __attribute__((warn_unused_result));

#endif
