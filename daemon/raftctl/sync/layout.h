/* The folders in which sync keeps its own keys. README.md shows their values. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_SYNC_LAYOUT_H
#define RAFT_KV_DAEMON_RAFTCTL_SYNC_LAYOUT_H

#include "kv/store/http/layout.h"

#define SYNC_RECORD_FOLDER KV_HTTP_SYNC_FOLDER "hosts/"
#define SYNC_TURN_FOLDER KV_HTTP_SYNC_FOLDER "turns/"
#define SYNC_TURN_PREFIX_SIZE_MAX (KV_KEY_SIZE_MAX - (sizeof SYNC_TURN_FOLDER - 1))

#endif
