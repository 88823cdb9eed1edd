#include "bridge/agent/local/registry.h"

#include "bridge/agent/base/path.h"
#include "bridge/agent/local/announce.h"
#include "bridge/agent/local/saved_registry.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>

/* Other hosts drop an instance if its host holds a lease for COPY_REPUBLISH_MS without publishing it, so the wait must be shorter. */
#define FIRST_RESULT_WAIT_MS (COPY_REPUBLISH_MS - 5000u)

struct registry {
	struct registry_parts parts;
	struct announcer announcer;
	TAILQ_HEAD(, local_service) services;
	uint64_t next_number;
	struct state_file registrations;
};

struct local_service *registry_first(const struct registry *registry)
{
	return TAILQ_FIRST(&registry->services);
}

struct local_service *registry_find(const struct registry *registry, const char *id)
{
	struct local_service *service;
	TAILQ_FOREACH (service, &registry->services, entry)
		if (strcmp(service->definition.id, id) == 0)
			break;
	return service;
}

static struct local_check *find_check(const struct registry *registry, const char *id)
{
	struct local_service *service;
	TAILQ_FOREACH (service, &registry->services, entry)
		for (unsigned k = 0; k < service->n_checks; k++)
			if (strcmp(service->checks[k]->definition.id, id) == 0)
				return service->checks[k];
	return NULL;
}

static bool is_operator(const char *caller)
{
	return caller[0] == '\0';
}

/* Observing the checks --------------------------------------------------------------------------------- */

static struct local_service *service_of(const struct local_check *check)
{
	return check->observer.arg;
}

static void on_status_changed(void *arg)
{
	struct local_service *service = arg;
	struct error_message problem;
	/* The new status is published even if it cannot be saved, because DNS must not keep a stale status. */
	(void)saved_service_write(service->registry->parts.runtime_folder, service, &problem);
	announce_service(&service->registry->announcer, service);
}

static void on_service_started(void *arg, uint64_t now_ms)
{
	const struct local_service *service = arg;
	for (unsigned k = 0; k < service->n_checks; k++)
		check_restart(service->checks[k], now_ms);
}

/* Installing and removing ------------------------------------------------------------------------------ */

static void free_checks(struct local_service *service)
{
	while (service->n_checks > 0)
		check_free(service->checks[--service->n_checks]);
}

static void release(struct local_service *service)
{
	free_checks(service);
	definition_release_service(&service->definition);
	free(service->owner);
	free(service->file);
}

/* An application drains only its own instance. Its drain would otherwise apply to the next owner of the ID, even after a reboot. */
static void end_foreign_drain(const struct local_service *service)
{
	struct drains *drains = service->registry->parts.drains;
	const char *application = drains_get(drains, service->definition.id).application;
	if (!is_operator(application) && strcmp(application, service->owner) != 0)
		drains_end(drains, service->definition.id);
}

/* Creates or replaces a service. It takes over the draft's checks, and copies the other fields. Those may point into the service that is
 * being replaced, so the old fields are released last. */
static void commit(struct registry *registry, const struct local_service *draft, uint64_t now_ms)
{
	struct local_service *service = registry_find(registry, draft->definition.id);
	if (service == NULL) {
		service = must_have(calloc(1, sizeof *service));
		service->registry = registry;
		service->created_ms = now_ms;
		TAILQ_INSERT_TAIL(&registry->services, service, entry);
	}
	struct local_service before = *service;
	const struct check_observer observer = {.status_changed = on_status_changed, .service_started = on_service_started, .arg = service};
	service->definition = draft->definition;
	service->definition.n_checks = 0;
	json_incref(service->definition.json);
	service->owner = must_have(strdup(draft->owner));
	service->file = must_have(strdup(draft->file));
	service->number = draft->number;
	service->n_checks = draft->n_checks;
	for (unsigned k = 0; k < draft->n_checks; k++) {
		service->checks[k] = draft->checks[k];
		check_start(service->checks[k], registry->parts.checks, service->definition.address, observer, now_ms);
	}
	release(&before);
	registry->next_number = max_u64(registry->next_number, service->number + 1);
	end_foreign_drain(service);
	announce_service(&registry->announcer, service);
}

static void free_service(struct local_service *service)
{
	release(service);
	free(service->key);
	free(service);
}

