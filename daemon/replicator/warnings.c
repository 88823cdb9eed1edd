/*
 * Warnings about followers that are silent, behind or far away, about duplicate members, and about a configuration file that differs
 * from the log. The findings go to the journal and to status.c. No decision depends on them.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/turn.h"

#include <stdio.h>
#include <string.h>
#include <syslog.h>

#define CHECK_US 250000u
#define SILENT_US 1000000u    /* with an election timeout added; even a busy follower replies sooner */
#define LASTING_US 5000000u   /* a restart or a burst of writes delays a follower for less */
#define ANNOUNCED_US 2000000u /* with an election timeout added: the longest gap between consecutive announcements */
#define TOGETHER_US 500000u   /* announcements that arrive within this time have waited in a queue, and count as one */
#define STEP_MS 50u	      /* suggested timeouts are multiples of this */
#define TRIP_US_MIN 10000u    /* suggested timeouts assume at least this round trip */
#define OVERLAP_US 5000000u   /* a shorter overlap of two connections may come from the queued frames of a closed one */
#define CLOSED_US 10000000u   /* a connection without a frame for this time is closed, or its process has stopped */
#define DUPLICATE_LOG_US 1000000u
#define DIFFERENCE_US 5000000u /* a younger configuration may be an old one that a joining member passes through */

/* Members that are too far apart for the election timeouts -------------------------------------------- */

static uint64_t suggest_ms(uint64_t trip_us, unsigned times)
{
	return (trip_us * times / 1000u / STEP_MS + 1) * STEP_MS;
}

void replicator_advise_timeouts(uint64_t round_trip_us, char ret_text[REPLICATOR_ADVICE_MAX])
{
	uint64_t trip_us = max_u64(round_trip_us, TRIP_US_MIN);
	(void)snprintf(ret_text, REPLICATOR_ADVICE_MAX,
		       "Set heartbeat_ms = %ju, election_timeout_min_ms = %ju and election_timeout_max_ms = %ju on all "
		       "members, and restart them one after another",
		       suggest_ms(trip_us, 2), suggest_ms(trip_us, 10), suggest_ms(trip_us, 20));
}

/* An election takes several round trips. If one takes most of the timeout, no new leader may ever be elected. */
static void report_distance(struct replicator *replica, const struct raft_progress *progress, struct replica_follower *follower)
{
	uint64_t timeout_us = replica->options.raft.election_timeout_min_us;
	char advice[REPLICATOR_ADVICE_MAX];

	if (progress->trip_us != 0 && progress->trip_us <= timeout_us / 2)
		follower->far_logged = false;
	if (follower->far_logged || progress->trip_us <= timeout_us / 3 * 2)
		return;
	follower->far_logged = true;
	replicator_advise_timeouts(progress->trip_us, advice);
	replica_log_about(replica, ABOUT_PEER(progress->id), LOG_WARNING, "member-far",
			  "the round-trip time to member %ju is %ju ms. With election_timeout_min_ms = %ju, an election may never succeed "
			  "if this leader fails. %s",
			  progress->id, progress->trip_us / 1000u, timeout_us / 1000u, advice);
}

/* Followers that are silent or behind. README.md has the rules ------------------------------------------ */

static bool lacks_due_entry(const struct replicator *replica, const struct raft_progress *progress, const struct replica_follower *follower)
{
	return follower->due_term == replica_term(replica) && progress->match < follower->due_index;
}

/* Replication to a follower is stalled while the leader has entries for it and its matchIndex does not advance. The duration is measured
 * up to the follower's last reply, so that a follower that is down does not count as stalled. */
static uint64_t get_stall_us(const struct replicator *replica, const struct raft_progress *progress)
{
	const struct replica_peer *peer = replica_find_peer(replica, progress->id);
	if (peer == NULL || peer->follower.stall_term != replica_term(replica) || peer->follower.stall_match != progress->match)
		return 0;
	return span_us(peer->follower.stall_us, progress->last_ack_us);
}

