/* Opens the directory of a sync, so that the owner of a parent folder cannot redirect its writes. */
#ifndef RAFT_KV_BRIDGE_SYNC_PLACE_H
#define RAFT_KV_BRIDGE_SYNC_PLACE_H

#include "bridge/sync/problem.h"
#include "common/base/fixed_string.h"

struct sync_place {
	int fd;
	struct fixed_string path; /* This absolute path appears in messages, and is passed to the check and the command. */
	struct fixed_string
		pinned; /* This path leads to the directory even after it was moved or replaced, so all file operations use it. */
};

/* Creates the directory if it is missing, and opens it. It follows only symbolic links that belong to root or to this user. The caller
 * closes the place in any case. */
int sync_place_open(struct sync_place *ret, const char *path, struct sync_problem *problem) __attribute__((warn_unused_result));
void sync_place_close(struct sync_place *place);
/* Returns true if the path still leads to the directory. */
bool sync_place_is_at(const struct sync_place *place, const char *path);

#endif
