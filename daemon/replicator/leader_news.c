/* See leader_news.h. */
#include "daemon/replicator/leader_news.h"

#include "daemon/replicator/membership.h"

#include <string.h>

void replica_tell_leader_news(struct replica *replica)
{
	static const struct raft_config_member unnamed;
	struct replicator_member *told = &replica->leader_news->told;
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	const struct raft_config_member *leader = replica_find_member(replica, status.leader);
	if (leader == NULL)
		leader = &unnamed;
	if (told->id == status.leader && strcmp(told->peer, leader->peer_endpoint) == 0 &&
	    strcmp(told->client, leader->client_endpoint) == 0)
		return;
	*told = (struct replicator_member){
		.id = status.leader, .role = REPLICATOR_VOTER, .incarnation = leader->incarnation};
	memcpy(told->peer, leader->peer_endpoint, sizeof leader->peer_endpoint);
	memcpy(told->client, leader->client_endpoint, sizeof leader->client_endpoint);
	replica->machine->leader_changed(replica->machine_arg, status.leader != RAFT_NO_MEMBER ? told : NULL);
}
