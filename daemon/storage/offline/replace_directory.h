/*
 * Replaces a data directory by a new directory. If the process or the host dies at any step, the member starts with the old files, with the
 * new files, or not at all. The member never starts with an empty or incomplete directory.
 *
 * An ordinary directory is swapped with the new directory atomically. A mount point cannot be swapped, so its files are moved. During the
 * move, a subdirectory named STORAGE_CLOSED_NAME keeps members from starting.
 */
#ifndef RAFT_KV_DAEMON_STORAGE_OFFLINE_REPLACE_DIRECTORY_H
#define RAFT_KV_DAEMON_STORAGE_OFFLINE_REPLACE_DIRECTORY_H

#include "common/base/fixed_string.h"

#include <stdbool.h>

/* The old files of a mount point stay inside it, in a subdirectory without the prefix "DIRECTORY.". */
enum aside_name {
	ASIDE_BEFORE_RECOVERY, /* DIRECTORY.before-recovery, which must not exist yet */
	ASIDE_NUMBERED,	       /* DIRECTORY.old-N, where N is higher than in all existing names */
	/* DIRECTORY/old-N, as for a mount point. This needs no permission for the parent, and only the member's own files are moved. */
	ASIDE_INSIDE,
};

struct replacement {
	const char *directory;
	enum aside_name name;
	bool in_place;
	struct fixed_string fresh; /* The caller writes the new files into this empty directory. */
	struct fixed_string aside; /* The old files are moved to this directory. */
	struct fixed_string error; /* After a function has returned a negative errno, this is its message. */
};

/* Creates the directory for the new files on the same file system, after removing the remains of an interrupted attempt. */
int replace_begin(const char *directory, enum aside_name name, struct replacement *ret) __attribute__((warn_unused_result));
int replace_finish(struct replacement *replacement) __attribute__((warn_unused_result));
/* Removes the new files. Call this instead of replace_finish after a failure. */
void replace_cancel(const struct replacement *replacement);

/* Returns true if replace_finish was interrupted while it moved files. No member can start in such a directory. */
bool replace_is_interrupted(const char *directory);
/* Moves the remaining files after an interruption. ret->aside gets the directory with the old files. */
int replace_resume(const char *directory, enum aside_name name, struct replacement *ret) __attribute__((warn_unused_result));

/* Returns the numbered directory with the newest old files, or "" if there is none. */
struct fixed_string replace_find_newest_aside(const char *directory);
/* Returns true if a replacement would move any file aside. */
bool replace_has_old_files(const char *directory);

#endif
