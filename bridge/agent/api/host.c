#include "bridge/agent/api/host.h"

#include "bridge/agent/api/encode.h"
#include "bridge/agent/api/name_hash.h"
#include "bridge/agent/local/allow_list.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/service/service.h"
#include "kv/catalog/fields.h"

#include <errno.h>
#include <syslog.h>

/* The pauses between the polls of a write grow, so that a fast disk gives a fast reply, and a hung one costs little. */
#define SAVE_POLL_MIN_US 500u
#define SAVE_POLL_MAX_US 100000u

/* Reading ---------------------------------------------------------------------------------------------- */

void host_get_status(struct api_call *call)
{
	json_t *status = agent_status(call->agent->monitor, call->arrival);
	char *text = must_have(json_dumps(status, JSON_COMPACT));
	append_text(api_output(call), text);
	free(text);
	json_decref(status);
	api_reply(call);
}

/* Returns NULL for the entry of the host itself. */
static const struct instance *instance_of(const struct api_call *call, const struct local_service *service)
{
	return service->key != NULL ? copy_instance(call->agent->copy, service->key) : NULL;
}

void host_list_services(struct api_call *call)
{
	struct json json = json_to_buffer(api_output(call));
	struct instance_list all = copy_instances(call->agent->copy);
	json_begin_object(&json, NULL);
	for (size_t k = 0; k < all.count; k++)
		if (all.items[k]->is_local)
			encode_local_service(&json, all.items[k]->id, call->agent->host->datacenter, all.items[k]);
	json_end_object(&json);
	api_reply(call);
}

/* Unlike the copy, the registry has the note of the latest heartbeat, and the checks of a host without services. */
static void write_checks(struct json *json, const struct api_call *call, const struct local_service *service)
{
	const struct instance *instance = instance_of(call, service);
	for (unsigned k = 0; k < service->n_checks; k++) {
		const struct local_check *local = service->checks[k];
		const struct instance_check check = {.id = local->definition.id,
						     .name = local->definition.name,
						     .type = check_kind_name(local->definition.kind),
						     .notes = local->definition.notes,
						     .output = local->output,
						     .status = local->status};
		encode_check(json, check.id, call->agent->host->node, instance, &check);
	}
	const char *reason = drains_reason(call->agent->drains, service->definition.id);
	if (reason == NULL)
		return;
	char id[DEFINITION_ID_SIZE_MAX + 32];
	(void)snprintf(id, sizeof id, "%s%s", instance != NULL ? SERVICE_MAINTENANCE_PREFIX : NODE_MAINTENANCE_ID, service->definition.id);
	const struct instance_check check = {.id = id,
					     .name = instance != NULL ? SERVICE_MAINTENANCE_NAME : NODE_MAINTENANCE_NAME,
					     .type = MAINTENANCE_TYPE,
					     .notes = reason,
					     .output = reason,
					     .status = CHECK_CRITICAL};
	encode_check(json, id, call->agent->host->node, instance, &check);
}

void host_list_checks(struct api_call *call)
{
	struct json json = json_to_buffer(api_output(call));
	json_begin_object(&json, NULL);
	for (const struct local_service *service = registry_first(call->agent->registry); service != NULL;
	     service = TAILQ_NEXT(service, entry))
		write_checks(&json, call, service);
	json_end_object(&json);
	api_reply(call);
}

/* Changing --------------------------------------------------------------------------------------------- */

/* An unknown ID gets the status 500, as in Consul 1.7, because clients register again when a heartbeat gets that status. */
static void reply_outcome(struct api_call *call, int r, const struct error_message *problem)
{
	if (r == 0)
		api_reply(call);
	else if (r == -EPERM)
		api_reject(call, 403, "Permission denied: %s", problem->text);
	else
		api_reject(call, r == -EINVAL || r == -EDQUOT ? 400 : 500, "%s", problem->text);
}

