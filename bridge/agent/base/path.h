/* Names a file in one of the agent's folders. */
#ifndef RAFT_KV_BRIDGE_AGENT_BASE_PATH_H
#define RAFT_KV_BRIDGE_AGENT_BASE_PATH_H

#include <limits.h>
#include <stdio.h>

static inline const char *path_join(char ret_path[PATH_MAX], const char *folder, const char *name)
{
	(void)snprintf(ret_path, PATH_MAX, "%s/%s", folder, name);
	return ret_path;
}

#endif
