/*
 * The drained instances of this host, which Consul's API calls "in maintenance". They are saved in the state folder, so a drain outlasts a
 * reboot. A change applies at once and is saved in the background, so that a slow disk delays no DNS answer.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_DRAINS_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_DRAINS_H

#include "common/base/error_message.h"

#include <stdint.h>

struct drains *drains_load(const char *state_folder);
void drains_free(struct drains *drains); /* Waits until the last change is saved. */
void drains_tick(struct drains *drains); /* Collects the result of a write, and starts the next one if necessary. */

const char *drains_reason(const struct drains *drains, const char *id);	    /* Returns NULL if the ID is not drained. */
void drains_set(struct drains *drains, const char *id, const char *reason); /* A reason of NULL ends the drain. */

/* Each call of drains_set creates a new version. A caller that must know whether its change is durable polls for the result. */
uint64_t drains_version(const struct drains *drains);
/* Returns 0 if this version or a later one is on the disk, -EINPROGRESS, or -EIO with a problem. */
int drains_save_result(struct drains *drains, uint64_t version, struct error_message *problem);

#endif
