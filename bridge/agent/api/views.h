/* The results of catalog and health reads. Each belongs to a struct api_view, and routes.c has its path. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_VIEWS_H
#define RAFT_KV_BRIDGE_AGENT_API_VIEWS_H

#include "bridge/agent/api/call.h"

void view_datacenters(struct json *json, const struct api_call *call);
void view_nodes(struct json *json, const struct api_call *call);
void view_node(struct json *json, const struct api_call *call);
void view_services(struct json *json, const struct api_call *call);
/* Returns a hash of the IDs, addresses, ports, tags and metadata of all instances. The reply of catalog/services lists only names and tags,
 * but its X-Consul-Index must also change with these details, because Spring Boot Admin reloads instances only when that index changes. */
uint64_t view_hash_instances(const struct api_call *call);
void view_service(struct json *json, const struct api_call *call);
void view_service_health(struct json *json, const struct api_call *call);
void view_service_checks(struct json *json, const struct api_call *call);
void view_node_checks(struct json *json, const struct api_call *call);
void view_checks_in_state(struct json *json, const struct api_call *call);
void view_summary(struct json *json, const struct api_call *call);

#endif
