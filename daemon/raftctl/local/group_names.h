/* The names of the Unix groups that give access to the bridge's sockets. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_GROUP_NAMES_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_GROUP_NAMES_H

#include "common/base/fixed_string.h"
#include "kv/format/app_table.h"

#define APP_ALL_KEYS_GROUP "raft-client"

static inline struct fixed_string app_group(const char *name)
{
	return string_format(KV_APP_GROUP_PREFIX "%s", name);
}

#endif
