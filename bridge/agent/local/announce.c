#include "bridge/agent/local/announce.h"

#include "bridge/agent/agent.h"
#include "bridge/agent/store/publisher.h"

static void add_checks(json_t *checks, const struct local_service *service, const char *worst_output)
{
	for (unsigned k = 0; k < service->n_checks; k++) {
		const struct local_check *check = service->checks[k];
		const struct check_definition *definition = &check->definition;
		const char *status = check_status_name(worst_output != NULL ? CHECK_CRITICAL : check->status);
		json_t *json = json_pack("{ss ss ss ss ss ss sb}", "id", definition->id, "name", definition->name, "type",
					 check_kind_name(definition->kind), "notes", definition->notes, "status", status, "output",
					 worst_output != NULL ? worst_output : check->output, "node", service == registry_first());
		json_array_append_new(checks, must_have(json));
	}
}

/* With `worst_output`, it returns the record in which everything fails with that text. The caller frees the result. */
static char *encode(const struct local_service *service, const char *worst_output)
{
	const struct service_definition *definition = &service->definition;
	const char *drain = worst_output != NULL ? worst_output : registry_maintenance(definition->id);
	const char *node_drain = worst_output != NULL ? worst_output : registry_maintenance(REGISTRY_NODE);
	json_t *checks = json_array();
	add_checks(checks, registry_first(), worst_output);
	add_checks(checks, service, worst_output);
	json_t *json =
		json_pack("{ss ss ss ss ss si si si sb sO* sO* ss* ss* so}", "name", definition->name, "id", definition->id, "node",
			  agent.node, "node_address", agent.address, "address", definition->address, "port", definition->port, "passing",
			  definition->passing_weight, "warning", definition->warning_weight, "override", definition->enable_tag_override,
			  "tags", definition->tags, "meta", definition->meta, "drain", drain, "node_drain", node_drain, "checks", checks);
	if (definition->tagged_addresses != NULL)
		json_object_set(json, "tagged_addresses", definition->tagged_addresses);
	char *record = must_have(json_dumps(json, JSON_COMPACT));
	json_decref(json);
	return record;
}

/* A full store rejects a record that grows. So each is padded to the largest size that a change of status can give it. */
static size_t padded_size(const struct local_service *service)
{
	char worst_output[CHECK_OUTPUT_SIZE] = "";
	memset(worst_output, 'x', sizeof worst_output - 1);
	char *record = encode(service, worst_output);
	size_t size = strlen(record);
	free(record);
	return size;
}

static bool is_status_known(const struct local_service *service)
{
	bool has_all_results = true;
	for (unsigned k = 0; k < service->n_checks; k++) {
		if (service->checks[k]->has_result && service->checks[k]->status == CHECK_CRITICAL)
			return true;
		has_all_results &= service->checks[k]->has_result;
	}
	return has_all_results || registry_maintenance(service->definition.id) != NULL || registry_maintenance(REGISTRY_NODE) != NULL;
}

static void announce_one(struct local_service *service)
{
	char *record = encode(service, NULL);
	struct instance *instance = must_have(instance_decode(record, strlen(record)));
	if (service->key != NULL && strcmp(service->key, instance->key) != 0)
		announce_removal(service);
	if (service->key == NULL)
		service->key = must_have(strdup(instance->key));
	copy_put_local(agent.copy, instance);
	service->is_announced |= is_status_known(service);
	publisher_set(service->key, service->is_announced ? record : NULL, padded_size(service));
	free(record);
}

void announce_service(struct local_service *service)
{
	if (service != registry_first()) {
		announce_one(service);
		return;
	}
	while ((service = TAILQ_NEXT(service, entry)) != NULL)
		announce_one(service);
}

void announce_removal(struct local_service *service)
{
	copy_remove_local(agent.copy, service->key);
	publisher_withdraw(service->key);
	free(service->key);
	service->key = NULL;
}
