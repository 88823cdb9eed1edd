/* The versions in DIR, and the link that selects one of them. README.md shows the layout. */
#ifndef RAFT_KV_BRIDGE_SYNC_DIRECTORY_H
#define RAFT_KV_BRIDGE_SYNC_DIRECTORY_H

#include "bridge/sync/place.h"
#include "bridge/sync/settings.h"

#define SYNC_CURRENT "current"

struct sync_directory {
	const struct sync_settings *settings;
	struct sync_place place;
	int lock;
	uint64_t version;	/* This is the version that the link selects, or 0. The candidate has the next number. */
	uint64_t restricted_at; /* While this version is current, the previous one is known to give no wider access. */
};

/* Creates the directory if necessary, and locks it. The caller closes it in any case. */
int sync_directory_open(struct sync_directory *ret, const struct sync_settings *settings, struct sync_problem *problem)
	__attribute__((warn_unused_result));
/* Opens the directory anew if it was deleted, emptied or replaced, and follows a link that somebody has changed. */
int sync_directory_refresh(struct sync_directory *directory, struct sync_problem *problem) __attribute__((warn_unused_result));
void sync_directory_close(struct sync_directory *directory);

/* Returns true if the directory has files, and they are from this prefix. Releases up to 1.1 have recorded none, so any prefix fits. */
bool sync_directory_has_prefix(const struct sync_directory *directory);
void sync_directory_record_prefix(const struct sync_directory *directory);

/* These functions describe the current version. */
bool sync_directory_has_files(const struct sync_directory *directory);
bool sync_directory_equals(const struct sync_directory *directory, const struct sync_contents *contents);
bool sync_directory_contains(const struct sync_directory *directory, const struct sync_contents *contents);
uint64_t sync_directory_stamp(const struct sync_directory *directory);
size_t sync_directory_count_lost(const struct sync_directory *directory, const struct sync_keys *keys);
bool sync_directory_needs_reload(const struct sync_directory *directory);

/* Writes the candidate, and waits until it is durable. */
int sync_directory_prepare(struct sync_directory *directory, const struct sync_contents *contents, struct sync_problem *problem)
	__attribute__((warn_unused_result));
/* Returns the absolute path of the next version, which the check tests before it becomes current. */
struct fixed_string sync_directory_candidate(const struct sync_directory *directory);
/* Between these two calls, that path stays valid while the candidate is mounted over the directory. *ret_observer comes from
 * sync_tree_observe. */
int sync_directory_begin_check(const struct sync_directory *directory, int *ret_observer, struct sync_problem *problem)
	__attribute__((warn_unused_result));
void sync_directory_end_check(const struct sync_directory *directory);
/* Makes the candidate the current version. */
int sync_directory_switch(struct sync_directory *directory, struct sync_problem *problem) __attribute__((warn_unused_result));
/* Notes that a reload is pending, and remembers the unit's invocation at the first call. Returns true if it has another one now, which has
 * the current files. */
bool sync_directory_track_invocation(const struct sync_directory *directory, const char *invocation);
void sync_directory_record_reload(const struct sync_directory *directory);
/* The marker in the directory at `path` holds the debt of service/debt.h. Reading returns false if there is none, and the empty text
 * deletes it. */
bool sync_directory_read_marker(const char *path, struct fixed_string *ret);
void sync_directory_write_marker(const char *path, const char *text);
/* Removes all versions but the current one, and the previous one, in which a reader may still be. If its permissions differ from
 * those of the current one, it is closed to other users. */
void sync_directory_prune(struct sync_directory *directory);

#endif