struct replicator_follower replica_see_follower(const struct replicator *replica, const struct raft_progress *progress, uint64_t now_us)
{
	const struct replica_peer *peer = replica_find_peer(replica, progress->id);
	struct replicator_follower seen = {.silence_us = span_us(progress->last_ack_us, now_us)};
	if (peer != NULL && lacks_due_entry(replica, progress, &peer->follower))
		seen.lag_us = span_us(peer->follower.due_us, now_us);
	if (seen.silence_us > SILENT_US + replica->options.raft.election_timeout_max_us)
		seen.state = REPLICATOR_FOLLOWER_SILENT;
	else if (progress->snapshot)
		seen.state = REPLICATOR_FOLLOWER_SNAPSHOT;
	else if (seen.lag_us > LASTING_US || get_stall_us(replica, progress) > LASTING_US)
		seen.state = REPLICATOR_FOLLOWER_BEHIND;
	else
		seen.state = REPLICATOR_FOLLOWER_CURRENT;
	return seen;
}

/* Restarts the stall timer unless the follower has unacknowledged entries and has made no progress. The lag does not cover this case,
 * because it counts only committed entries, and nothing commits if all followers are stalled. */
static void track_stall(struct replicator *replica, const struct raft_status *status, const struct raft_progress *progress,
			struct replica_follower *follower)
{
	enum replicator_follower_state state = replica_see_follower(replica, progress, replica->now_us).state;
	bool expects_entries = progress->voter && progress->match < status->last_index && state != REPLICATOR_FOLLOWER_SILENT &&
			       state != REPLICATOR_FOLLOWER_SNAPSHOT;
	if (expects_entries && follower->stall_term == replica_term(replica) && follower->stall_match == progress->match)
		return;
	follower->stall_term = replica_term(replica);
	follower->stall_match = progress->match;
	follower->stall_us = replica->now_us;
}

/* The lower threshold makes the first warning count a second follower that stalled a moment later. */
static bool is_up_to_date(const struct replicator *replica, const struct raft_progress *progress)
{
	return replica_see_follower(replica, progress, replica->now_us).state == REPLICATOR_FOLLOWER_CURRENT &&
	       get_stall_us(replica, progress) <= LASTING_US / 2;
}

/* Returns a sentence for the journal that says whether the cluster can lose another voter. */
static const char *describe_margin(const struct replicator *replica, const struct raft_status *status)
{
	unsigned current = status->self_voter;
	unsigned quorum = status->n_voters / 2 + 1;
	for (unsigned k = 0; k < status->n_peers; k++)
		current += status->peers[k].voter && is_up_to_date(replica, &status->peers[k]);
	if (current == status->n_voters)
		return "All voters are up to date";
	if (current < quorum)
		return "Writes wait until a quorum is up to date";
	return current > quorum ? "The cluster tolerates the loss of another voter" : "The loss of another voter stops the cluster";
}

static void report_follower(struct replicator *replica, const struct raft_status *status, const struct raft_progress *progress,
			    struct replica_follower *follower)
{
	const struct replica_about about = {.peer = progress->id};
	struct replicator_follower seen = replica_see_follower(replica, progress, replica->now_us);
	bool is_silent = seen.state == REPLICATOR_FOLLOWER_SILENT;
	uint64_t stall_us = get_stall_us(replica, progress);
	uint64_t missing_us = is_silent ? seen.silence_us : max_u64(seen.lag_us, stall_us);
	/* A lagging non-voter causes no warning, because a new member may need a long time to copy the cluster's data. */
	bool is_new = !progress->voter && !is_silent;
	if (missing_us > LASTING_US && !is_new && follower->warned_term != status->hard_state.term) {
		follower->warned_term = status->hard_state.term;
		replica_log_about(replica, about, LOG_WARNING, "follower-missing", "member %ju %s for %ju s. %s%s%s", progress->id,
				  is_silent		  ? "has not replied to the leader"
				  : stall_us > LASTING_US ? "replies to heartbeats, but has acknowledged no entry"
							  : "has lacked committed entries",
				  missing_us / 1000000u,
				  is_silent ? "" : replica_advice(replica, "Unless 'raftctl health' names another cause, its", "Its"),
				  is_silent ? "" : " disk may be slow or full, the link may be slow, or large packets may get lost (MTU). ",
				  describe_margin(replica, status));
	}
	if (follower->warned_term != 0 && is_up_to_date(replica, progress) && !lacks_due_entry(replica, progress, follower) &&
	    progress->match > 0 && stall_us == 0) {
		follower->warned_term = 0;
		replica_log_about(replica, about, LOG_WARNING, "follower-back", "member %ju replies and is up to date again. %s",
				  progress->id, describe_margin(replica, status));
	}
}

