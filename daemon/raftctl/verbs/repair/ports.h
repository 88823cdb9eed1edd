/*
 * Uses the members' client ports as a lock among hosts that have no cluster. A command that creates a cluster first listens at its own
 * member's port, and then tries the ports of the others. Of two such commands, at least one therefore finds the other.
 *
 * The attempts of a large fleet of bridges can fill the port's queue, and the port then looks closed. The command that ends later is still
 * refused, because its last check finds the other's running member.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_PORTS_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_PORTS_H

#include "common/transport/probe.h"

struct port_claim {
	unsigned n;
	int fds[ENDPOINT_ADDRESSES_MAX];
};

/* Listens at the endpoint until ports_release, and accepts nobody. A Unix socket is not claimed. Prints any error, and returns an exit
 * status. Call ports_release in both cases. */
int ports_claim(const char *endpoint, struct port_claim *ret) __attribute__((warn_unused_result));
void ports_release(struct port_claim *claim);

#endif
