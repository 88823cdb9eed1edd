/*
 * Finds a client's application from its groups. Only /etc/group is read, because a directory service could block the event loop. A changed
 * file is read again before the next client is identified, so a new group needs no reload.
 */
#ifndef RAFT_KV_BRIDGE_SHARED_APP_GROUPS_H
#define RAFT_KV_BRIDGE_SHARED_APP_GROUPS_H

#include "kv/format/app_table.h"

#include <sys/stat.h>

struct app_group {
	gid_t gid;
	char name[KV_APP_NAME_MAX + 1]; /* the application's name */
};

/* Zero-initialise. */
struct app_groups {
	struct app_group *all;
	size_t n;
	struct stat file; /* the file from which the groups were read */
};

/* Returns the number of applications to which the peer of a Unix socket belongs, or a negative errno. If its primary group is that of an
 * application, its other groups do not count. *ret_name is one of the applications, and is valid until the next call. */
int app_groups_identify(struct app_groups *groups, int fd, const char **ret_name);
void app_groups_fini(struct app_groups *groups);

#endif
