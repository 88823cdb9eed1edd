/*
 * Saves the registry. The runtime folder has each service with the status of its checks, which outlasts a restart of the agent. The state
 * folder has the registrations over HTTP without any status, because no status is valid after a reboot.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_REGISTRY_H

#include "bridge/agent/local/service.h"

/* These functions return 0, or -EIO after logging the problem. */
int saved_service_write(const char *folder, const struct local_service *service, struct error_message *problem);
int saved_service_delete(const char *folder, const struct local_service *service, struct error_message *problem);

/* The handler takes over the service's checks, which are not started yet, and only borrows the rest. */
typedef void (*saved_service_handler)(struct registry *registry, const struct local_service *saved, uint64_t now_ms);
void saved_services_read(const char *folder, saved_service_handler restore, struct registry *registry, uint64_t now_ms);

/* Returns the contents for the file of registrations as a new value. `first` is the first entry of the registry's list. */
json_t *saved_registrations_encode(const struct local_service *first);
/* The handler gets services with critical checks, and with the number 0. Returns the file's contents as a new value. */
json_t *saved_registrations_read(const char *path, saved_service_handler restore, struct registry *registry, uint64_t now_ms);

#endif