static void poll_file(EVENT_ARGUMENTS)
{
	struct api_call *call = arg;
	struct error_message problem;
	int r = state_file_result(call->file, call->file_version, &problem);
	if (r == -EINPROGRESS) {
		const uint64_t waited_us = (clock_ms(CLOCK_MONOTONIC) - call->arrival.monotonic_ms) * 1000;
		const struct timeval pause = {.tv_usec = (suseconds_t)min_u64(SAVE_POLL_MIN_US + waited_us / 4, SAVE_POLL_MAX_US)};
		event_base_once(call->agent->base, -1, EV_TIMEOUT, poll_file, call, &pause);
		return;
	}
	if (r < 0) /* The change has taken effect, so the gateway must not report that it was not executed. */
		api_add_header(call, "X-Raft-Outcome", "unknown");
	reply_outcome(call, r, &problem);
}

static void reply_when_saved(struct api_call *call, struct state_file *file)
{
	call->file = file;
	call->file_version = state_file_version(file);
	poll_file(-1, 0, call);
}

/* A request that has changed nothing waits too, because it may repeat one whose change is not saved yet. */
static void reply_registry_change(struct api_call *call, int r, const struct error_message *problem)
{
	if (r == 0)
		reply_when_saved(call, registry_file(call->agent->registry));
	else
		reply_outcome(call, r, problem);
}

static int load_body(const struct api_call *call, json_t **ret_json, struct error_message *problem)
{
	struct evbuffer *body = evhttp_request_get_input_buffer(call->request);
	return definition_load((const char *)evbuffer_pullup(body, -1), evbuffer_get_length(body), ret_json, problem);
}

/* Some clients discard the reply to a registration, so only the journal can tell the operator why a service is missing. */
static void log_rejected_registration(const char *kind, json_t *json, const struct error_message *problem)
{
	const char *key, *name = "";
	json_t *value;
	char cause[LINE_U64_SIZE_MAX + 1] = "";
	json_object_foreach (json, key, value)
		if (strcasecmp(key, "name") == 0 && json_is_string(value))
			name = json_string_value(value);
	char printable_name[DEFINITION_NAME_SIZE_MAX + 1];
	copy_printable(printable_name, sizeof printable_name, name);
	(void)line_write_u64((uint8_t *)cause, hash_seeded(problem->text, strlen(problem->text), hash_name(printable_name)));
	service_log_about(LOG_WARNING, "agent-service", cause, "rejected the registration of the %s '%s': %s", kind, printable_name,
			  problem->text);
}

static void serve_registration(struct api_call *call, const char *kind,
			       int (*apply)(const struct api_call *call, json_t *json, struct error_message *problem))
{
	struct error_message problem;
	json_t *json = NULL;
	int r = load_body(call, &json, &problem);
	if (r == 0)
		r = apply(call, json, &problem);
	if (r < 0)
		log_rejected_registration(kind, json, &problem);
	json_decref(json);
	reply_registry_change(call, r, &problem);
}

static int register_service(const struct api_call *call, json_t *json, struct error_message *problem)
{
	const char *caller = call->caller->name;
	struct service_definition service;
	int r = definition_parse_service(json, &service, problem);
	if (r < 0)
		return r;
	r = allow_list_check(call->agent->files->folder, caller, service.name, problem);
	if (r == 0)
		r = registry_register(call->agent->registry, caller, &service, api_flag(call, "replace-existing-checks"),
				      call->arrival.monotonic_ms, problem);
	definition_release_service(&service);
	return r;
}

void host_register_service(struct api_call *call)
{
	serve_registration(call, "service", register_service);
}

void host_deregister_service(struct api_call *call)
{
	struct error_message problem;
	int r = registry_deregister(call->agent->registry, call->caller->name, call->subject, &problem);
	reply_registry_change(call, r == -ENOENT ? 0 : r, &problem);
}

static int register_check(const struct api_call *call, json_t *json, struct error_message *problem)
{
	struct check_definition check;
	int r = definition_parse_check(json, &check, problem);
	if (r < 0)
		return r;
	r = registry_register_check(call->agent->registry, call->caller->name, &check, call->arrival.monotonic_ms, problem);
	definition_release_check(&check);
	return r;
}

