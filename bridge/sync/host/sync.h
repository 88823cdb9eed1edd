/* Runs a sync on a real host. Both functions print their errors, and return an exit status. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_SYNC_H
#define RAFT_KV_BRIDGE_SYNC_HOST_SYNC_H

#include "bridge/sync/settings.h"

/* Updates the files and reloads once. Sets *changed if it has done either. */
int sync_once(const struct sync_settings *settings, bool *changed) __attribute__((warn_unused_result));
/* Runs until a signal ends the process. It returns only if the directory cannot be used. */
int sync_serve(const struct sync_settings *settings);

#endif
