/*
 * This host's services and their checks. When a change returns 0, it is saved and in the copy, and will be published.
 *
 * `caller` is the name of an application, which may change only what it has registered, or "" for the operator. Whether an application may
 * use a service's name is for the API to decide. A failure changes nothing, and is described in *problem:
 *
 *   -EINVAL  The request is wrong.                 -EPERM   It belongs to somebody else, or to a file.
 *   -ENOENT  There is no such service or check.    -EDQUOT  A limit is reached.                          -EIO  It could not be saved.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_REGISTRY_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_REGISTRY_H

#include "bridge/agent/copy/instance.h"

#include <sys/queue.h>

#define REGISTRY_HOST_MAX 1024u
#define REGISTRY_APPLICATION_MAX 64u
/* The entry with this ID is no service. It always exists, comes first, and has the checks and the maintenance of the whole host. */
#define REGISTRY_NODE ""

struct local_check {
	struct check_definition definition;
	struct local_service *service;
	enum check_status status;
	char output[CHECK_OUTPUT_SIZE];
	bool has_result;
	uint64_t expires_ms, critical_since_ms; /* by CLOCK_MONOTONIC */
	struct event *expiry;
	struct check_probe *probe;
	struct unit_watch *unit;
};

struct local_service {
	TAILQ_ENTRY(local_service) entry;
	struct service_definition definition; /* Its n_checks is 0, because checks come and go. */
	unsigned n_checks;
	struct local_check *checks[DEFINITION_CHECKS_MAX];
	char *owner;	   /* the caller that registered it */
	char *file;	   /* the name of the definition file, or "" if there is none */
	char *key;	   /* its key in the copy */
	uint64_t number;   /* It names the saved registration. */
	bool is_announced; /* Its checks have run, so it may be published. */
};

/* Continue with TAILQ_NEXT(service, entry). */
struct local_service *registry_first(void);
struct local_service *registry_find(const char *id);
struct local_check *registry_find_check(const char *id);
const char *registry_maintenance(const char *id); /* Returns the reason, or NULL. */

/* The definitions stay the caller's. Checks that a new definition omits are kept, unless `replace_checks` is set. */
int registry_register(const char *caller, const struct service_definition *definition, bool replace_checks, struct error_message *problem);
int registry_deregister(const char *caller, const char *id, struct error_message *problem);
int registry_register_check(const char *caller, const struct check_definition *definition, struct error_message *problem);
int registry_deregister_check(const char *caller, const char *id, struct error_message *problem);
int registry_update_ttl(const char *caller, const char *id, enum check_status status, const char *output, struct error_message *problem);
/* A reason of NULL ends the maintenance. It also applies to the services of files. It is saved later; see saved_maintenance.h. */
int registry_set_maintenance(const char *caller, const char *id, const char *reason, struct error_message *problem);

/* The rest is not for the API. */

void registry_check_changed(struct local_service *service);
void registry_remove_abandoned(void);
void registry_start(void); /* Restores what an earlier agent has saved. */
int registry_define(const char *file, const struct service_definition *definition, struct error_message *problem);
int registry_remove(struct local_service *service, struct error_message *problem);

#endif
