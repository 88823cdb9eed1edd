/*
 * Reads and writes small files. A written file appears completely or not at all. All functions print their errors.
 */
#ifndef RAFT_KV_BRIDGE_RAFTCTL_FILES_H
#define RAFT_KV_BRIDGE_RAFTCTL_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/types.h>

#define FILES_PATH_MAX 4200u

struct new_file {
	const char *path;
	mode_t mode;  /* The new file gets exactly these permissions, whatever the umask. */
	bool replace; /* If this is false, an existing file is an error. */
	/* This optional callback validates the temporary file. The file gets its final name only if the callback returns CTL_OK. */
	int (*check)(void *arg, const char *path);
	void *arg;
};

/* Writes the text to a temporary file, validates that file, and then gives it its final name. */
int file_write(const struct new_file *file, const char *text, size_t len) __attribute__((warn_unused_result));

/* Reads at most `max` bytes of the file and appends a NUL. After CTL_OK the caller frees *ret_text. */
int file_read(const char *path, size_t max, char **ret_text, size_t *ret_len) __attribute__((warn_unused_result));

/* Creates the directory if it is missing, and sets its mode in any case. */
int file_make_directory(const char *path, mode_t mode) __attribute__((warn_unused_result));

/* Closes a stream from open_memstream, which may be NULL. Returns CTL_OK if the text is complete. */
int file_close_text(FILE *file) __attribute__((warn_unused_result));

#endif
