#include "bridge/agent/copy/instance.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>

#define RECORD_SIZE_MAX (128u * 1024u)
#define RECORD_CHECKS_MAX (2 * DEFINITION_CHECKS_MAX) /* those of the service and of the host */

/* An instance whose texts still belong to its parsed record. */
struct instance_draft {
	struct instance instance;
	const char *tags[DEFINITION_TAGS_MAX];
	struct instance_meta meta[DEFINITION_META_MAX];
	struct instance_tagged_address tagged_addresses[DEFINITION_TAGGED_ADDRESSES_MAX];
	struct instance_check checks[RECORD_CHECKS_MAX + 2];
	char key[DEFINITION_NAME_SIZE_MAX + NODE_SIZE_MAX + DEFINITION_ID_SIZE_MAX + 3];
	char maintenance_id[DEFINITION_ID_SIZE_MAX + 32];
};

struct ip_address ip_address_parse(const char *text)
{
	struct ip_address ip = {0};
	if (inet_pton(AF_INET, text, ip.bytes) == 1)
		ip.size = 4;
	else if (inet_pton(AF_INET6, text, ip.bytes) == 1)
		ip.size = 16;
	return ip;
}

bool instance_is_node_name(const char *text)
{
	size_t size = strlen(text);
	return size > 0 && size <= NODE_SIZE_MAX && text[size - 1] != '.' && definition_is_host(text);
}

bool instance_has_tag(const struct instance *instance, const char *tag)
{
	for (unsigned k = 0; k < instance->n_tags; k++)
		if (strcasecmp(instance->tags[k], tag) == 0)
			return true;
	return false;
}

static const char *text_at(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));
	return text != NULL ? text : "";
}

static uint16_t number_at(const json_t *object, const char *name)
{
	return (uint16_t)json_integer_value(json_object_get(object, name));
}

static void add_check(struct instance_draft *draft, struct instance_check check)
{
	draft->checks[draft->instance.n_checks++] = check;
	draft->instance.status = (enum check_status)max_u64(draft->instance.status, check.status);
}

static void add_maintenance(struct instance_draft *draft, const char *id, const char *name, const json_t *reason, bool is_of_node)
{
	const char *text = json_string_value(reason);
	if (text != NULL)
		add_check(draft, (struct instance_check){id, name, MAINTENANCE_TYPE, text, text, CHECK_CRITICAL, is_of_node});
}

static bool read_lists(struct instance_draft *draft, const json_t *json)
{
	struct instance *instance = &draft->instance;
	json_t *tags = json_object_get(json, "tags"), *meta = json_object_get(json, "meta"), *checks = json_object_get(json, "checks"),
	       *tagged = json_object_get(json, "tagged_addresses"), *value;
	const char *name;
	size_t k;
	if (json_array_size(tags) > DEFINITION_TAGS_MAX || json_object_size(meta) > DEFINITION_META_MAX ||
	    json_object_size(tagged) > DEFINITION_TAGGED_ADDRESSES_MAX || json_array_size(checks) > RECORD_CHECKS_MAX)
		return false;
	json_array_foreach (tags, k, value) {
		if (!json_is_string(value))
			return false;
		draft->tags[instance->n_tags++] = json_string_value(value);
	}
	json_object_foreach (meta, name, value)
		draft->meta[instance->n_meta++] = (struct instance_meta){name, text_at(meta, name)};
	json_object_foreach (tagged, name, value)
		draft->tagged_addresses[instance->n_tagged_addresses++] =
			(struct instance_tagged_address){name, text_at(value, "address"), number_at(value, "port")};
	(void)snprintf(draft->maintenance_id, sizeof draft->maintenance_id, SERVICE_MAINTENANCE_PREFIX "%s", instance->id);
	add_maintenance(draft, NODE_MAINTENANCE_ID, NODE_MAINTENANCE_NAME, json_object_get(json, "node_drain"), true);
	add_maintenance(draft, draft->maintenance_id, SERVICE_MAINTENANCE_NAME, json_object_get(json, "drain"), false);
	json_array_foreach (checks, k, value) {
		struct instance_check check = {
			.id = text_at(value, "id"),
			.name = text_at(value, "name"),
			.type = text_at(value, "type"),
			.notes = text_at(value, "notes"),
			.output = text_at(value, "output"),
			.is_of_node = json_is_true(json_object_get(value, "node")),
		};
		if (!check_parse_status(text_at(value, "status"), &check.status))
			return false;
		add_check(draft, check);
	}
	return true;
}

