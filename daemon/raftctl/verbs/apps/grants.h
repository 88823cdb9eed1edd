/* Collects this host's grants for `raftctl app list`: the users in each application's group, and the units that name that group. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_GRANTS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_GRANTS_H

#include "daemon/raftctl/cluster/ctl.h"

#include <limits.h>

struct app_grant {
	char application[KV_APP_NAME_MAX + 1];
	char who[NAME_MAX + 1];
};

struct app_grants {
	struct app_grant *rows; /* The rows are sorted and unique. The caller frees them. */
	size_t n;
};

/* Prints a warning if systemd cannot be asked. */
struct app_grants app_grants_collect(void);

#endif
