/* Keeps the drains in the state folder. A thread writes the file, so a slow disk delays no answer. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_MAINTENANCE_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_SAVED_MAINTENANCE_H

#include "kv/catalog/definition.h"

json_t *saved_maintenance_read(void);		     /* Returns a new object that maps IDs to reasons. */
void saved_maintenance_write(const json_t *reasons); /* Starts to save a new version. */
uint64_t saved_maintenance_version(void);
/* Returns 0 if this version or a later one is on the disk, -EINPROGRESS, or -EIO with a problem. */
int saved_maintenance_result(uint64_t version, struct error_message *problem);
void saved_maintenance_tick(void);
void saved_maintenance_flush(void); /* Waits for the last version. */

#endif