/* Removes the service from memory, DNS and the store, but not from the runtime folder. */
static void discard(struct local_service *service)
{
	struct registry *registry = service->registry;
	const char *id = service->definition.id;
	const struct drain drain = drains_get(registry->parts.drains, id);
	raft_assert(!local_service_is_host(service));
	if (drain.reason != NULL && !drain.is_from_raftctl)
		drains_end(registry->parts.drains, id);
	service_log(LOG_INFO, "agent-service", "removed the instance '%s' of the service %s", id, service->definition.name);
	announce_removal(&registry->announcer, service);
	TAILQ_REMOVE(&registry->services, service, entry);
	if (service->file[0] == '\0')
		state_file_save(&registry->registrations);
	free_service(service);
}

static bool may_displace(const struct local_service *service, const struct local_service *other)
{
	return is_operator(service->owner) && !is_operator(other->owner);
}

/* Returns the ID of a check that both services have, or NULL. */
static const char *find_common_check(const struct local_service *a, const struct local_service *b)
{
	for (unsigned i = 0; i < a->n_checks; i++)
		for (unsigned k = 0; k < b->n_checks; k++)
			if (strcmp(a->checks[i]->definition.id, b->checks[k]->definition.id) == 0)
				return a->checks[i]->definition.id;
	return NULL;
}

/* Removes the instances of applications that use a check ID of the operator's service. */
static void displace_rivals(const struct local_service *service)
{
	struct error_message problem;
	for (struct local_service *other = registry_first(service->registry), *next; other != NULL; other = next) {
		next = TAILQ_NEXT(other, entry);
		const char *check_id = may_displace(service, other) ? find_common_check(service, other) : NULL;
		if (check_id == NULL)
			continue;
		service_log(LOG_WARNING, "agent-service",
			    "removing the instance '%s' of the application '%s', because the operator needs its check ID '%s'",
			    other->definition.id, other->owner, check_id);
		/* If the saved registration cannot be deleted, the next start of the agent removes the instance again. */
		(void)saved_service_delete(service->registry->parts.runtime_folder, other, &problem);
		discard(other);
	}
}

static int check_limits(const struct registry *registry, const char *owner, struct error_message *problem)
{
	unsigned n_services = 0, n_owned = 0;
	for (const struct local_service *service = registry_first(registry); (service = TAILQ_NEXT(service, entry)) != NULL; n_services++)
		n_owned += strcmp(service->owner, owner) == 0;
	if (n_services >= REGISTRY_HOST_MAX)
		return error_set(problem, -EDQUOT, "this host has reached its limit of %u instances", REGISTRY_HOST_MAX);
	if (!is_operator(owner) && n_owned >= REGISTRY_APPLICATION_MAX)
		return error_set(problem, -EDQUOT, "the application '%s' has reached its limit of %u instances on this host", owner,
				 REGISTRY_APPLICATION_MAX);
	return 0;
}

static int add_check(const struct registry *registry, struct local_service *draft, const struct check_definition *definition,
		     uint64_t now_ms, struct error_message *problem)
{
	const struct local_check *before = find_check(registry, definition->id);
	/* The status of an application's check says nothing about the operator's service, so the new check does not continue it. */
	if (before != NULL && may_displace(draft, service_of(before)))
		before = NULL;
	if (before != NULL && strcmp(service_of(before)->definition.id, draft->definition.id) != 0)
		return error_set(problem, -EINVAL, "the check ID '%s' is already used elsewhere on this host", definition->id);
	int r = check_validate(registry->parts.checks, definition, draft->definition.address, problem);
	if (r == 0)
		draft->checks[draft->n_checks++] = check_new(definition, before, now_ms);
	return r;
}

static bool is_unchanged(const struct local_service *service, const char *owner, const char *file, const struct service_definition *wanted)
{
	bool is_same = strcmp(service->owner, owner) == 0 && strcmp(service->file, file) == 0 && service->n_checks == wanted->n_checks &&
		       json_equal(service->definition.json, wanted->json);
	for (unsigned k = 0; is_same && k < wanted->n_checks; k++)
		is_same = json_equal(service->checks[k]->definition.json, wanted->checks[k].json);
	return is_same;
}

/* Every change of a definition comes through here, with all checks that the service is to have. The change is first built and saved as a
 * draft, so that a failure leaves the running service as it was. */
