/* What a member in a real process is made from. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_SETUP_H
#define RAFT_KV_DAEMON_REPLICATOR_SETUP_H

#include "daemon/replicator/member_keys.h"
#include "daemon/replicator/replica.h"

/* The members of the file, as a configuration. */
void setup_founders(const struct config *config, struct raft_config *ret);
void setup_options(const struct config *config, uint64_t id, struct replica_options *ret);
/* 0 or a negative errno; message (REPLICATOR_MESSAGE_MAX bytes) then says why. */
int setup_disk(const struct config_member *member, struct disk **ret_disk, char *message)
	__attribute__((warn_unused_result));

/* As config_read: 0, or not 0 after each mistake was handed to `report`. */
int code_config_read(const struct replicator_config *given, struct config *ret_config,
		     void (*report)(void *arg, const char *line), void *arg) __attribute__((warn_unused_result));
/* The directory, or a file in it, belongs to another user than this process runs as. True: *ret_text names path, owner and the command
 * that hands all of it over. */
bool owner_explain(const char *directory, char *ret_text, size_t size);

#endif
