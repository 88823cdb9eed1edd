/* What the commands ask of a unit, and do to it, outside the loop. */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_RELOAD_H
#define RAFT_KV_BRIDGE_SYNC_HOST_RELOAD_H

#include "bridge/sync/settings.h"

/* Prints why the unit cannot be used with --rolling. */
int sync_check_can_roll(const struct sync_settings *settings) __attribute__((warn_unused_result));

/* Restarts a running or failed service for `connect`, because only a new process gets the group and the variables. It then checks that
 * neither the service nor one of the units in `parts` has failed at once. If the service has, it sets *ret_marker to the debt, which the
 * caller hands over to sync. */
int sync_restart_service(const struct sync_settings *connected, const char *parts, struct fixed_string *ret_marker,
			 struct sync_problem *problem);

#endif
