/*
 * A follower can look well to itself and be useless to the cluster: it gets all entries, but a packet filter or an unknown key keeps
 * its answers from the leader. So the leader judges each follower, by its answers to appends alone.
 *
 * The follower learns the verdict without a frame of its own. Once a second a leader announces its endpoint to the members that it does
 * not hear (connections.c). One announcement is usual after a start or an election; two in a row mean that answers get lost.
 */
#include "daemon/replicator/turn.h"

#include <stdio.h>

#define LOOK_US 250000u
#define SILENT_US 1000000u    /* and an election timeout: a busy follower answers within this time */
#define LASTING_US 5000000u   /* a restart or a burst of writes is over sooner */
#define ANNOUNCED_US 2000000u /* and an election timeout: the next announcement has come by then */
#define TOGETHER_US 500000u   /* announcements that are closer together have waited in a queue */

#define DISTANCE_LOOK_US 1000000u
#define ROUND_MS 50u	   /* suggested values are multiples of it */
#define TRIP_US_MIN 10000u /* nearer members need no shorter timeouts */

#define OVERLAP_US 5000000u /* frames of a closed connection may wait here, but not this long */
#define CLOSED_US 10000000u /* then it is closed, or its process has stopped */
#define TELL_US 1000000u

static uint64_t age_us(uint64_t then_us, uint64_t now_us)
{
	return now_us > then_us ? now_us - then_us : 0;
}

/* The leader ------------------------------------------------------------------------------------------- */

static struct replica_follower *find_follower(const struct replica *replica, uint64_t id)
{
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++)
		if (replica->followers->all[k].id == id)
			return &replica->followers->all[k];
	return NULL;
}

struct replicator_follower replica_see_follower(const struct replica *replica, const struct raft_progress *progress,
						uint64_t now_us)
{
	const struct replica_follower *follower = find_follower(replica, progress->id);
	struct replicator_follower seen = {.silence_us = age_us(progress->last_ack_us, now_us)};
	if (follower != NULL && progress->match < follower->due_index)
		seen.lag_us = age_us(follower->due_us, now_us);
	if (seen.silence_us > SILENT_US + replica->options.raft.election_timeout_max_us)
		seen.state = REPLICATOR_FOLLOWER_SILENT;
	else if (progress->snapshot)
		seen.state = REPLICATOR_FOLLOWER_SNAPSHOT;
	else if (seen.lag_us > LASTING_US)
		seen.state = REPLICATOR_FOLLOWER_BEHIND;
	else
		seen.state = REPLICATOR_FOLLOWER_CURRENT;
	return seen;
}

/* What the cluster can still bear, for the end of a line. */
static const char *describe_margin(const struct replica *replica, const struct raft_status *status)
{
	unsigned current = status->self_voter;
	for (unsigned k = 0; k < status->n_peers; k++)
		current += status->peers[k].voter &&
			   replica_see_follower(replica, &status->peers[k], replica->now_us).state ==
				   REPLICATOR_FOLLOWER_CURRENT;
	if (current == status->n_voters)
		return "All voters are up to date";
	return current > status->n_voters / 2 + 1 ? "The cluster can bear the loss of another voter"
						  : "The loss of another voter stops the cluster";
}

static void report_follower(const struct replica *replica, const struct raft_status *status,
			    const struct raft_progress *progress, struct replica_follower *follower)
{
	const struct replica_about about = {.peer = progress->id};
	struct replicator_follower seen = replica_see_follower(replica, progress, replica->now_us);
	bool is_silent = seen.state == REPLICATOR_FOLLOWER_SILENT;
	uint64_t missing_us = is_silent ? seen.silence_us : seen.lag_us;
	bool is_new =
		progress->role != RAFT_MEMBER_VOTER && !is_silent; /* a new member may need long to copy the data */
	if (missing_us > LASTING_US && !is_new && follower->warned_term != status->hard_state.term) {
		follower->warned_term = status->hard_state.term;
		replica_log_about(replica, about, 4, "follower-missing", "member %llu has %s for %llu s%s. %s",
				  (unsigned long long)progress->id,
				  is_silent ? "not answered the leader" : "lacked committed entries",
				  (unsigned long long)(missing_us / 1000000u),
				  is_silent ? "" : ": its disk is slow or full, or large packets get lost (MTU)",
				  describe_margin(replica, status));
	}
	if (follower->warned_term != 0 && seen.state == REPLICATOR_FOLLOWER_CURRENT &&
	    progress->match >= follower->due_index && progress->match > 0) {
		follower->warned_term = 0;
		replica_log_about(replica, about, 4, "follower-back", "member %llu answers and is up to date again. %s",
				  (unsigned long long)progress->id, describe_margin(replica, status));
	}
}

static void forget_removed(struct replica *replica, const struct raft_status *status)
{
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX; k++) {
		struct replica_follower *follower = &replica->followers->all[k];
		bool is_member = false;
		for (unsigned j = 0; j < status->n_peers; j++)
			is_member |= status->peers[j].id == follower->id;
		if (is_member)
			continue;
		if (follower->warned_term != 0)
			replica_log_about(replica, (struct replica_about){.peer = follower->id}, 4, "follower-back",
					  "member %llu, which was missing, was removed. %s",
					  (unsigned long long)follower->id, describe_margin(replica, status));
		*follower = (struct replica_follower){0};
	}
}

