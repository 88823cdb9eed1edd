/* Follows the states of systemd's units over the system bus. The watcher connects to the bus only when a unit is watched. */
#ifndef RAFT_KV_BRIDGE_AGENT_CHECKS_UNITS_H
#define RAFT_KV_BRIDGE_AGENT_CHECKS_UNITS_H

#include <event2/event.h>

/* `state` is an ActiveState such as "failed", or "not-found". It is NULL if systemd cannot be asked. The handler must end no watch. */
typedef void (*unit_handler)(void *arg, const char *state);

struct unit_watcher *unit_watcher_new(struct event_base *base);
const char *unit_watcher_problem(const struct unit_watcher *units); /* Returns why units are not followed, or NULL. */

/* The name must outlive the watch. The handler is first called from the event loop. */
struct unit_watch *unit_watch_new(struct unit_watcher *units, const char *name, unit_handler handler, void *arg);
void unit_watch_free(struct unit_watch *watch);

#endif
