/* The table of the other members. */
#include "daemon/replicator/peers.h"

#include "daemon/replicator/membership.h"

#include "daemon/base/assert.h"

/* A slot may be taken from a peer that is no longer known. That peer is disconnected now, because nothing remembers it afterwards. */
struct replica_peer *replica_find_peer(struct replica *replica, uint64_t id)
{
	struct replica_peer *unused = NULL, *left = NULL;
	if (id == replica->options.raft.id)
		return NULL;
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++) {
		struct replica_peer *peer = &replica->peers[k];
		if (peer->id == id)
			return peer;
		if (peer->id == 0 && unused == NULL)
			unused = peer;
		else if (peer->id != 0 && left == NULL && !replica_is_known(replica, peer->id))
			left = peer;
	}
	if (!replica_is_known(replica, id))
		return NULL;
	struct replica_peer *slot = unused != NULL ? unused : left;
	raft_assert(slot != NULL); /* configuration and file together have no more members than there are slots */
	if (slot->id != 0)
		replica->transport->ops->remove_peer(replica->transport, slot->id);
	*slot = (struct replica_peer){.id = id};
	return slot;
}

struct replica_peer *replica_look_up_peer(const struct replica *replica, uint64_t id)
{
	for (unsigned k = 0; k < REPLICA_PEERS_MAX; k++)
		if (replica->peers[k].id == id)
			return &replica->peers[k];
	return NULL;
}
