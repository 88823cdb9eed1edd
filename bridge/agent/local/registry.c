#include "bridge/agent/local/registry.h"

#include "bridge/agent/local/announce.h"
#include "bridge/agent/local/check.h"
#include "bridge/agent/local/probe.h"
#include "bridge/agent/local/saved_maintenance.h"
#include "bridge/agent/local/saved_registry.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>

static struct {
	TAILQ_HEAD(, local_service) services;
	json_t *maintenance;
	uint64_t next_number;
} registry = {.services = TAILQ_HEAD_INITIALIZER(registry.services)};

struct local_service *registry_first(void)
{
	return TAILQ_FIRST(&registry.services);
}

struct local_service *registry_find(const char *id)
{
	struct local_service *service;
	TAILQ_FOREACH (service, &registry.services, entry)
		if (strcmp(service->definition.id, id) == 0)
			break;
	return service;
}

struct local_check *registry_find_check(const char *id)
{
	struct local_service *service;
	TAILQ_FOREACH (service, &registry.services, entry)
		for (unsigned k = 0; k < service->n_checks; k++)
			if (strcmp(service->checks[k]->definition.id, id) == 0)
				return service->checks[k];
	return NULL;
}

const char *registry_maintenance(const char *id)
{
	return json_string_value(json_object_get(registry.maintenance, id));
}

/* Installing and removing ------------------------------------------------------------------------------ */

static void free_checks(struct local_service *service)
{
	while (service->n_checks > 0)
		local_check_free(service->checks[--service->n_checks]);
}

static void release(struct local_service *service)
{
	free_checks(service);
	definition_release_service(&service->definition);
	free(service->owner);
	free(service->file);
}

/* Creates or replaces a service. It takes over the draft's checks, and copies the rest, which may point into the service. */
static void commit(const struct local_service *draft)
{
	struct local_service *service = registry_find(draft->definition.id);
	if (service == NULL) {
		service = must_have(calloc(1, sizeof *service));
		TAILQ_INSERT_TAIL(&registry.services, service, entry);
	}
	struct local_service before = *service;
	service->definition = draft->definition;
	service->definition.n_checks = 0;
	json_incref(service->definition.json);
	service->owner = must_have(strdup(draft->owner));
	service->file = must_have(strdup(draft->file));
	service->number = draft->number;
	service->n_checks = draft->n_checks;
	for (unsigned k = 0; k < draft->n_checks; k++) {
		service->checks[k] = draft->checks[k];
		local_check_start(service->checks[k], service);
	}
	release(&before);
	registry.next_number = max_u64(registry.next_number, service->number + 1);
	announce_service(service);
}

static int check_limits(const char *owner, struct error_message *problem)
{
	unsigned n_services = 0, n_owned = 0;
	for (const struct local_service *service = registry_first(); (service = TAILQ_NEXT(service, entry)) != NULL; n_services++)
		n_owned += strcmp(service->owner, owner) == 0;
	if (n_services >= REGISTRY_HOST_MAX)
		return error_set(problem, -EDQUOT, "this host has reached its limit of %u instances", REGISTRY_HOST_MAX);
	if (owner[0] != '\0' && n_owned >= REGISTRY_APPLICATION_MAX)
		return error_set(problem, -EDQUOT, "the application '%s' has reached its limit of %u instances on this host", owner,
				 REGISTRY_APPLICATION_MAX);
	return 0;
}

static int add_check(struct local_service *draft, const struct check_definition *definition, struct error_message *problem)
{
	const struct local_check *before = registry_find_check(definition->id);
	if (before != NULL && strcmp(before->service->definition.id, draft->definition.id) != 0)
		return error_set(problem, -EINVAL, "the check ID '%s' is already used elsewhere on this host", definition->id);
	if ((definition->kind == CHECK_TCP || definition->kind == CHECK_HTTP) &&
	    probe_validate(definition, draft->definition.address, problem) < 0)
		return -EINVAL;
	draft->checks[draft->n_checks++] = local_check_new(definition, before);
	return 0;
}

