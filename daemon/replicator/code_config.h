/* A configuration that a program gives as a struct, in place of raft.conf. */
#ifndef RAFT_KV_REPLICATOR_CODE_CONFIG_H
#define RAFT_KV_REPLICATOR_CODE_CONFIG_H

#include "daemon/config/config.h"
#include "daemon/replicator/replicator.h"

/* As config_read: 0, or not 0 after each mistake was handed to `report`. */
int code_config_read(const struct replicator_config *given, struct config *ret_config,
		     void (*report)(void *arg, const char *line), void *arg) __attribute__((warn_unused_result));

#endif
