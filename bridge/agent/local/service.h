/* A service of this host, as the registry holds it. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_SERVICE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_SERVICE_H

#include "bridge/agent/checks/check.h"

#include <sys/queue.h>

/* The entry with this ID is no service. It has the checks and the drain of the whole host, always exists, and comes first in the list. */
#define HOST_ENTRY_ID ""
#define HOST_ENTRY_DEFINITION ((struct service_definition){.id = HOST_ENTRY_ID, .name = "", .address = ""})

struct local_service {
	TAILQ_ENTRY(local_service) entry;
	struct registry *registry;
	struct service_definition definition; /* Its n_checks is 0, because checks can be added and removed without changing the service. */
	unsigned n_checks;
	struct local_check *checks[DEFINITION_CHECKS_MAX];
	char *owner;	   /* the application that registered the service, or "" for the operator */
	char *file;	   /* the name of the definition file, or "" if there is none */
	char *key;	   /* its key in the copy, or NULL for the host's entry */
	uint64_t number;   /* The number names the file of the saved registration. */
	bool is_announced; /* The service's status has been known once, so its record may be published. */
	bool has_waited;   /* The first results of its checks are overdue. */
	uint64_t created_ms;
};

static inline bool local_service_is_host(const struct local_service *service)
{
	return service->definition.id[0] == '\0';
}

static inline bool local_service_is_empty_host(const struct local_service *service)
{
	return local_service_is_host(service) && service->n_checks == 0;
}

#endif
