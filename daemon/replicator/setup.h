/* Prepares the options and the disk of a member in a real process. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SETUP_H
#define RAFT_KV_DAEMON_REPLICATOR_SETUP_H

#include "daemon/replicator/member_keys.h"
#include "daemon/replicator/replica.h"

/* Converts the members of the configuration file to a Raft configuration. */
void setup_founders(const struct config *config, struct raft_config *ret);
void setup_options(const struct config *config, uint64_t id, struct replica_options *ret);
/* Opens the data directory. Returns 0, or a negative errno and the reason in `message` (REPLICATOR_MESSAGE_MAX bytes). */
int setup_disk(const struct config_member *member, struct disk **ret_disk, char *message)
	__attribute__((warn_unused_result));

/* Builds a configuration from the struct `given`, as config_read does from a file. Returns 0, or passes each error to `report` and
 * returns nonzero. */
int code_config_read(const struct replicator_config *given, struct config *ret_config,
		     void (*report)(void *arg, const char *line), void *arg) __attribute__((warn_unused_result));
/* Returns true if the directory or a file in it belongs to another user. ret_text then names the path, its owner, and the chown command
 * that repairs it. */
bool owner_explain(const char *directory, char *ret_text, size_t size);

#endif
