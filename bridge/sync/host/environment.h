/* The port of a real host, whose functions service/port.h declares. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_ENVIRONMENT_H
#define RAFT_KV_BRIDGE_SYNC_HOST_ENVIRONMENT_H

#include "bridge/sync/host/record.h"
#include "bridge/sync/host/turn_key.h"
#include "bridge/sync/mirror.h"
#include "bridge/sync/service/port.h"

struct sync_port {
	const struct sync_settings *settings;
	struct sync_mirror mirror;
	struct sync_turn_key turn_key;
	struct sync_reporter reporter;
	bool keeps_record;
	bool logs_switches; /* A single pass prints its own result instead. */
};

/* Opens and locks the directory, and prints what is wrong. The caller closes the port in any case. */
int sync_port_open(struct sync_port *ret, const struct sync_settings *settings) __attribute__((warn_unused_result));
void sync_port_close(struct sync_port *port);

#endif
