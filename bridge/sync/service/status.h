/* Says what the service has. The same text goes to systemd, and from there to `health`, and into the record for `connect --list`. */
#ifndef RAFT_KV_BRIDGE_SYNC_SERVICE_STATUS_H
#define RAFT_KV_BRIDGE_SYNC_SERVICE_STATUS_H

#include "bridge/sync/problem.h"

#include <stdbool.h>

/* A status begins with these words exactly if the files equal the prefix, the service has loaded them, and it has not failed. */
#define SYNC_UP_TO_DATE "up to date"

struct sync_server;

/* Returns true if the status says SYNC_UP_TO_DATE. */
bool sync_describe(const struct sync_server *server, struct sync_problem *ret_status);
const char *sync_describe_files(const struct sync_server *server);

#endif
