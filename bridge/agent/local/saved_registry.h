/* Keeps the registry's services in the runtime folder, so that they outlast a restart of the agent, but not a reboot. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H

#include "bridge/agent/local/service.h"

/* These functions return 0, or -EIO after logging the problem. */
int saved_service_write(const char *folder, const struct local_service *service, struct error_message *problem);
int saved_service_delete(const char *folder, const struct local_service *service, struct error_message *problem);

/* The handler takes over the service's checks, which are not started yet, and only borrows the rest. */
typedef void (*saved_service_handler)(struct registry *registry, const struct local_service *saved, uint64_t now_ms);
void saved_services_read(const char *folder, saved_service_handler restore, struct registry *registry, uint64_t now_ms);

#endif
