/* The single pass of `raftctl sync`, which `connect` uses too. It prints its errors, and returns an exit status. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_SYNC_H
#define RAFT_KV_BRIDGE_SYNC_HOST_SYNC_H

#include "bridge/sync/settings.h"

/* Updates the files and reloads once. Sets *changed if it has done either. */
int sync_once(const struct sync_settings *settings, bool *changed) __attribute__((warn_unused_result));

#endif
