/*
 * [bridge] redis_listen: the address at which Redis clients connect that cannot use a Unix socket, and the password that they need.
 *
 * What this must not know: connections, the protocol.
 */
#ifndef RAFT_KV_BRIDGE_REDIS_LISTEN_H
#define RAFT_KV_BRIDGE_REDIS_LISTEN_H

#include "daemon/config/config.h"

#define REDIS_PASSWORD_MAX 512u

/* Opens the address, which is set. The password is "" if there is none: then only this host gets in. Returns the descriptor, or negative errno
 * with a log line. Can be called again and again: a lasting failure is one condition in the journal. */
int redis_listen_open(const struct config_listen *listen, const char *config_path,
		      char ret_password[REDIS_PASSWORD_MAX + 1]) __attribute__((warn_unused_result));

#endif
