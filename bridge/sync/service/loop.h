/* `raftctl sync` as a service. It reaches the world only through its port. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_LOOP_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_LOOP_H

#include "bridge/sync/service/port.h"
#include "bridge/sync/settings.h"

/* The process may be ended at any point, and the loop holds no memory that would have to be freed. */
_Noreturn void sync_loop(struct sync_port *port, const struct sync_settings *settings);

#endif
