/* What all parts of raft-agent share. main.c sets it before it starts them, and it never changes afterwards. */
#ifndef RAFT_KV_BRIDGE_AGENT_AGENT_H
#define RAFT_KV_BRIDGE_AGENT_AGENT_H

#include "bridge/agent/copy/copy.h"
#include "bridge/link/link.h"

#include <limits.h>

/* The parameters of a callback of libevent, most of which need none of them. */
#define EVENT_ARGUMENTS evutil_socket_t fd __attribute__((unused)), short what __attribute__((unused)), void *arg __attribute__((unused))

struct agent_context {
	struct event_base *base;
	struct catalog_copy *copy;
	const char *node, *address, *datacenter;
	struct bridge_address bridge;
	const char *services_folder, *state_folder, *runtime_folder;
};

extern struct agent_context agent;

static inline const char *agent_path(char path[PATH_MAX], const char *folder, const char *name)
{
	(void)snprintf(path, PATH_MAX, "%s/%s", folder, name);
	return path;
}

static inline struct event *agent_new_timer(event_callback_fn callback, void *arg)
{
	return must_have(evtimer_new(agent.base, callback, arg));
}

static inline void agent_set_timer(struct event *timer, uint64_t ms)
{
	event_add(timer, &(struct timeval){.tv_sec = (time_t)(ms / 1000), .tv_usec = (suseconds_t)(ms % 1000 * 1000)});
}

#endif
