/* Keeps the status of a check up to date, and reports each change to registry_check_changed. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_CHECK_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_CHECK_H

#include "bridge/agent/local/registry.h"

/* The new check continues with the status of `before`, which may be NULL, if that has checked the same thing. */
struct local_check *local_check_new(const struct check_definition *definition, const struct local_check *before);
void local_check_start(struct local_check *check, struct local_service *service);
void local_check_free(struct local_check *check);
void local_check_update_ttl(struct local_check *check, enum check_status status, const char *output);
/* Returns true if the check has been critical for so long that its service is to be removed. */
bool local_check_is_abandoned(const struct local_check *check);

#endif
