/*
 * Tells the public address of a host behind NAT from a mistyped one. The host has neither address, but only a connection to the public one
 * comes back to it. A member's host needs that path anyway, because its bridge and raftctl connect to the public address.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_NAT_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_NAT_H

#include "common/base/fixed_string.h"

/* Returns true if the endpoint's host resolves, but not to an address of this host. */
bool nat_is_needed(const char *endpoint);

/* Tests that connections to both endpoints arrive at the same ports of this host, and returns the member's setting `listen` in *ret.
 * Prints its errors, and returns an exit status. */
int nat_find_listen(const char *peer, const char *client, struct fixed_string *ret) __attribute__((warn_unused_result));

#endif
