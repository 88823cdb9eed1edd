/*
 * A follower can look well to itself and be useless to the cluster: it gets all entries, but a packet filter or an unknown key keeps
 * its answers from the leader. So the leader judges each follower, by its answers to appends alone.
 *
 * The follower learns the verdict without a frame of its own. Once a second a leader announces its endpoint to the members that it does
 * not hear (connections.c). One announcement is usual after a start or an election; two in a row mean that answers get lost.
 */
#include "daemon/replicator/followers.h"

#include "daemon/replicator/journal.h"

#define LOOK_US 250000u
#define SILENT_US 1000000u    /* and an election timeout: a busy follower answers within this time */
#define LASTING_US 5000000u   /* a restart or a burst of writes is over sooner */
#define ANNOUNCED_US 2000000u /* and an election timeout: the next announcement has come by then */
#define TOGETHER_US 500000u   /* announcements that are closer together have waited in a queue */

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
	bool is_new = progress->role != RAFT_MEMBER_VOTER && !is_silent; /* a new member may need long to copy the data */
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

void replica_note_unheard(struct replica *replica, uint64_t leader)
{
	struct replica_followers *followers = replica->followers;
	if (followers->unheard_us != 0 && replica->now_us < followers->unheard_us + TOGETHER_US)
		return;
	followers->unheard_before_us = followers->unheard_us;
	followers->unheard_us = replica->now_us;
	if (replica_is_unheard(replica))
		replica_log_lasting(replica, (struct replica_about){.peer = leader}, 4, "not-heard",
				    "the leader, member %llu, gets no answers from this member. Check that this host "
				    "can connect to the peer ports of the others, and that they accept its key. If it began with a large write, large packets get lost (MTU)",
				    (unsigned long long)leader);
}

bool replica_is_unheard(const struct replica *replica)
{
	const struct replica_followers *followers = replica->followers;
	uint64_t within_us = ANNOUNCED_US + replica->options.raft.election_timeout_max_us;
	return followers->unheard_before_us != 0 && followers->unheard_us < followers->unheard_before_us + within_us &&
	       replica->now_us < followers->unheard_us + within_us;
}
