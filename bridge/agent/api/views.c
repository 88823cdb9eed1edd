#include "bridge/agent/api/views.h"

#include "bridge/agent/api/encode.h"
#include "common/base/assert.h"
#include "common/base/hash.h"

#include <string.h>

/* Clients expect this check on every node. It always passes, because a dead host leaves the catalog. */
static const struct instance_check host_check = {
	.id = NODE_CHECK_ID, .name = "Host is in the catalog", .type = "", .notes = "", .output = "", .status = CHECK_PASSING};

/* Returns true if the text was not in the set, which is a JSON object. */
static bool add_to_set(json_t *set, const char *text)
{
	size_t size = json_object_size(set);
	int r = json_object_set_new_nocheck(set, text, json_true());
	raft_assert(r == 0);
	return json_object_size(set) > size;
}

/* /v1/catalog ------------------------------------------------------------------------------------------ */

static void write_datacenters(struct json *json, const struct view_input *input)
{
	json_begin_array(json, NULL);
	encode_text(json, NULL, input->datacenter);
	json_end_array(json);
}

const struct api_view view_datacenters = {.scope = VIEW_OF_CATALOG, .is_constant = true, .write = write_datacenters};

static void write_nodes(struct json *json, const struct view_input *input)
{
	json_begin_array(json, NULL);
	for (size_t k = 0; k < input->n_nodes; k++)
		encode_node(json, NULL, input->datacenter, input->nodes[k]->name, input->nodes[k]->address);
	json_end_array(json);
}

const struct api_view view_nodes = {.scope = VIEW_OF_CATALOG, .write = write_nodes};

static const struct catalog_node *find_node(const struct view_input *input, const char *name)
{
	for (size_t k = 0; k < input->n_nodes; k++)
		if (strcasecmp(input->nodes[k]->name, name) == 0)
			return input->nodes[k];
	return NULL;
}

static void write_node(struct json *json, const struct view_input *input)
{
	const struct catalog_node *node = find_node(input, input->subject);
	struct instance_list all = input->instances;
	if (node == NULL) {
		json_none(json, NULL);
		return;
	}
	json_begin_object(json, NULL);
	encode_node(json, "Node", input->datacenter, node->name, node->address);
	json_begin_object(json, "Services");
	for (size_t k = 0; k < all.count; k++)
		if (strcasecmp(all.items[k]->node, node->name) == 0)
			encode_service(json, all.items[k]->id, all.items[k]);
	json_end_object(json);
	json_end_object(json);
}

const struct api_view view_node = {.scope = VIEW_OF_CATALOG, .write = write_node};

static uint64_t hash_text(const char *text, uint64_t seed)
{
	return hash_seeded(text, strlen(text), seed);
}

/* Returns a hash of the IDs, addresses, ports, tags and metadata of all instances. The reply of catalog/services lists only names and tags,
 * but its X-Consul-Index must also change with these details, because Spring Boot Admin reloads instances only when that index changes. */
static uint64_t hash_instances(const struct view_input *input)
{
	struct instance_list all = input->instances;
	uint64_t hash = 0;
	for (size_t k = 0; k < all.count; k++) {
		const struct instance *instance = all.items[k];
		hash = hash_text(instance->key, hash + instance->port);
		hash = hash_text(instance->address[0] != '\0' ? instance->address : instance->node_address, hash);
		for (unsigned j = 0; j < instance->n_tags; j++)
			hash = hash_text(instance->tags[j], hash);
		for (unsigned j = 0; j < instance->n_meta; j++)
			hash = hash_text(instance->meta[j].value, hash_text(instance->meta[j].name, hash));
	}
	return hash;
}

static void write_services(struct json *json, const struct view_input *input)
{
	struct instance_list all = input->instances;
	json_begin_object(json, NULL);
	for (size_t k = 0; k < all.count;) {
		const char *name = all.items[k]->name;
		json_t *tags = json_object();
		json_begin_array(json, name);
		for (; k < all.count && strcasecmp(all.items[k]->name, name) == 0; k++)
			for (unsigned j = 0; j < all.items[k]->n_tags; j++)
				if (add_to_set(tags, all.items[k]->tags[j]))
					encode_text(json, NULL, all.items[k]->tags[j]);
		json_end_array(json);
		json_decref(tags);
	}
	json_end_object(json);
}

const struct api_view view_services = {.scope = VIEW_OF_CATALOG, .write = write_services, .hash_details = hash_instances};

static void write_service(struct json *json, const struct view_input *input)
{
	json_begin_array(json, NULL);
	for (size_t k = 0; k < input->instances.count; k++)
		encode_catalog_entry(json, input->datacenter, input->instances.items[k]);
	json_end_array(json);
}

const struct api_view view_service = {.scope = VIEW_OF_SERVICE, .write = write_service};

/* /v1/health ------------------------------------------------------------------------------------------- */

static bool is_in_state(const struct instance_check *check, const char *state)
{
	return strcasecmp(state, "any") == 0 || strcasecmp(state, check_status_name(check->status)) == 0;
}

static void write_checks(struct json *json, const struct instance *instance, const char *state, bool includes_node)
{
	for (unsigned k = 0; k < instance->n_checks; k++) {
		const struct instance_check *check = &instance->checks[k];
		if (is_in_state(check, state) && (includes_node || !check->is_of_node))
			encode_check(json, NULL, instance->node, check->is_of_node ? NULL : instance, check);
	}
}

