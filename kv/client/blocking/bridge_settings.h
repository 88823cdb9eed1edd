/* Says how a blocking connection reaches the bridge on this host. */
#ifndef RAFT_KV_KV_CLIENT_BLOCKING_BRIDGE_SETTINGS_H
#define RAFT_KV_KV_CLIENT_BLOCKING_BRIDGE_SETTINGS_H

#include <stdint.h>

struct bridge_settings {
	const char *socket_path; /* If this is NULL, raft.conf names the socket. That file is read again for each connection. */
	const char *config_path;
	uint64_t timeout_ms; /* Callers pass this to connection_limit, unless their request has a limit of its own. */
};

#endif