void host_register_check(struct api_call *call)
{
	serve_registration(call, "check", register_check);
}

void host_deregister_check(struct api_call *call)
{
	struct error_message problem;
	int r = registry_deregister_check(call->agent->registry, call->caller->name, call->subject, call->arrival.monotonic_ms, &problem);
	if (r == -ENOENT && (strcmp(call->subject, NODE_MAINTENANCE_ID) == 0 ||
			     bytes_begin_with(bytes_of(call->subject), bytes_of(SERVICE_MAINTENANCE_PREFIX))))
		r = error_set(&problem, -EINVAL, "maintenance cannot be deregistered; see \"Register services\" in raft-http(8)");
	reply_registry_change(call, r == -ENOENT ? 0 : r, &problem);
}

static int update_check(const struct api_call *call, json_t *json, struct error_message *problem)
{
	static const char *const known[] = {"status", "output", NULL};
	struct field_reader reader = fields_open(json, "an update", known, problem);
	enum check_status status = CHECK_CRITICAL;
	fields_require(&reader, check_parse_status(fields_text(&reader, "status"), &status),
		       "'status' must be passing, warning or critical");
	const char *output = fields_text(&reader, "output");
	int r = reader.error < 0 ? reader.error
				 : registry_update_ttl(call->agent->registry, call->caller->name, call->subject, status, output,
						       call->arrival.monotonic_ms, problem);
	json_decref(reader.json);
	return r;
}

void host_update_check(struct api_call *call)
{
	struct error_message problem;
	json_t *json = NULL;
	int r = load_body(call, &json, &problem);
	if (r == 0)
		r = update_check(call, json, &problem);
	json_decref(json);
	reply_outcome(call, r, &problem);
}

static void set_check_status(struct api_call *call, enum check_status status)
{
	struct error_message problem;
	reply_outcome(call,
		      registry_update_ttl(call->agent->registry, call->caller->name, call->subject, status, api_option(call, "note"),
					  call->arrival.monotonic_ms, &problem),
		      &problem);
}

void host_pass_check(struct api_call *call)
{
	set_check_status(call, CHECK_PASSING);
}

void host_warn_check(struct api_call *call)
{
	set_check_status(call, CHECK_WARNING);
}

void host_fail_check(struct api_call *call)
{
	set_check_status(call, CHECK_CRITICAL);
}

/* A gateway forwards no header, so its clients cannot pose as raftctl. */
static bool is_from_raftctl(const struct api_call *call)
{
	const char *program = evhttp_find_header(evhttp_request_get_input_headers(call->request), "User-Agent");
	return call->caller->name[0] == '\0' && program != NULL && strcmp(program, RAFTCTL_USER_AGENT) == 0;
}

/* The route for the whole host has an empty subject, which is HOST_ENTRY_ID. */
void host_set_maintenance(struct api_call *call)
{
	struct error_message problem;
	if (api_option(call, "enable")[0] == '\0') {
		api_reject(call, 400, "the option enable must be true or false");
		return;
	}
	const char *reason = api_flag(call, "enable") ? api_option(call, "reason") : NULL;
	int r = is_from_raftctl(call) ? registry_set_raftctl_drain(call->agent->registry, call->subject, reason, &problem)
				      : registry_set_drain(call->agent->registry, call->caller->name, call->subject, reason, &problem);
	if (r == 0)
		reply_when_saved(call, drains_file(call->agent->drains));
	else if (r == -ENOENT)
		api_reject(call, 404, "%s", problem.text);
	else
		reply_outcome(call, r, &problem);
}

void host_reload(struct api_call *call)
{
	struct error_message problem;
	if (call->caller->name[0] != '\0')
		api_reject(call, 403, "Permission denied: an application may not reload raft-agent");
	else
		reply_outcome(call, service_files_reload(call->agent->files, call->arrival.monotonic_ms, &problem), &problem);
}