static int install(struct registry *registry, const char *owner, const char *file, const struct service_definition *wanted, uint64_t now_ms,
		   struct error_message *problem)
{
	const struct local_service *before = registry_find(registry, wanted->id);
	if (before != NULL && is_unchanged(before, owner, file, wanted))
		return 0;
	struct local_service draft = {.definition = *wanted, .owner = (char *)owner, .file = (char *)file};
	draft.number = before != NULL ? before->number : registry->next_number;
	int r = before != NULL ? 0 : check_limits(registry, owner, problem);
	for (unsigned k = 0; r == 0 && k < wanted->n_checks; k++)
		r = add_check(registry, &draft, &wanted->checks[k], now_ms, problem);
	if (r == 0)
		r = saved_service_write(registry->parts.runtime_folder, &draft, problem);
	if (r < 0) {
		free_checks(&draft);
		return r;
	}
	if (before == NULL)
		service_log(LOG_INFO, "agent-service", "registered the instance '%s' of the service %s", wanted->id, wanted->name);
	const bool changes_registration = file[0] == '\0' || (before != NULL && before->file[0] == '\0');
	commit(registry, &draft, now_ms);
	displace_rivals(registry_find(registry, wanted->id));
	if (changes_registration)
		state_file_save(&registry->registrations);
	return 0;
}

int registry_remove(struct local_service *service, struct error_message *problem)
{
	int r = saved_service_delete(service->registry->parts.runtime_folder, service, problem);
	if (r == 0)
		discard(service);
	return r;
}

int registry_undefine(struct local_service *service, struct error_message *problem)
{
	struct drains *drains = service->registry->parts.drains;
	int r = saved_service_delete(service->registry->parts.runtime_folder, service, problem);
	if (r < 0)
		return r;
	if (drains_reason(drains, service->definition.id) != NULL)
		drains_end(drains, service->definition.id);
	discard(service);
	return 0;
}

int registry_define(struct registry *registry, const char *file, const struct service_definition *definition, uint64_t now_ms,
		    struct error_message *problem)
{
	return install(registry, "", file, definition, now_ms, problem);
}

static void end_long_wait(struct local_service *service, uint64_t now_ms)
{
	if (service->is_announced || service->has_waited || now_ms < service->created_ms + FIRST_RESULT_WAIT_MS)
		return;
	service->has_waited = true;
	announce_service(&service->registry->announcer, service);
}

void registry_tick(struct registry *registry, uint64_t now_ms)
{
	struct error_message problem;
	state_file_tick(&registry->registrations);
	for (struct local_service *service = registry_first(registry), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		for (unsigned k = 0; k < service->n_checks; k++)
			check_publish_note(service->checks[k], now_ms);
		if (local_service_is_host(service))
			continue;
		end_long_wait(service, now_ms);
		bool is_abandoned = false;
		for (unsigned k = 0; k < service->n_checks; k++)
			is_abandoned |= check_is_abandoned(service->checks[k], now_ms);
		if (is_abandoned)
			(void)registry_remove(service, &problem); /* If the removal fails, the next tick repeats it. */
	}
}

/* Saving and restoring --------------------------------------------------------------------------------- */

static int encode_registrations(void *registry, json_t **ret_contents)
{
	*ret_contents = saved_registrations_encode(registry_first(registry));
	return 0;
}

struct state_file *registry_file(struct registry *registry)
{
	return &registry->registrations;
}

/* The runtime folder is written first, so a service from there is newer than a registration with its ID or one of its check IDs. After a
 * boot that folder is empty, and all registrations return. */
static void restore_registration(struct registry *registry, const struct local_service *saved, uint64_t now_ms)
{
	struct error_message problem;
	struct local_service draft = *saved;
	const struct local_service *present = registry_find(registry, draft.definition.id);
	bool is_outdated = present != NULL && !local_service_is_empty_host(present);
	for (unsigned k = 0; k < draft.n_checks; k++)
		is_outdated |= find_check(registry, draft.checks[k]->definition.id) != NULL;
	if (is_outdated) {
		free_checks(&draft);
		return;
	}
	draft.number = present != NULL ? present->number : registry->next_number;
	(void)saved_service_write(registry->parts.runtime_folder, &draft,
				  &problem); /* After a failure, the next start restores it again. */
	commit(registry, &draft, now_ms);
}

static void restore_services(struct registry *registry, uint64_t now_ms)
{
	saved_services_read(registry->parts.runtime_folder, commit, registry, now_ms);
	json_t *saved = saved_registrations_read(registry->registrations.path, restore_registration, registry, now_ms);
	/* The last run may have ended after it saved a service, but before it deleted the files of that service's rivals. */
	for (const struct local_service *service = registry_first(registry); service != NULL; service = TAILQ_NEXT(service, entry))
		displace_rivals(service);
	/* The file is out of date if the last run has crashed, or was that of a release before 2.0. */
	json_t *present = saved_registrations_encode(registry_first(registry));
	if (!json_equal(saved, present))
		state_file_save(&registry->registrations);
	json_decref(present);
	json_decref(saved);
}