static bool is_unchanged(const struct local_service *service, const char *file, const struct service_definition *wanted)
{
	bool is_same = strcmp(service->file, file) == 0 && service->n_checks == wanted->n_checks &&
		       json_equal(service->definition.json, wanted->json);
	for (unsigned k = 0; is_same && k < wanted->n_checks; k++)
		is_same = json_equal(service->checks[k]->definition.json, wanted->checks[k].json);
	return is_same;
}

/* Every change of a definition comes through here, with all checks that the service is to have. */
static int install(const char *owner, const char *file, const struct service_definition *wanted, struct error_message *problem)
{
	const struct local_service *before = registry_find(wanted->id);
	if (before != NULL && is_unchanged(before, file, wanted))
		return 0;
	struct local_service draft = {.definition = *wanted, .owner = (char *)owner, .file = (char *)file};
	draft.number = before != NULL ? before->number : registry.next_number;
	int r = before != NULL ? 0 : check_limits(owner, problem);
	for (unsigned k = 0; r == 0 && k < wanted->n_checks; k++)
		r = add_check(&draft, &wanted->checks[k], problem);
	if (r == 0)
		r = saved_service_write(&draft, problem);
	if (r < 0) {
		free_checks(&draft);
		return r;
	}
	if (before == NULL)
		service_log(LOG_INFO, "agent-service", "registered the instance '%s' of the service %s", wanted->id, wanted->name);
	commit(&draft);
	return 0;
}

int registry_remove(struct local_service *service, struct error_message *problem)
{
	raft_assert(service != registry_first());
	int r = saved_service_delete(service, problem);
	if (r < 0)
		return r;
	if (json_object_del(registry.maintenance, service->definition.id) == 0)
		saved_maintenance_write(registry.maintenance);
	service_log(LOG_INFO, "agent-service", "removed the instance '%s' of the service %s", service->definition.id,
		    service->definition.name);
	announce_removal(service);
	TAILQ_REMOVE(&registry.services, service, entry);
	release(service);
	free(service);
	return 0;
}

int registry_define(const char *file, const struct service_definition *definition, struct error_message *problem)
{
	return install("", file, definition, problem);
}

void registry_check_changed(struct local_service *service)
{
	struct error_message problem;
	(void)saved_service_write(service, &problem); /* The status applies even if a restart would forget it. */
	announce_service(service);
}

void registry_remove_abandoned(void)
{
	struct error_message problem;
	for (struct local_service *service = TAILQ_NEXT(registry_first(), entry), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		bool is_abandoned = false;
		for (unsigned k = 0; k < service->n_checks; k++)
			is_abandoned |= local_check_is_abandoned(service->checks[k]);
		if (is_abandoned)
			(void)registry_remove(service, &problem); /* The next call tries again. */
	}
}

void registry_start(void)
{
	char none[] = "";
	registry.maintenance = saved_maintenance_read();
	commit(&(struct local_service){.definition = {.id = REGISTRY_NODE, .name = "", .address = ""}, .owner = none, .file = none});
	saved_services_read(commit);
}

/* Requests --------------------------------------------------------------------------------------------- */

enum registry_change { CHANGES_STATUS, CHANGES_DEFINITION };

static int authorize(const char *caller, const struct local_service *service, enum registry_change change, struct error_message *problem)
{
	const char *id = service->definition.id;
	if (caller[0] != '\0' && service == registry_first())
		return error_set(problem, -EPERM, "the application '%s' may not change the checks or maintenance of the whole host",
				 caller);
	if (caller[0] != '\0' && strcmp(caller, service->owner) != 0)
		return error_set(problem, -EPERM, "the instance '%s' does not belong to the application '%s'", id, caller);
	if (change == CHANGES_DEFINITION && service->file[0] != '\0')
		return error_set(problem, -EPERM, "the instance '%s' is defined in the file %s; change it there", id, service->file);
	return 0;
}

static int unknown(const char *what, const char *id, struct error_message *problem)
{
	return error_set(problem, -ENOENT, "this host has no %s with the ID '%s'", what, id);
}