static void write_service_health(struct json *json, const struct view_input *input)
{
	json_begin_array(json, NULL);
	for (size_t k = 0; k < input->instances.count; k++) {
		const struct instance *instance = input->instances.items[k];
		json_begin_object(json, NULL);
		encode_node(json, "Node", input->datacenter, instance->node, instance->node_address);
		encode_service(json, "Service", instance);
		json_begin_array(json, "Checks");
		encode_check(json, NULL, instance->node, NULL, &host_check);
		write_checks(json, instance, "any", true);
		json_end_array(json);
		json_end_object(json);
	}
	json_end_array(json);
}

const struct api_view view_service_health = {.scope = VIEW_OF_SERVICE, .write = write_service_health};

static void write_service_checks(struct json *json, const struct view_input *input)
{
	json_begin_array(json, NULL);
	for (size_t k = 0; k < input->instances.count; k++)
		write_checks(json, input->instances.items[k], "any", false);
	json_end_array(json);
}

const struct api_view view_service_checks = {.scope = VIEW_OF_SERVICE, .write = write_service_checks};

/* A name of NULL selects all nodes. Every instance carries the checks of its node, so only the first one contributes them. */
static void write_checks_of_nodes(struct json *json, const struct view_input *input, const char *name, const char *state)
{
	struct instance_list all = input->instances;
	json_t *seen_nodes = json_object();
	json_begin_array(json, NULL);
	for (size_t k = 0; is_in_state(&host_check, state) && k < input->n_nodes; k++)
		if (name == NULL || strcasecmp(input->nodes[k]->name, name) == 0)
			encode_check(json, NULL, input->nodes[k]->name, NULL, &host_check);
	for (size_t k = 0; k < all.count; k++)
		if (name == NULL || strcasecmp(all.items[k]->node, name) == 0)
			write_checks(json, all.items[k], state, add_to_set(seen_nodes, all.items[k]->node));
	json_end_array(json);
	json_decref(seen_nodes);
}

static void write_node_checks(struct json *json, const struct view_input *input)
{
	write_checks_of_nodes(json, input, input->subject, "any");
}

const struct api_view view_node_checks = {.scope = VIEW_OF_CATALOG, .write = write_node_checks};

static void write_checks_in_state(struct json *json, const struct view_input *input)
{
	write_checks_of_nodes(json, input, NULL, input->subject);
}

const struct api_view view_checks_in_state = {.scope = VIEW_OF_CATALOG, .write = write_checks_in_state};

/* /v1/raft/services ------------------------------------------------------------------------------------ */

static bool is_maintenance(const struct instance_check *check)
{
	return check != NULL && strcmp(check->type, MAINTENANCE_TYPE) == 0;
}

/* Returns the check that explains the status, or NULL if the instance passes. Maintenance explains other failures too. */
static const struct instance_check *find_cause(const struct instance *instance)
{
	const struct instance_check *cause = NULL;
	for (unsigned k = 0; k < instance->n_checks && instance->status != CHECK_PASSING; k++)
		if (is_maintenance(&instance->checks[k]) || (cause == NULL && instance->checks[k].status == instance->status))
			cause = &instance->checks[k];
	return cause;
}

static void write_reason(struct json *json, const struct instance_check *cause)
{
	char text[DEFINITION_ID_SIZE_MAX + 64];
	if (cause == NULL) {
		encode_text(json, "reason", "");
	} else if (cause->output[0] != '\0') {
		encode_text(json, "reason", cause->output);
	} else if (strcmp(cause->type, check_kind_name(CHECK_TTL)) == 0) {
		(void)snprintf(text, sizeof text, "the check '%s' has not reported yet, or gave no reason", cause->id);
		encode_text(json, "reason", text);
	} else {
		encode_text(json, "reason", cause->name);
	}
}

static void write_summary(struct json *json, const struct view_input *input)
{
	struct instance_list all = input->instances;
	json_begin_array(json, NULL);
	for (size_t k = 0; k < all.count; k++) {
		const struct instance *instance = all.items[k];
		const struct instance_check *cause = find_cause(instance);
		json_begin_object(json, NULL);
		encode_text(json, "name", instance->name);
		encode_text(json, "id", instance->id);
		encode_text(json, "node", instance->node);
		encode_text(json, "address", instance->address[0] != '\0' ? instance->address : instance->node_address);
		json_u64(json, "port", instance->port);
		encode_tags(json, "tags", instance);
		encode_text(json, "status", check_status_name(instance->status));
		json_bool(json, "drained", is_maintenance(cause));
		json_bool(json, "confirmed", instance->is_local || instance->is_confirmed);
		write_reason(json, cause);
		json_end_object(json);
	}
	json_end_array(json);
}

const struct api_view view_summary = {.scope = VIEW_OF_COPY, .write = write_summary};

/* /v1/agent/service ------------------------------------------------------------------------------------ */

static void write_local_service(struct json *json, const struct view_input *input)
{
	for (size_t k = 0; k < input->instances.count; k++)
		if (strcmp(input->instances.items[k]->id, input->subject) == 0)
			encode_local_service(json, NULL, input->datacenter, input->instances.items[k]);
}

const struct api_view view_local_service = {.scope = VIEW_OF_HOST, .write = write_local_service};
