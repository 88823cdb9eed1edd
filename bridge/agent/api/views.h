/* The results of catalog and health reads. routes.c has the path of each. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_VIEWS_H
#define RAFT_KV_BRIDGE_AGENT_API_VIEWS_H

#include "bridge/agent/api/render.h"

extern const struct api_view view_datacenters, view_nodes, view_node, view_services, view_service;
extern const struct api_view view_service_health, view_service_checks, view_node_checks, view_checks_in_state;
extern const struct api_view view_summary, view_local_service;

#endif