struct registry *registry_new(struct registry_parts parts, uint64_t now_ms)
{
	char none[] = "";
	struct registry *registry = must_have(malloc(sizeof *registry));
	*registry = (struct registry){
		.parts = parts,
		.announcer = {.host = parts.checks->host, .drains = parts.drains, .copy = parts.copy, .publisher = parts.publisher},
		.registrations = {.thread_name = "save-services", .prepare = encode_registrations, .arg = registry},
	};
	path_join(registry->registrations.path, parts.state_folder, "registered.json");
	TAILQ_INIT(&registry->services);
	commit(registry, &(struct local_service){.definition = HOST_ENTRY_DEFINITION, .owner = none, .file = none}, now_ms);
	registry->announcer.host_entry = registry_first(registry);
	restore_services(registry, now_ms);
	return registry;
}

void registry_free(struct registry *registry)
{
	state_file_flush(&registry->registrations);
	for (struct local_service *service = registry_first(registry), *next; service != NULL; service = next) {
		next = TAILQ_NEXT(service, entry);
		free_service(service);
	}
	free(registry);
}

/* Requests --------------------------------------------------------------------------------------------- */

enum registry_change { CHANGES_STATUS, CHANGES_DEFINITION };

static int authorize(const char *caller, const struct local_service *service, enum registry_change change, struct error_message *problem)
{
	const char *id = service->definition.id;
	if (!is_operator(caller) && local_service_is_host(service))
		return error_set(problem, -EPERM, "the application '%s' may not change the checks or maintenance of the whole host",
				 caller);
	if (!is_operator(caller) && strcmp(caller, service->owner) != 0)
		return error_set(problem, -EPERM, "the instance '%s' does not belong to the application '%s'", id, caller);
	if (change == CHANGES_DEFINITION && service->file[0] != '\0')
		return error_set(problem, -EPERM, "the instance '%s' is defined in the file %s; change it there", id, service->file);
	return 0;
}

static int unknown(const char *what, const char *id, struct error_message *problem)
{
	return error_set(problem, -ENOENT, "this host has no %s with the ID '%s'", what, id);
}