static bool read_record(struct instance_draft *draft, const json_t *json)
{
	struct instance *instance = &draft->instance;
	*instance = (struct instance){
		.key = draft->key,
		.node = text_at(json, "node"),
		.node_address = text_at(json, "node_address"),
		.name = text_at(json, "name"),
		.id = text_at(json, "id"),
		.address = text_at(json, "address"),
		.port = number_at(json, "port"),
		.passing_weight = number_at(json, "passing"),
		.warning_weight = number_at(json, "warning"),
		.enable_tag_override = json_is_true(json_object_get(json, "override")),
	};
	instance->ip = ip_address_parse(instance->address[0] != '\0' ? instance->address : instance->node_address);
	bool has_names = definition_is_name(instance->name) && instance_is_node_name(instance->node) &&
			 strlen(instance->id) <= DEFINITION_ID_SIZE_MAX;
	bool has_addresses =
		ip_address_parse(instance->node_address).size > 0 && (instance->ip.size > 0 || definition_is_host(instance->address));
	if (!has_names || !has_addresses)
		return false;
	(void)snprintf(draft->key, sizeof draft->key, "%s/%s/%s", instance->name, instance->node, instance->id);
	for (size_t k = 0, size = strlen(draft->key) - strlen(instance->id); k < size; k++)
		draft->key[k] = (char)tolower((uint8_t)draft->key[k]);
	return read_lists(draft, json);
}

/* The parts of an instance are placed one after another in one allocation. A first pass, in which `memory` is NULL, only measures them. */
struct instance_layout {
	char *memory;
	size_t size;
};

static void *place(struct instance_layout *layout, const void *bytes, size_t size)
{
	layout->size += size;
	return layout->memory != NULL ? memcpy(layout->memory + layout->size - size, bytes, size) : (void *)bytes;
}

static void place_text(struct instance_layout *layout, const char **text)
{
	*text = place(layout, *text, strlen(*text) + 1);
}

static struct instance *place_instance(struct instance_layout *layout, struct instance_draft *draft)
{
	struct instance *instance = place(layout, &draft->instance, sizeof *instance);
	instance->tags = place(layout, draft->tags, instance->n_tags * sizeof *draft->tags);
	instance->meta = place(layout, draft->meta, instance->n_meta * sizeof *draft->meta);
	instance->tagged_addresses = place(layout, draft->tagged_addresses, instance->n_tagged_addresses * sizeof *draft->tagged_addresses);
	instance->checks = place(layout, draft->checks, instance->n_checks * sizeof *draft->checks);
	const char **texts[] = {&instance->key, &instance->node,    &instance->node_address, &instance->name,
				&instance->id,	&instance->address, &instance->record};
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		place_text(layout, texts[k]);
	for (unsigned k = 0; k < instance->n_tags; k++)
		place_text(layout, &instance->tags[k]);
	for (unsigned k = 0; k < instance->n_meta; k++) {
		place_text(layout, &instance->meta[k].name);
		place_text(layout, &instance->meta[k].value);
	}
	for (unsigned k = 0; k < instance->n_tagged_addresses; k++) {
		place_text(layout, &instance->tagged_addresses[k].name);
		place_text(layout, &instance->tagged_addresses[k].address);
	}
	for (struct instance_check *check = instance->checks; check < instance->checks + instance->n_checks; check++) {
		place_text(layout, &check->id);
		place_text(layout, &check->name);
		place_text(layout, &check->type);
		place_text(layout, &check->notes);
		place_text(layout, &check->output);
	}
	return instance;
}

size_t record_unpadded_size(const char *record, size_t size)
{
	while (size > 0 && record[size - 1] == ' ')
		size--;
	return size;
}

struct instance *instance_decode(const char *record, size_t size)
{
	struct instance_draft draft;
	struct instance *instance = NULL;
	size = record_unpadded_size(record, size);
	if (size == 0 || size > RECORD_SIZE_MAX)
		return NULL;
	/* The record is kept as a C string and saved as one line. jansson would accept both a line feed and, after a number, a zero byte.
	 */
	if (memchr(record, '\n', size) != NULL || memchr(record, '\0', size) != NULL)
		return NULL;
	json_t *json = json_loadb(record, size, 0, NULL);
	if (read_record(&draft, json)) {
		struct instance_layout layout = {0};
		char *text = must_have(strndup(record, size));
		draft.instance.record = text;
		place_instance(&layout, &draft);
		layout = (struct instance_layout){.memory = must_have(malloc(layout.size))};
		instance = place_instance(&layout, &draft);
		free(text);
	}
	json_decref(json);
	return instance;
}
