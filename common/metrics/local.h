/*
 * The local socket is a second metrics endpoint, from which the host's monitoring port fetches a program's metrics. It is always open under
 * systemd, so that `raftctl monitor` has to restart nothing. Only the program's own user, root and the user raft-monitor can connect.
 */
#ifndef RAFT_KV_COMMON_METRICS_LOCAL_H
#define RAFT_KV_COMMON_METRICS_LOCAL_H

#include "common/metrics/endpoint.h"

/* Opens the socket that the variable RAFT_MONITOR_SOCKET names, in place of the options' address. Returns NULL if the variable is not set,
 * or after logging an error, because a program must run without its metrics, too. */
struct metrics_endpoint *metrics_local_open(struct metrics_endpoint_options options);

#endif
