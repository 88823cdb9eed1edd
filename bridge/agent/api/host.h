/* Shows and changes this host's own services and checks. routes.c has the paths. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_HOST_H
#define RAFT_KV_BRIDGE_AGENT_API_HOST_H

#include "bridge/agent/api/call.h"

void host_get_status(struct api_call *call);
void host_reload(struct api_call *call);
void host_list_services(struct api_call *call);
void host_list_checks(struct api_call *call);
void host_set_maintenance(struct api_call *call);
void host_register_service(struct api_call *call);
void host_deregister_service(struct api_call *call);
void host_register_check(struct api_call *call);
void host_deregister_check(struct api_call *call);
void host_update_check(struct api_call *call);
void host_pass_check(struct api_call *call);
void host_warn_check(struct api_call *call);
void host_fail_check(struct api_call *call);

#endif
