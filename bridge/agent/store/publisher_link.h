/* Runs a publisher in the event loop, with a connection of its own to the bridge. */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_LINK_H
#define RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_LINK_H

#include "bridge/agent/store/publisher.h"

struct publisher_link {
	struct publisher *publisher;
	struct link_queue queue;
	struct event *timer;
};

/* The link must keep its address. */
void publisher_link_init(struct publisher_link *link, const struct bridge_address *bridge, const struct agent_host *host,
			 const char *token);
/* Returns why this host's services are not published, or NULL. */
const char *publisher_link_problem(const struct publisher_link *link, uint64_t now_ms);

#endif
