/*
 * How far apart the members are. An election takes some round trips, and the timeouts of raft.conf must leave time for them: else the
 * first leader, for which the others wait long enough, is the last one. The leader measures the way and says in time what to set.
 *
 * What this must not know: how the way is measured.
 */
#include "daemon/replicator/distance.h"

#include "daemon/replicator/journal.h"
#include "daemon/replicator/peers.h"

#include <stdio.h>

#define LOOK_US 1000000u
#define ROUND_MS 50u	   /* suggested values are multiples of it */
#define TRIP_US_MIN 10000u /* nearer members need no shorter timeouts */

static unsigned long long suggest_ms(uint64_t trip_us, unsigned times)
{
	return (trip_us * times / 1000u / ROUND_MS + 1) * ROUND_MS;
}

void replicator_advise_timeouts(uint64_t round_trip_us, char ret_text[REPLICATOR_ADVICE_MAX])
{
	uint64_t trip_us = round_trip_us > TRIP_US_MIN ? round_trip_us : TRIP_US_MIN;
	(void)snprintf(
		ret_text, REPLICATOR_ADVICE_MAX,
		"Set heartbeat_ms = %llu, election_timeout_min_ms = %llu and election_timeout_max_ms = %llu on all "
		"members, and restart them one after another",
		suggest_ms(trip_us, 2), suggest_ms(trip_us, 10), suggest_ms(trip_us, 20));
}

uint64_t replica_farthest_us(const struct raft_status *status)
{
	uint64_t farthest_us = 0;
	for (unsigned k = 0; status->role == RAFT_LEADER && k < status->n_peers; k++)
		if (status->peers[k].trip_us > farthest_us)
			farthest_us = status->peers[k].trip_us;
	return farthest_us;
}

static void look_at(struct replica *replica, const struct raft_progress *progress)
{
	struct replica_peer *peer = replica_find_peer(replica, progress->id);
	uint64_t timeout_us = replica->options.raft.election_timeout_min_us;
	uint64_t trip_us = progress->trip_us;
	if (peer == NULL || trip_us == 0 || peer->is_far == (trip_us > timeout_us / 3 * 2))
		return;
	if (peer->is_far && trip_us > timeout_us / 2)
		return; /* about as far as before */
	peer->is_far = !peer->is_far;
	if (!peer->is_far)
		return;
	char advice[REPLICATOR_ADVICE_MAX];
	replicator_advise_timeouts(trip_us, advice);
	replica_log_about(
		replica, (struct replica_about){.peer = progress->id}, 4, "member-far",
		"member %llu answers after %llu ms: with election_timeout_min_ms = %llu no other leader may be "
		"elected when this one fails. %s",
		(unsigned long long)progress->id, (unsigned long long)(trip_us / 1000u),
		(unsigned long long)(timeout_us / 1000u), advice);
}

void replica_tend_distance(struct replica *replica)
{
	struct raft_status status;
	if (replica->now_us < replica->distance->look_us)
		return;
	replica->distance->look_us = replica->now_us + LOOK_US;
	raft_get_status(replica->core, &status);
	for (unsigned k = 0; status.role == RAFT_LEADER && k < status.n_peers; k++)
		look_at(replica, &status.peers[k]);
}
