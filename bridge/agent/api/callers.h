/* Who is calling, and what that caller may register and consume. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_CALLERS_H
#define RAFT_KV_BRIDGE_AGENT_API_CALLERS_H

#include "bridge/shared/http_listener.h"
#include "kv/store/app_table.h"

#include <sys/queue.h>

/* All connections of an application, or of the operator, share one of these. It is never freed. */
struct api_caller {
	SLIST_ENTRY(api_caller) entry;
	char name[KV_APP_NAME_MAX + 1]; /* The operator's name is empty. */
	struct connection_quota quota;
	size_t unsent_max;
};

void callers_init(void);
struct api_caller *caller_identify(int fd); /* Returns NULL if the socket's peer has no access. */
/* Returns 0 if the caller of this name may register the service, -EPERM if not, or another negative errno if its list is unreadable. */
int caller_check_service(const char *name, const char *service);

#endif
