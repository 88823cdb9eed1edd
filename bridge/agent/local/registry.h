/*
 * This host's services and their checks. When a change returns 0, it is in the runtime folder and in the copy, and will be published.
 * A registration outlasts a power failure as soon as registry_file is saved.
 *
 * `caller` is the name of an application, which may change only what it has registered, or "" for the operator. The registry does not check
 * whether an application may use a service's name; allow_list.h does. A failure changes nothing, and is described in *problem:
 *
 *   -EINVAL  The request is wrong.                 -EPERM   The service belongs to somebody else, or to a file.
 *   -ENOENT  There is no such service or check.    -EDQUOT  A limit is reached.
 *   -EIO     The change could not be saved.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_REGISTRY_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_REGISTRY_H

#include "bridge/agent/copy/copy.h"
#include "bridge/agent/local/drains.h"
#include "bridge/agent/local/service.h"
#include "bridge/agent/store/publisher.h"

#define REGISTRY_HOST_MAX 1024u
#define REGISTRY_APPLICATION_MAX 64u

/* All of these must outlive the registry. */
struct registry_parts {
	const struct check_environment *checks;
	struct drains *drains;
	struct catalog_copy *copy;
	struct publisher *publisher;
	const char *runtime_folder, *state_folder;
};

/* The new registry has the services that an earlier run of the agent has saved. `now_ms` is always a time of the monotonic clock. */
struct registry *registry_new(struct registry_parts parts, uint64_t now_ms);
void registry_free(struct registry *registry); /* Stops the checks, but withdraws nothing. */
struct state_file *registry_file(struct registry *registry);

/* Returns the first entry of the list, which holds the checks of the whole host. TAILQ_NEXT(service, entry) then yields the services. */
struct local_service *registry_first(const struct registry *registry);
struct local_service *registry_find(const struct registry *registry, const char *id); /* or NULL */

/* Requests of the API. The definitions stay the caller's. */

/* The service keeps the checks that its new definition omits, unless `replace_checks` is set. An application never blocks the operator: it
 * loses an instance whose ID or check ID the operator registers or defines, and neither its drain nor its checks pass on. Registering
 * again restarts the time until the service's removal, and the TTLs of the checks in the definition. */
int registry_register(struct registry *registry, const char *caller, const struct service_definition *definition, bool replace_checks,
		      uint64_t now_ms, struct error_message *problem);
int registry_deregister(struct registry *registry, const char *caller, const char *id, struct error_message *problem);
int registry_register_check(struct registry *registry, const char *caller, const struct check_definition *definition, uint64_t now_ms,
			    struct error_message *problem);
int registry_deregister_check(struct registry *registry, const char *caller, const char *id, uint64_t now_ms,
			      struct error_message *problem);
int registry_update_ttl(struct registry *registry, const char *caller, const char *id, enum check_status status, const char *output,
			uint64_t now_ms, struct error_message *problem);
/* A reason of NULL ends the drain. Unlike other changes, a drain is allowed for the service of a file, and is saved later (drains.h). As in
 * Consul, this drain ends when its instance is removed. */
int registry_set_drain(struct registry *registry, const char *caller, const char *id, const char *reason, struct error_message *problem);
/* This drain outlasts the removal of its instance, and no application can end it. The ID must be registered or drained. */
int registry_set_raftctl_drain(struct registry *registry, const char *id, const char *reason, struct error_message *problem);
json_t *registry_describe_drains(const struct registry *registry); /* Works like drains_describe, and adds "registered" to each drain. */

/* Changes that the agent makes itself, and that therefore need no permission. */

int registry_define(struct registry *registry, const char *file, const struct service_definition *definition, uint64_t now_ms,
		    struct error_message *problem);
int registry_remove(struct local_service *service, struct error_message *problem);
/* Removes a service that its file no longer defines. The operator has made that change, so it also ends a drain of raftctl. */
int registry_undefine(struct local_service *service, struct error_message *problem);
/* Removes the services that have been critical for too long, ends the wait for slow first results, and publishes notes that are due. */
void registry_tick(struct registry *registry, uint64_t now_ms);

#endif
