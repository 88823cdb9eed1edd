/*
 * A leader that clients cannot reach although the other members can: a packet filter on its host lets the members' port in and not the
 * clients' one. The owner counts the clients that ask this member who leads, again and again, although it told them. Followers report that
 * number with their acknowledgements. A leader that more clients miss than reach hands leadership over to the follower that they ask.
 *
 * Each hand-over raises the number of clients that reach the leader, so it ends. Where no member is better than this one it stays, and the
 * clients' own messages name the endpoint that they cannot reach.
 */
#include "daemon/replicator/reach.h"

#include "daemon/replicator/journal.h"
#include "daemon/replicator/peers.h"
#include "daemon/replicator/update.h"

#define COUNT_KEPT_US 3000000u	 /* a number that is not repeated is forgotten */
#define SERVED_KEPT_US 12000000u /* clients that reach the leader ask it for something every few seconds */
#define LOOK_US 500000u
#define AGAIN_US 30000000u /* between two hand-overs */

void replica_set_clients(struct replica *replica, unsigned n_served, unsigned n_lost, uint64_t now_us)
{
	replica->reach->n_served = n_served;
	replica->reach->n_lost = n_lost;
	replica->reach->counted_us = now_us;
}

uint64_t replica_lost_clients(const struct replica *replica)
{
	return replica->now_us < replica->reach->counted_us + COUNT_KEPT_US ? replica->reach->n_lost : 0;
}

/* The voter that most clients ask, if it was heard a moment ago. */
static const struct replica_peer *most_asked(struct replica *replica, const struct raft_status *status)
{
	const struct replica_peer *best = NULL;
	for (unsigned k = 0; k < status->n_peers; k++) {
		const struct replica_peer *peer = replica_find_peer(replica, status->peers[k].id);
		if (!status->peers[k].voter || peer == NULL || peer->lost_clients == 0 ||
		    replica->now_us >= peer->named_us + replica->options.raft.election_timeout_max_us)
			continue;
		if (best == NULL || peer->lost_clients > best->lost_clients)
			best = peer;
	}
	return best;
}

int replica_tend_reach(struct replica *replica)
{
	struct replica_reach *reach = replica->reach;
	struct raft_status status;
	if (replica->now_us < reach->look_us)
		return 0;
	reach->look_us = replica->now_us + LOOK_US;
	raft_get_status(replica->core, &status);
	if (status.role != RAFT_LEADER || status.transferring)
		return 0;
	const struct replica_peer *target = most_asked(replica, &status);
	uint64_t served = replica->now_us < reach->counted_us + SERVED_KEPT_US ? reach->n_served : 0;
	if (target == NULL || target->lost_clients <= served)
		return 0;
	struct raft_event event = {
		.type = RAFT_EVENT_TRANSFER, .now_us = replica->now_us, .transfer_target = target->id};
	replica_log_about(
		replica, (struct replica_about){.peer = target->id}, 4, "leader-unreachable",
		"clients cannot connect to the client endpoint of this leader (%llu ask member %llu instead, %llu are "
		"connected here): handing leadership over. Open its port to the other hosts",
		(unsigned long long)target->lost_clients, (unsigned long long)target->id, (unsigned long long)served);
	reach->look_us = replica->now_us + AGAIN_US;
	return replica_tell_core(replica, &event);
}
