/* Follows the states of systemd's units over the system bus, to which it connects only when a unit is watched. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_UNITS_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_UNITS_H

#include <stdbool.h>

/* `state` is an ActiveState such as "failed", or "not-found". It is NULL if systemd cannot be asked. The handler must end no watch. */
typedef void (*unit_handler)(void *arg, const char *state);

/* The name must outlive the watch. The handler is first called from the event loop. */
struct unit_watch *unit_watch_new(const char *name, unit_handler handler, void *arg);
void unit_watch_free(struct unit_watch *watch);
const char *units_problem(void);   /* Returns why units are not followed, or NULL. */
bool units_host_is_stopping(void); /* It waits for systemd's reply. */

#endif
