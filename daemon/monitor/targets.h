/* Finds the programs of this host that have metrics. A target has the name of its unit without the suffix, such as raft@1. */
#ifndef RAFT_KV_DAEMON_MONITOR_TARGETS_H
#define RAFT_KV_DAEMON_MONITOR_TARGETS_H

#include "common/base/fixed_string.h"

#define TARGET_BRIDGE "raft-bridge"

struct monitor_target {
	struct fixed_string name;
	const char *job; /* The alerting rules tell the kinds of programs apart by this label. */
};

/* Visits each program that is enabled or running. An enabled program thus stays a target while it is down, and raises an alert. */
void targets_visit(void (*visit)(void *arg, const struct monitor_target *target), void *arg);
/* Returns the path of the target's local socket, or "" if no program can have this name. */
struct fixed_string targets_socket_path(const char *name);

#endif
