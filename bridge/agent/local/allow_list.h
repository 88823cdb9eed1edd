/* Reads APPLICATION.allow in the folder of definitions, which lists the names of the services that an application may register. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_ALLOW_LIST_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_ALLOW_LIST_H

#include "common/base/error_message.h"

/* Returns 0 if the application may register the service, -EPERM if not, or another negative errno if its list is unreadable. An empty
 * name stands for the operator, who may register any service. */
int allow_list_check(const char *folder, const char *application, const char *service, struct error_message *problem);

#endif
