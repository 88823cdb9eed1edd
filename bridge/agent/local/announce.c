#include "bridge/agent/local/announce.h"

static void add_checks(json_t *checks, const struct local_service *service, const char *worst_output)
{
	for (unsigned k = 0; k < service->n_checks; k++) {
		const struct local_check *check = service->checks[k];
		const struct check_definition *definition = &check->definition;
		const char *status = check_status_name(worst_output != NULL ? CHECK_CRITICAL : check->status);
		json_t *json = json_pack("{ss ss ss ss ss ss sb}", "id", definition->id, "name", definition->name, "type",
					 check_kind_name(definition->kind), "notes", definition->notes, "status", status, "output",
					 worst_output != NULL ? worst_output : check->output, "node", local_service_is_host(service));
		json_array_append_new(checks, must_have(json));
	}
}

/* Returns the record, which the caller frees. If `worst_output` is not NULL, all checks fail and both drains apply with that text. */
static char *encode(const struct announcer *announcer, const struct local_service *service, const char *worst_output)
{
	const struct service_definition *definition = &service->definition;
	const char *drain = worst_output != NULL ? worst_output : drains_reason(announcer->drains, definition->id);
	const char *node_drain = worst_output != NULL ? worst_output : drains_reason(announcer->drains, HOST_ENTRY_ID);
	json_t *checks = json_array();
	add_checks(checks, announcer->host_entry, worst_output);
	add_checks(checks, service, worst_output);
	json_t *json = json_pack("{ss ss ss ss ss si si si sb sO* sO* ss* ss* so}", "name", definition->name, "id", definition->id, "node",
				 announcer->host->node, "node_address", announcer->host->address, "address", definition->address, "port",
				 definition->port, "passing", definition->passing_weight, "warning", definition->warning_weight, "override",
				 definition->enable_tag_override, "tags", definition->tags, "meta", definition->meta, "drain", drain,
				 "node_drain", node_drain, "checks", checks);
	if (definition->tagged_addresses != NULL)
		json_object_set(json, "tagged_addresses", definition->tagged_addresses);
	char *record = must_have(json_dumps(json, JSON_COMPACT));
	json_decref(json);
	return record;
}

/* A full store rejects a record that grows. So each record is padded to the largest size that a change of status can give it. */
static size_t padded_size(const struct announcer *announcer, const struct local_service *service)
{
	char worst_output[CHECK_OUTPUT_SIZE] = "";
	memset(worst_output, 'x', sizeof worst_output - 1);
	char *record = encode(announcer, service, worst_output);
	size_t size = strlen(record);
	free(record);
	return size;
}

/* A service is not published until its status is known, so that other hosts keep its last record while a restarted agent runs its checks.
 * One failed check or a drain settles the status, whatever the other checks will find. */
static bool is_status_known(const struct announcer *announcer, const struct local_service *service)
{
	bool has_all_results = true;
	for (unsigned k = 0; k < service->n_checks; k++) {
		if (service->checks[k]->has_result && service->checks[k]->status == CHECK_CRITICAL)
			return true;
		has_all_results &= service->checks[k]->has_result;
	}
	return has_all_results || drains_reason(announcer->drains, service->definition.id) != NULL ||
	       drains_reason(announcer->drains, HOST_ENTRY_ID) != NULL;
}

static void announce_one(const struct announcer *announcer, struct local_service *service)
{
	char *record = encode(announcer, service, NULL);
	struct instance *instance = must_have(instance_decode(record, strlen(record)));
	if (service->key != NULL && strcmp(service->key, instance->key) != 0)
		announce_removal(announcer, service);
	if (service->key == NULL)
		service->key = must_have(strdup(instance->key));
	copy_put_local(announcer->copy, instance);
	/* If the first results take long, a service that was healthy before a restart of the agent is published with that status. */
	bool stays_healthy = service->has_waited && instance->status != CHECK_CRITICAL;
	service->is_announced |= is_status_known(announcer, service) || stays_healthy;
	publisher_set(announcer->publisher, service->key, service->is_announced ? record : NULL, padded_size(announcer, service));
	free(record);
}

void announce_service(const struct announcer *announcer, struct local_service *service)
{
	if (!local_service_is_host(service)) {
		announce_one(announcer, service);
		return;
	}
	while ((service = TAILQ_NEXT(service, entry)) != NULL)
		announce_one(announcer, service);
}

void announce_removal(const struct announcer *announcer, struct local_service *service)
{
	copy_remove_local(announcer->copy, service->key);
	publisher_withdraw(announcer->publisher, service->key);
	free(service->key);
	service->key = NULL;
}