static void check_followers(struct replicator *replica)
{
	struct raft_status status;

	raft_get_status(replica->core, &status);
	for (const struct raft_progress *progress = status.peers; progress < status.peers + status.n_peers; progress++) {
		struct replica_peer *peer = replica_find_peer(replica, progress->id);
		if (peer != NULL)
			track_stall(replica, &status, progress, &peer->follower);
	}
	for (struct replica_peer *peer = replica->peers; peer < replica->peers + REPLICA_PEERS_MAX; peer++) {
		if (replica_find_member(replica, peer->id) != NULL)
			continue;
		if (peer->follower.warned_term != 0)
			replica_log_about(replica, ABOUT_PEER(peer->id), LOG_WARNING, "follower-back",
					  "member %ju, which was missing, was removed. %s", peer->id, describe_margin(replica, &status));
		peer->follower = (struct replica_follower){0};
	}
	for (const struct raft_progress *progress = status.peers; progress < status.peers + status.n_peers; progress++) {
		struct replica_peer *peer = replica_find_peer(replica, progress->id);
		if (peer == NULL)
			continue;
		report_follower(replica, &status, progress, &peer->follower);
		report_distance(replica, progress, &peer->follower);
		if (lacks_due_entry(replica, progress, &peer->follower))
			continue;
		peer->follower.due_term = replica_term(replica);
		peer->follower.due_index = status.commit;
		peer->follower.due_us = replica->now_us;
	}
}

/* Records that the leader has announced its endpoint, which a leader does only to members that it does not hear. One announcement is
 * normal after a start or an election. Two in a row mean that this member's replies get lost. */
void replica_note_unheard(struct replicator *replica, const struct wire_message *announcement)
{
	struct replica_warnings *warnings = &replica->warnings;
	uint64_t leader = announcement->from;

	if (replica->status.leader != leader || announcement->term != replica_term(replica))
		return;
	if (warnings->unheard_us != 0 && replica->now_us < warnings->unheard_us + TOGETHER_US)
		return;
	warnings->unheard_before_us = warnings->unheard_us;
	warnings->unheard_us = replica->now_us;
	if (replica_is_unheard(replica))
		replica_log_lasting(replica, ABOUT_PEER(leader), LOG_WARNING, "not-heard",
				    "the leader, member %ju, gets no replies from this member. Check that this host "
				    "can connect to the peer ports of the others, and that they accept its credential. If this began with "
				    "a large write, large packets may get lost (MTU)",
				    leader);
}

bool replica_is_unheard(const struct replicator *replica)
{
	const struct replica_warnings *warnings = &replica->warnings;
	uint64_t within_us = ANNOUNCED_US + replica->options.raft.election_timeout_max_us;
	return warnings->unheard_before_us != 0 && warnings->unheard_us < warnings->unheard_before_us + within_us &&
	       replica->now_us < warnings->unheard_us + within_us;
}

/* Two processes as one member ------------------------------------------------------------------------- */

/* One process closes its old connection before it opens a new one. Two processes both vote, and can elect two leaders in a term. */
static bool are_both_in_use(const struct replica_incoming *a, const struct replica_incoming *b, uint64_t now_us)
{
	uint64_t seen_us = min_u64(a->seen_us, b->seen_us);
	return a != b && seen_us >= max_u64(a->since_us, b->since_us) + OVERLAP_US && now_us < seen_us + CLOSED_US;
}

