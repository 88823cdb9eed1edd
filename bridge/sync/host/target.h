/*
 * systemd does not record why a unit is down, so sync lets a target do that. A drop-in makes the service want raft-wanted@UNIT.target,
 * which is PartOf= the service. Every start therefore activates the target, and only a stop job ends it, even if the service had failed.
 * The loop only reads the target. These functions set it up, and print their errors.
 */
#ifndef RAFT_KV_BRIDGE_SYNC_HOST_TARGET_H
#define RAFT_KV_BRIDGE_SYNC_HOST_TARGET_H

#include "bridge/sync/settings.h"

/* Attaches the target if the unit lacks it, and starts it if the unit runs. Sync also works without a target, so this fails only if
 * systemd does not reply about a connected service. */
int sync_attach_target(const struct sync_settings *settings) __attribute__((warn_unused_result));
/* Deletes the drop-in of a connection, and stops the target. If there was a drop-in, it sets *changed. */
int sync_detach_target(const char *service, bool *changed) __attribute__((warn_unused_result));

#endif
