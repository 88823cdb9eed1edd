/* Writes nodes, instances and checks with the fields of Consul's API. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_ENCODE_H
#define RAFT_KV_BRIDGE_AGENT_API_ENCODE_H

#include "bridge/agent/copy/instance.h"
#include "common/json/writer.h"

void encode_text(struct json *json, const char *key, const char *text);
void encode_tags(struct json *json, const char *key, const struct instance *instance);
void encode_node(struct json *json, const char *key, const char *datacenter, const char *name, const char *address);
void encode_service(struct json *json, const char *key, const struct instance *instance);
/* Writes an instance as the requests below /v1/agent/ show it, which includes the datacenter. */
void encode_local_service(struct json *json, const char *key, const char *datacenter, const struct instance *instance);
void encode_catalog_entry(struct json *json, const char *datacenter, const struct instance *instance);
/* The instance is NULL for a check of the node. */
void encode_check(struct json *json, const char *key, const char *node, const struct instance *instance,
		  const struct instance_check *check);

#endif