void replica_note_connection(struct replicator *replica, struct replica_peer *peer, const struct transport_event *arrived)
{
	struct replica_warnings *warnings = &replica->warnings;

	if (peer == NULL || arrived->connection == 0)
		return;
	/* Finds the slot of this connection, or else the least recently used slot. */
	struct replica_incoming *all = peer->incoming, *used = all;
	for (unsigned k = 0; k < REPLICA_INCOMING_MAX && used->number != arrived->connection; k++)
		if (all[k].number == arrived->connection || all[k].seen_us < used->seen_us)
			used = &all[k];
	/* A pause does not count as overlap. An empty member greets on its control connection, and uses it again only when it has the
	 * snapshot. */
	if (used->number != arrived->connection || replica->now_us >= used->seen_us + OVERLAP_US) {
		*used = (struct replica_incoming){.number = arrived->connection, .since_us = replica->now_us};
		(void)snprintf(used->address, sizeof used->address, "%s", arrived->address);
	}
	used->seen_us = replica->now_us;
	for (unsigned k = 0; k < REPLICA_INCOMING_MAX; k++) {
		if (!are_both_in_use(used, &all[k], replica->now_us) ||
		    !replica_is_due(replica, &warnings->duplicate_logged_us, DUPLICATE_LOG_US))
			continue;
		warnings->duplicate = peer->id;
		replica_log_lasting(replica, ABOUT_PEER(peer->id), LOG_CRIT, "duplicate-member",
				    "two processes run as member %ju, at %s and %s. Stop one of them at once, or acknowledged writes can "
				    "be lost. A copied machine needs an id of its own and an empty data directory",
				    peer->id, all[k].address, used->address);
	}
}

uint64_t replica_duplicate(const struct replicator *replica)
{
	return replica->now_us < replica->warnings.duplicate_logged_us + CLOSED_US ? replica->warnings.duplicate : 0;
}

/* A configuration file that differs from the log. The log wins, but the operator should know ----------- */

/* Warns if this member's endpoints in the configuration file differ from those in the log. The member listens at the file's endpoints,
 * because the log may name an address that the host lacks. */
static void report_own_difference(struct replicator *replica, const struct raft_config_member *member)
{
	const struct raft_config_member *listed = replica_find_listed(replica, member);
	if (listed == NULL)
		return;
	replica_log(replica, LOG_WARNING, "configuration-differs",
		    "this member listens at %s and %s, as its configuration file says, but the cluster expects it at %s "
		    "and %s. If the file is wrong, correct it and restart the member. If the file is right, and no other process runs "
		    "as member %ju, %s",
		    listed->peer_endpoint, listed->client_endpoint, member->peer_endpoint, member->client_endpoint, member->id,
		    replica_advice(replica, "see \"Change the address of a host\" in raft-kv-operations(7)",
				   "move it with replicator_change() on the leader"));
}

/* A member that is only in the file, or only in the log, is normal after a change of the membership. */
static void report_difference(struct replicator *replica, const struct raft_config *config)
{
	const struct raft_config *file = &replica->options.file_config;
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *member = &config->members[k];
		const struct raft_config_member *other = raft_config_find(file, member->id);
		if (other == NULL)
			continue;
		if (member->id == replica->options.raft.id)
			report_own_difference(replica, member);
		else if (strcmp(other->peer_endpoint, member->peer_endpoint) != 0)
			replica_log(
				replica, LOG_NOTICE, "configuration-differs",
				"the cluster has member %ju at %s, but the configuration file has it at %s. The cluster's address is used",
				member->id, member->peer_endpoint, other->peer_endpoint);
	}
}

void replica_tick_warnings(struct replicator *replica)
{
	struct replica_warnings *warnings = &replica->warnings;

	if (!replica_is_due(replica, &warnings->looked_us, CHECK_US))
		return;
	if (replica_leads(replica))
		check_followers(replica);
	if (warnings->config_index != replica->status.config_index) {
		warnings->config_index = replica->status.config_index;
		warnings->config_since_us = replica->now_us;
	}
	if (!warnings->file_compared && warnings->config_index != 0 && replica->now_us >= warnings->config_since_us + DIFFERENCE_US) {
		warnings->file_compared = true;
		report_difference(replica, replica_config(replica));
	}
}
