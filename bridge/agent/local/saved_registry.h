/* Keeps the registry's services in the runtime folder, so that they end with a reboot. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H

#include "bridge/agent/local/registry.h"

/* These return 0, or -EIO after logging the problem. */
int saved_service_write(const struct local_service *service, struct error_message *problem);
int saved_service_delete(const struct local_service *service, struct error_message *problem);

/* Passes each saved service to `restore`, which takes over its checks and borrows the rest. */
void saved_services_read(void (*restore)(const struct local_service *saved));

#endif
