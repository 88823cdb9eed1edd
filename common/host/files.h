/* Builds paths, and reads and writes small files. A written file appears completely or not at all, and a change survives a power cut once
 * its function has returned. All functions print their errors. */
#ifndef RAFT_KV_COMMON_HOST_FILES_H
#define RAFT_KV_COMMON_HOST_FILES_H

#include "common/host/shell_quote.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/types.h>

/* Returns the folder part of the path, including its final '/'. The result is "" if the path has no '/'. */
struct fixed_string path_folder(const char *path);
/* Returns the path of the file `name` in the folder of raft.conf. */
struct fixed_string path_beside(const char *config_path, const char *name);
bool path_exists(struct fixed_string path);

struct file_text {
	char *bytes; /* The owner frees the bytes, also after an error. */
	size_t len;
};

static inline void file_text_free(struct file_text *text)
{
	free(text->bytes);
}

/* What is written to the stream is in *text after file_text_close. Both functions end the program if memory is short. */
FILE *file_text_open(struct file_text *text);
void file_text_close(FILE *file);

struct new_file {
	const char *path;
	mode_t mode;	       /* The new file gets exactly these permissions, whatever the umask. */
	bool replace;	       /* If this is false, an existing file is an error. */
	bool keep_permissions; /* A replaced file keeps its owner and mode. */
	bool dry_run;	       /* Everything is checked, but the file is left as it is. */
	/* This optional callback validates the temporary file. The file gets its final name only if the callback returns CTL_OK. */
	int (*check)(void *arg, const char *path);
	void *arg;
};

/* Writes the text to a temporary file, validates that file, and then gives it its final name. If the path is a symbolic link, the
 * link stays and its target is written. A mount point cannot be replaced, and is rejected before the callback runs. */
int file_write(const struct new_file *file, const struct file_text *text) __attribute__((warn_unused_result));

/* Calls fsync on the path, if it exists, and on its parent directory, so that a creation, rename or deletion is durable. */
int file_make_durable(const char *path) __attribute__((warn_unused_result));

/* Deletes a file or an empty directory, if it exists. */
int file_remove(const char *path);

/* Deletes the temporary file that a killed file_write has left, which would make the next one fail. */
void file_remove_unfinished(const char *path);

/* Reads at most `max` bytes of the file and appends a NUL. Unlike text_file_read, it keeps every byte, as a copy or an edit must. */
int file_read(const char *path, size_t max, struct file_text *ret) __attribute__((warn_unused_result));

/* Returns true if the directory exists and is not empty. Hidden files and lost+found do not count. */
bool directory_has_files(const char *path);

/* Creates the directory if it is missing, and sets its mode in any case. */
int file_make_directory(const char *path, mode_t mode) __attribute__((warn_unused_result));

#endif
