/* Which members the transport is connected to, and at which endpoint. */
#ifndef RAFT_KV_REPLICA_CONNECTIONS_H
#define RAFT_KV_REPLICA_CONNECTIONS_H

#include "daemon/replicator/replica_internal.h"

struct replica_connections {
	bool unconnected;	 /* not all members could be connected to */
	uint64_t disconnect_us;	 /* members that left are disconnected then, and the others tried again */
	bool any_uses_announced; /* a peer has uses_announced_endpoint */
	uint64_t endpoint_told_us;

	/* The one member that no configuration here names, connected to at the endpoint that it announced. 0: none */
	uint64_t unlisted_peer_id;
	uint64_t unlisted_until_us; /* disconnected then; UINT64_MAX: when another one takes its place */
	uint64_t told_id, told_us;  /* the last removed member that got this connection, and when */
};

/* The transport stays connected to other members until others_until_us; UINT64_MAX: there are none. */
void replica_connect_members(struct replica *replica, const struct raft_config *config, uint64_t others_until_us);
/* The same without a change of the members. */
void replica_reconnect_members(struct replica *replica, const struct raft_config *config);
bool replica_is_connected(const struct replica *replica, uint64_t id);
void replica_on_endpoint(struct replica *replica, const struct wire_message *wire);
void replica_tend_connections(struct replica *replica);
/* The name in the endpoint of that member has had no address for some seconds. */
void replica_note_unknown_host(const struct replica *replica, uint64_t id);

#endif
