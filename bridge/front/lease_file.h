/*
 * Remembers the lease that the keys of this host's clients hang on, from one start of the bridge to the next, in $STATE_DIRECTORY: a client
 * that comes back gets the key that it had (holds.h). Without such a directory nothing is remembered, and it waits for the end of the lease.
 */
#ifndef RAFT_KV_BRIDGE_LEASE_FILE_H
#define RAFT_KV_BRIDGE_LEASE_FILE_H

#include <stdint.h>

uint64_t lease_file_read(const char *cluster_name); /* 0: none */
void lease_file_write(const char *cluster_name, uint64_t lease);

#endif
