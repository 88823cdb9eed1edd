/*
 * Files that a command writes: a file is there as a whole or not at all. Errors are reported.
 */
#ifndef RAFTCTL_FILES_H
#define RAFTCTL_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/types.h>

#define FILES_PATH_MAX 4200u

struct new_file {
	const char *path;
	mode_t mode;  /* whatever the umask */
	bool replace; /* an existing file is replaced; else it is refused */
	/* Looks at the file before it gets its name. CTL_OK, or what it reported. NULL: no look is needed. */
	int (*check)(void *arg, const char *path);
	void *arg;
};

/* Writes the text under a temporary name, checks it, and gives it its name. */
int file_write(const struct new_file *file, const char *text, size_t len) __attribute__((warn_unused_result));

/* The first `max` bytes of a file, with a NUL after them. CTL_OK: *ret_text is to be freed. */
int file_read(const char *path, size_t max, char **ret_text, size_t *ret_len) __attribute__((warn_unused_result));

/* A directory with exactly this mode. One that exists gets it, too. */
int file_make_directory(const char *path, mode_t mode) __attribute__((warn_unused_result));

/* Closes a stream from open_memstream, which may be NULL. Returns CTL_OK if the text is complete. */
int file_close_text(FILE *file) __attribute__((warn_unused_result));

#endif
