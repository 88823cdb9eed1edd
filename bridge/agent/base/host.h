/* How this host appears in the catalog. The values do not change while the agent runs. */
#ifndef RAFT_KV_BRIDGE_AGENT_BASE_HOST_H
#define RAFT_KV_BRIDGE_AGENT_BASE_HOST_H

struct agent_host {
	const char *node;    /* the host's unique name */
	const char *address; /* the IP address at which other hosts reach it */
	const char *datacenter;
};

#endif