void replica_tend_followers(struct replica *replica)
{
	struct replica_followers *followers = replica->followers;
	struct raft_status status;
	if (replica->now_us < followers->look_us)
		return;
	followers->look_us = replica->now_us + LOOK_US;
	raft_get_status(replica->core, &status);
	bool is_new_term = followers->term != status.hard_state.term;
	for (unsigned k = 0; k < RAFT_MEMBERS_MAX && (is_new_term || status.role != RAFT_LEADER); k++)
		followers->all[k].due_index = 0;
	followers->term = status.hard_state.term;
	if (status.role != RAFT_LEADER)
		return;
	forget_removed(replica, &status);
	for (unsigned k = 0; k < status.n_peers; k++) {
		const struct raft_progress *progress = &status.peers[k];
		struct replica_follower *follower = find_follower(replica, progress->id);
		if (follower == NULL)
			follower = find_follower(replica, 0); /* there are as many slots as a status has peers */
		follower->id = progress->id;
		report_follower(replica, &status, progress, follower);
		if (progress->match < follower->due_index)
			continue;
		follower->due_index = status.commit;
		follower->due_us = replica->now_us;
	}
}

/* The follower ----------------------------------------------------------------------------------------- */

void replica_note_unheard(struct replica *replica, const struct wire_message *announcement)
{
	struct replica_followers *followers = replica->followers;
	uint64_t leader = announcement->from;

	if (replica->status.leader != leader || announcement->term != replica->status.hard_state.term)
		return;
	if (followers->unheard_us != 0 && replica->now_us < followers->unheard_us + TOGETHER_US)
		return;
	followers->unheard_before_us = followers->unheard_us;
	followers->unheard_us = replica->now_us;
	if (replica_is_unheard(replica))
		replica_log_lasting(replica, (struct replica_about){.peer = leader}, 4, "not-heard",
				    "the leader, member %llu, gets no answers from this member. Check that this host "
				    "can connect to the peer ports of the others, and that they accept its key. If it "
				    "began with a large write, large packets get lost (MTU)",
				    (unsigned long long)leader);
}

bool replica_is_unheard(const struct replica *replica)
{
	const struct replica_followers *followers = replica->followers;
	uint64_t within_us = ANNOUNCED_US + replica->options.raft.election_timeout_max_us;
	return followers->unheard_before_us != 0 && followers->unheard_us < followers->unheard_before_us + within_us &&
	       replica->now_us < followers->unheard_us + within_us;
}

/* Distance -------------------------------------------------------------------------------------------- */

/*
 * How far apart the members are. An election takes some round trips, and the timeouts of raft.conf must leave time for them: else the
 * first leader, for which the others wait long enough, is the last one. The leader measures the way and says in time what to set.
 *
 * What this must not know: how the way is measured.
 */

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
	replica->distance->look_us = replica->now_us + DISTANCE_LOOK_US;
	raft_get_status(replica->core, &status);
	for (unsigned k = 0; status.role == RAFT_LEADER && k < status.n_peers; k++)
		look_at(replica, &status.peers[k]);
}

/* Two processes as one member ------------------------------------------------------------------------- */

/*
 * Two processes that run as the same member: a machine was copied with its data directory, or an id was given twice. Both vote, so two
 * leaders of one term and lost writes are possible. The core cannot tell them apart; their connections can.
 *
 * A member has one connection to this one, and opens another only after that is closed. So two processes are running when two
 * connections both bring frames some seconds after the newer one began.
 */

/* The place of this connection, or of the one that was silent for the longest time. */
static struct replica_sender *note_connection(struct replica_peer *peer, const struct transport_event *arrived,
					      uint64_t now_us)
{
	struct replica_sender *sender = &peer->senders[0];
	for (unsigned k = 0; k < REPLICA_SENDERS_MAX && sender->connection != arrived->connection; k++)
		if (peer->senders[k].connection == arrived->connection || peer->senders[k].seen_us < sender->seen_us)
			sender = &peer->senders[k];
	if (sender->connection != arrived->connection) {
		*sender = (struct replica_sender){.connection = arrived->connection, .since_us = now_us};
		(void)snprintf(sender->address, sizeof sender->address, "%s", arrived->address);
	}
	sender->seen_us = now_us;
	return sender;
}

static bool are_both_in_use(const struct replica_sender *a, const struct replica_sender *b, uint64_t now_us)
{
	uint64_t overlap_us = (a->since_us > b->since_us ? a->since_us : b->since_us) + OVERLAP_US;
	return a->connection != 0 && b->connection != 0 && a->seen_us >= overlap_us && b->seen_us >= overlap_us &&
	       now_us < a->seen_us + CLOSED_US && now_us < b->seen_us + CLOSED_US;
}

void replica_note_sender(struct replica *replica, uint64_t from, const struct transport_event *arrived)
{
	struct replica_peer *peer = arrived->connection != 0 ? replica_look_up_peer(replica, from) : NULL;
	if (peer == NULL)
		return;
	const struct replica_sender *sender = note_connection(peer, arrived, replica->now_us);
	for (unsigned k = 0; k < REPLICA_SENDERS_MAX; k++) {
		const struct replica_sender *other = &peer->senders[k];
		if (other == sender || replica->now_us < peer->duplicate_told_us + TELL_US ||
		    !are_both_in_use(sender, other, replica->now_us))
			continue;
		peer->duplicate_told_us = replica->duplicates->noticed_us = replica->now_us;
		replica->duplicates->id = from;
		replica_log_lasting(replica, (struct replica_about){.peer = from}, 2, "duplicate-member",
				    "two processes run as member %llu, at %s and %s. Stop one of them at once: writes "
				    "can be lost. A copied machine needs an id of its own and an empty data directory",
				    (unsigned long long)from, other->address, sender->address);
	}
}

uint64_t replica_duplicate(const struct replica *replica)
{
	return replica->duplicates->id != 0 && replica->now_us < replica->duplicates->noticed_us + CLOSED_US
		       ? replica->duplicates->id
		       : 0;
}
