/* Turns a local service into its record, and passes that record to the copy and the publisher. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_ANNOUNCE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_ANNOUNCE_H

#include "bridge/agent/copy/copy.h"
#include "bridge/agent/local/drains.h"
#include "bridge/agent/local/service.h"
#include "bridge/agent/store/publisher.h"

struct announcer {
	const struct agent_host *host;
	const struct local_service *host_entry; /* Every record includes the checks of this entry. */
	const struct drains *drains;
	struct catalog_copy *copy;
	struct publisher *publisher;
};

void announce_service(const struct announcer *announcer,
		      struct local_service *service); /* For the host's entry, it announces all services. */
void announce_removal(const struct announcer *announcer, struct local_service *service);

#endif
