#include "bridge/agent/api/encode.h"

#include "bridge/agent/api/name_hash.h"

#include <string.h>

/* This stands in for a missing instance, and provides empty tags and metadata. */
static const struct instance no_instance = {.id = "", .name = ""};

void encode_text(struct json *json, const char *key, const char *text)
{
	json_text(json, key, text, strlen(text));
}

void encode_tags(struct json *json, const char *key, const struct instance *instance)
{
	json_begin_array(json, key);
	for (unsigned k = 0; k < instance->n_tags; k++)
		encode_text(json, NULL, instance->tags[k]);
	json_end_array(json);
}

static void encode_meta(struct json *json, const char *key, const struct instance *instance)
{
	json_begin_object(json, key);
	for (unsigned k = 0; k < instance->n_meta; k++)
		encode_text(json, instance->meta[k].name, instance->meta[k].value);
	json_end_object(json);
}

static void encode_tagged_addresses(struct json *json, const char *key, const struct instance *instance)
{
	if (instance->n_tagged_addresses == 0)
		return;
	json_begin_object(json, key);
	for (unsigned k = 0; k < instance->n_tagged_addresses; k++) {
		json_begin_object(json, instance->tagged_addresses[k].name);
		encode_text(json, "Address", instance->tagged_addresses[k].address);
		json_u64(json, "Port", instance->tagged_addresses[k].port);
		json_end_object(json);
	}
	json_end_object(json);
}

static void encode_weights(struct json *json, const char *key, const struct instance *instance)
{
	json_begin_object(json, key);
	json_u64(json, "Passing", instance->passing_weight);
	json_u64(json, "Warning", instance->warning_weight);
	json_end_object(json);
}

/* Traefik tells the instances of a service apart by the IDs of their nodes. Every host derives the same UUID from a node's name. */
static void encode_node_id(struct json *json, const char *name)
{
	char id[] = "xxxxxxxx-xxxx-8xxx-8000-00000000000x";
	uint64_t hash = hash_name(name);
	for (char *digit = id; (digit = strchr(digit, 'x')) != NULL; hash >>= 4)
		*digit = "0123456789abcdef"[hash & 15];
	encode_text(json, "ID", id);
}

static void encode_node_fields(struct json *json, const char *datacenter, const char *name, const char *address)
{
	encode_node_id(json, name);
	encode_text(json, "Node", name);
	encode_text(json, "Address", address);
	encode_text(json, "Datacenter", datacenter);
	json_begin_object(json, "TaggedAddresses");
	encode_text(json, "lan", address);
	encode_text(json, "wan", address);
	json_end_object(json);
}

void encode_node(struct json *json, const char *key, const char *datacenter, const char *name, const char *address)
{
	json_begin_object(json, key);
	encode_node_fields(json, datacenter, name, address);
	encode_meta(json, "Meta", &no_instance);
	json_end_object(json);
}

static void encode_service_fields(struct json *json, const struct instance *instance)
{
	encode_text(json, "ID", instance->id);
	encode_text(json, "Service", instance->name);
	encode_tags(json, "Tags", instance);
	encode_text(json, "Address", instance->address);
	json_u64(json, "Port", instance->port);
	encode_tagged_addresses(json, "TaggedAddresses", instance);
	encode_meta(json, "Meta", instance);
	encode_weights(json, "Weights", instance);
	json_bool(json, "EnableTagOverride", instance->enable_tag_override);
}

void encode_service(struct json *json, const char *key, const struct instance *instance)
{
	json_begin_object(json, key);
	encode_service_fields(json, instance);
	json_end_object(json);
}

void encode_local_service(struct json *json, const char *key, const char *datacenter, const struct instance *instance)
{
	json_begin_object(json, key);
	encode_service_fields(json, instance);
	encode_text(json, "Datacenter", datacenter);
	json_end_object(json);
}

void encode_catalog_entry(struct json *json, const char *datacenter, const struct instance *instance)
{
	json_begin_object(json, NULL);
	encode_node_fields(json, datacenter, instance->node, instance->node_address);
	encode_meta(json, "NodeMeta", &no_instance);
	encode_text(json, "ServiceID", instance->id);
	encode_text(json, "ServiceName", instance->name);
	encode_tags(json, "ServiceTags", instance);
	encode_text(json, "ServiceAddress", instance->address);
	json_u64(json, "ServicePort", instance->port);
	encode_tagged_addresses(json, "ServiceTaggedAddresses", instance);
	encode_meta(json, "ServiceMeta", instance);
	encode_weights(json, "ServiceWeights", instance);
	json_bool(json, "ServiceEnableTagOverride", instance->enable_tag_override);
	json_end_object(json);
}

void encode_check(struct json *json, const char *key, const char *node, const struct instance *instance, const struct instance_check *check)
{
	if (instance == NULL)
		instance = &no_instance;
	json_begin_object(json, key);
	encode_text(json, "Node", node);
	encode_text(json, "CheckID", check->id);
	encode_text(json, "Name", check->name);
	encode_text(json, "Status", check_status_name(check->status));
	encode_text(json, "Notes", check->notes);
	encode_text(json, "Output", check->output);
	encode_text(json, "Type", check->type);
	encode_text(json, "ServiceID", instance->id);
	encode_text(json, "ServiceName", instance->name);
	encode_tags(json, "ServiceTags", instance);
	json_end_object(json);
}
