/* Turns a local service into its record, and passes that to the copy and the publisher. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_ANNOUNCE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_ANNOUNCE_H

#include "bridge/agent/local/registry.h"

void announce_service(struct local_service *service); /* For the host's entry it announces all services. */
void announce_removal(struct local_service *service);

#endif