/* Adds the service's checks to `wanted`, except for `removed` and those whose IDs `wanted` already has. */
static int keep_checks(struct service_definition *wanted, const struct local_service *service, const struct local_check *removed,
		       struct error_message *problem)
{
	for (unsigned k = 0; k < service->n_checks; k++) {
		raft_assert(service->checks[k] != NULL);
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
		 const struct local_check *removed, uint64_t now_ms, struct error_message *problem)
{
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	if (r == 0)
		r = keep_checks(&wanted, service, removed, problem);
	return r < 0 ? r : install(service->registry, service->owner, "", &wanted, now_ms, problem);
}

static int install_registration(struct registry *registry, const char *caller, const struct service_definition *definition,
				bool replace_checks, uint64_t now_ms, struct error_message *problem)
{
	const struct local_service *service = registry_find(registry, definition->id);
	if (service == NULL)
		return install(registry, caller, "", definition, now_ms, problem);
	/* The operator takes an application's ID over. An application must not control the operator's instance just because it has used
	 * the ID first. */
	bool is_taken_over = is_operator(caller) && !is_operator(service->owner);
	if (is_taken_over)
		return install(registry, caller, "", definition, now_ms, problem);
	if (!replace_checks)
		return amend(caller, service, *definition, NULL, now_ms, problem);
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	return r < 0 ? r : install(registry, service->owner, "", definition, now_ms, problem);
}

/* A service that registers again has usually just restarted, so the failures of its earlier run must not expire or remove it. */
int registry_register(struct registry *registry, const char *caller, const struct service_definition *definition, bool replace_checks,
		      uint64_t now_ms, struct error_message *problem)
{
	int r = install_registration(registry, caller, definition, replace_checks, now_ms, problem);
	if (r < 0)
		return r;
	const struct local_service *service = registry_find(registry, definition->id);
	for (unsigned k = 0; k < service->n_checks; k++)
		check_postpone_removal(service->checks[k], now_ms);
	for (unsigned k = 0; k < definition->n_checks; k++)
		check_restart_ttl(find_check(registry, definition->checks[k].id), now_ms);
	return 0;
}

int registry_deregister(struct registry *registry, const char *caller, const char *id, struct error_message *problem)
{
	struct local_service *service = registry_find(registry, id);
	if (service == NULL || local_service_is_host(service))
		return unknown("service", id, problem);
	int r = authorize(caller, service, CHANGES_DEFINITION, problem);
	return r < 0 ? r : registry_remove(service, problem);
}

int registry_register_check(struct registry *registry, const char *caller, const struct check_definition *definition, uint64_t now_ms,
			    struct error_message *problem)
{
	const struct local_service *service = registry_find(registry, definition->service_id);
	if (service == NULL)
		return unknown("service", definition->service_id, problem);
	struct service_definition wanted = service->definition;
	wanted.checks[wanted.n_checks++] = *definition;
	int r = amend(caller, service, wanted, NULL, now_ms, problem);
	if (r < 0)
		return r;
	struct local_check *check = find_check(registry, definition->id);
	check_postpone_removal(check, now_ms);
	check_restart_ttl(check, now_ms);
	return 0;
}

int registry_deregister_check(struct registry *registry, const char *caller, const char *id, uint64_t now_ms, struct error_message *problem)
{
	const struct local_check *check = find_check(registry, id);
	return check != NULL ? amend(caller, service_of(check), service_of(check)->definition, check, now_ms, problem)
			     : unknown("check", id, problem);
}

int registry_update_ttl(struct registry *registry, const char *caller, const char *id, enum check_status status, const char *output,
			uint64_t now_ms, struct error_message *problem)
{
	struct local_check *check = find_check(registry, id);
	if (check == NULL)
		return unknown("check", id, problem);
	if (!check_accepts_heartbeats(check))
		return error_set(problem, -EINVAL, "the check '%s' has no TTL", id);
	int r = authorize(caller, service_of(check), CHANGES_STATUS, problem);
	if (r == 0)
		check_heartbeat(check, status, output, now_ms);
	return r;
}

/* Drains ----------------------------------------------------------------------------------------------- */

/* A reason of NULL ends the drain. The ID need not be registered. */
static void change_drain(struct registry *registry, const char *id, struct drain drain)
{
	char reason[CHECK_OUTPUT_SIZE] = "";
	bool is_drained = drain.reason != NULL;
	if (is_drained) {
		copy_printable(reason, sizeof reason, drain.reason);
		drain.reason = reason;
		drains_set(registry->parts.drains, id, drain);
	} else {
		drains_end(registry->parts.drains, id);
	}
	service_log(LOG_INFO, "agent-service", "%s is %s%s", id[0] != '\0' ? id : "this host", is_drained ? "drained: " : "not drained",
		    reason);
	struct local_service *service = registry_find(registry, id);
	if (service != NULL)
		announce_service(&registry->announcer, service);
}

int registry_set_drain(struct registry *registry, const char *caller, const char *id, const char *reason, struct error_message *problem)
{
	const struct local_service *service = registry_find(registry, id);
	if (service == NULL)
		return unknown("service", id, problem);
	int r = authorize(caller, service, CHANGES_STATUS, problem);
	if (r < 0)
		return r;
	const struct drain before = drains_get(registry->parts.drains, id);
	if (before.is_from_raftctl && reason == NULL && !is_operator(caller))
		return error_set(problem, -EPERM,
				 "the operator has drained the instance '%s', and ends that with 'raftctl service drain INSTANCE --off'",
				 id);
	/* A service that drains itself before it stops must not replace raftctl's drain with one that ends with its registration. */
	bool keeps_drain = before.is_from_raftctl && reason != NULL;
	change_drain(registry, id, keeps_drain ? before : (struct drain){.reason = reason, .application = caller});
	return 0;
}

int registry_set_raftctl_drain(struct registry *registry, const char *id, const char *reason, struct error_message *problem)
{
	if (registry_find(registry, id) == NULL && drains_reason(registry->parts.drains, id) == NULL)
		return unknown("service", id, problem);
	change_drain(registry, id, (struct drain){.reason = reason, .application = "", .is_from_raftctl = true});
	return 0;
}

json_t *registry_describe_drains(const struct registry *registry)
{
	const char *id;
	json_t *drains = drains_describe(registry->parts.drains), *drain;
	json_object_foreach (drains, id, drain)
		json_object_set_new(drain, "registered", json_boolean(registry_find(registry, id) != NULL));
	return drains;
}