/* Adds the service's checks to `wanted`, except for `removed` and those that it replaces. */
static int keep_checks(struct service_definition *wanted, const struct local_service *service, const struct local_check *removed,
		       struct error_message *problem)
{
	for (unsigned k = 0; k < service->n_checks; k++) {
		bool is_kept = service->checks[k] != removed;
		for (unsigned w = 0; w < wanted->n_checks; w++)
			is_kept &= strcmp(wanted->checks[w].id, service->checks[k]->definition.id) != 0;
		if (is_kept && wanted->n_checks == DEFINITION_CHECKS_MAX)
			return error_set(problem, -EDQUOT, "a service or host may have at most %u checks", DEFINITION_CHECKS_MAX);
		if (is_kept)
			wanted->checks[wanted->n_checks++] = service->checks[k]->definition;
	}
	return 0;
}

static int amend(const char *caller, const struct local_service *service, struct service_definition wanted,
		 const struct local_check *removed, struct error_message *problem)
{
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	if (r == 0)
		r = keep_checks(&wanted, service, removed, problem);
	return r < 0 ? r : install(service->owner, "", &wanted, problem);
}

int registry_register(const char *caller, const struct service_definition *definition, bool replace_checks, struct error_message *problem)
{
	const struct local_service *service = registry_find(definition->id);
	if (service == NULL)
		return install(caller, "", definition, problem);
	/* Otherwise an application that took the ID first would control an instance of a name that it may not register. */
	if (caller[0] == '\0' && service->owner[0] != '\0' && strcasecmp(service->definition.name, definition->name) != 0)
		return install(caller, "", definition, problem);
	if (!replace_checks)
		return amend(caller, service, *definition, NULL, problem);
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	return r < 0 ? r : install(service->owner, "", definition, problem);
}

int registry_deregister(const char *caller, const char *id, struct error_message *problem)
{
	struct local_service *service = registry_find(id);
	if (service == NULL || service == registry_first())
		return unknown("service", id, problem);
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	return r < 0 ? r : registry_remove(service, problem);
}

int registry_register_check(const char *caller, const struct check_definition *definition, struct error_message *problem)
{
	const struct local_service *service = registry_find(definition->service_id);
	if (service == NULL)
		return unknown("service", definition->service_id, problem);
	struct service_definition wanted = service->definition;
	wanted.checks[wanted.n_checks++] = *definition;
	return amend(caller, service, wanted, NULL, problem);
}

int registry_deregister_check(const char *caller, const char *id, struct error_message *problem)
{
	const struct local_check *check = registry_find_check(id);
	return check != NULL ? amend(caller, check->service, check->service->definition, check, problem) : unknown("check", id, problem);
}

int registry_update_ttl(const char *caller, const char *id, enum check_status status, const char *output, struct error_message *problem)
{
	struct local_check *check = registry_find_check(id);
	if (check == NULL)
		return unknown("check", id, problem);
	if (check->definition.kind != CHECK_TTL)
		return error_set(problem, -EINVAL, "the check '%s' has no TTL", id);
	int r = authorize(caller, check->service, CHANGES_STATUS, problem);
	if (r == 0)
		local_check_update_ttl(check, status, output);
	return r;
}

int registry_set_maintenance(const char *caller, const char *id, const char *reason, struct error_message *problem)
{
	char text[CHECK_OUTPUT_SIZE];
	struct local_service *service = registry_find(id);
	if (service == NULL)
		return unknown("service", id, problem);
	copy_printable(text, sizeof text, reason != NULL ? reason : "");
	int r = authorize(caller, service, CHANGES_STATUS, problem);
	if (r < 0)
		return r;
	if (reason != NULL)
		json_object_set_new(registry.maintenance, id, json_string(text));
	else
		json_object_del(registry.maintenance, id);
	saved_maintenance_write(registry.maintenance);
	service_log(LOG_INFO, "agent-service", "%s is %s%s", id[0] != '\0' ? id : "this host", reason != NULL ? "drained: " : "not drained",
		    text);
	announce_service(service);
	return 0;
}
