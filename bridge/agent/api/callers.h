/* Finds out who is calling, and holds the limits of each caller. */
#ifndef RAFT_KV_BRIDGE_AGENT_API_CALLERS_H
#define RAFT_KV_BRIDGE_AGENT_API_CALLERS_H

#include "bridge/shared/http_listener.h"
#include "kv/format/app_table.h"

#include <sys/queue.h>

/* All connections of an application, or of the operator, share one of these. It is never freed. */
struct api_caller {
	SLIST_ENTRY(api_caller) entry;
	char name[KV_APP_NAME_MAX + 1]; /* The operator's name is empty. */
	struct connection_quota quota;
	size_t unsent_max;
};

struct api_callers *callers_new(void);
struct api_caller *callers_identify(struct api_callers *callers, int fd); /* Returns NULL if the socket's peer has no access. */

#endif
