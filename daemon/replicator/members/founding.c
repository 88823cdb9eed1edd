/*
 * Founds a cluster, and detects other clusters with the same name. ../README.md, "Founding" and "Several clusters with one name", has the
 * rules. At most one of those clusters serves requests, so that no acknowledged write is lost when the operator chooses among them.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

#define MISSING_US 5000000u /* a member that has no cluster yet logs a warning about each other member that is silent for this long */
/* a member concludes that another cluster exists once two frames from that cluster have arrived at least this far apart */
#define CERTAIN_US 1000000u
#define OTHER_FOUNDING_KEPT_US 15000000u
/* Reminders of a successor are rare, because it has only one guest slot for answering all former members. */
#define SUCCESSOR_KEPT_US 60000000u
#define LOOK_US 5000000u
#define LOG_US 1000000u

/* Founding -------------------------------------------------------------------------------------------- */

/* The founder is the only voter. The others are joining, with the incarnation of their hello, or 0. */
static void founding_config(const struct replicator *replica, struct raft_config *ret)
{
	*ret = replica->options.founders;
	for (unsigned k = 0; k < ret->n_members; k++) {
		struct raft_config_member *member = &ret->members[k];
		const struct replica_peer *peer = replica_find_peer(replica, member->id);
		member->role = peer == NULL ? RAFT_MEMBER_VOTER : RAFT_MEMBER_JOINING;
		member->incarnation = peer == NULL ? replica->incarnation : peer->hello.incarnation;
	}
	ret->level = replica_level_of_all(replica, ret);
	raft_config_identify(ret, replica->incarnation, 1);
}

static int found(struct replicator *replica, const struct raft_config *config)
{
	struct raft_event event = {.type = RAFT_EVENT_BOOTSTRAP, .bootstrap = config};
	int r = replica_request(replica, &event, NULL);

	if (r == 0)
		replica_log(replica, 5, "founded", "founds the cluster with %u members", config->n_members);
	return r;
}

/* Only the lowest id founds, and only when all others are blank. So a founder that loses its disk founds no second cluster. */
static bool may_found(const struct replicator *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	if (!replica_is_first_founder(replica))
		return false;
	for (unsigned k = 1; k < founders->n_members; k++) {
		const struct replica_peer *peer = replica_find_peer(replica, founders->members[k].id);
		if (peer == NULL || peer->hello.incarnation == 0 || !peer->hello.blank || peer->hello.number != replica->founding_number)
			return false;
	}
	return true;
}

int replicator_bootstrap(struct replicator *replica)
{
	struct raft_config config;

	int r = replica_enter(replica, true);
	if (r != 0)
		return r;
	if (!replica_is_blank(replica) || raft_config_find(&replica->options.founders, replica->options.raft.id) == NULL)
		return REPLICATOR_E_MEMBERSHIP;
	founding_config(replica, &config);
	return found(replica, &config);
}

static bool is_missing(const struct replicator *replica, uint64_t id)
{
	const struct replica_peer *peer = replica_find_peer(replica, id);
	return peer != NULL && (peer->hello.heard_us == 0 || replica->now_us >= peer->hello.heard_us + MISSING_US);
}

uint64_t replica_missing_founder(const struct replicator *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	if (!replica_is_blank(replica))
		return 0;
	for (unsigned k = 0; k < founders->n_members; k++)
		if (is_missing(replica, founders->members[k].id))
			return founders->members[k].id;
	return 0;
}

static void name_missing(struct replicator *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	bool begins_to_wait = replica->membership.missing_logged_us == 0;

	if (!replica_is_due(replica, &replica->membership.missing_logged_us, MISSING_US) || begins_to_wait)
		return;
	for (const struct raft_config_member *member = founders->members; member < founders->members + founders->n_members; member++)
		if (is_missing(replica, member->id))
			replica_log_lasting(replica, ABOUT_PEER(member->id), 4, "member-missing",
					    "waits for a cluster to be founded, or to be added to one: member %ju at "
					    "%s was not heard",
					    member->id, member->peer_endpoint);
}

void replica_tend_founding(struct replicator *replica)
{
	struct raft_config config;

	if (!replica_is_blank(replica))
		return;
	name_missing(replica);
	if (replica->has_set_aside || !may_found(replica))
		return;
	founding_config(replica, &config);
	if (replica_poll_allows_level(replica, config.level))
		replica_stop_on_error(replica, found(replica, &config));
}

/* Other clusters with this name ----------------------------------------------------------------------- */

/* Above 0 for a cluster that was recovered or restored. */
static uint64_t own_generation(const struct replicator *replica)
{
	return replica->identity != 0 ? raft_identity_generation(replica->identity) : replica_infer_generation(replica);
}

/* After `raftctl restore` the configuration names members before they are heard. Such a member may still run with its old data, and may
 * not know the restored leader's endpoint. It is sent "not a member", or the old cluster would go on serving. The index in that frame is
 * rounded down to a multiple of the gap, so that a member of this cluster that is being added again does not take it for its removal. */
static void tell_unheard(struct replicator *replica, const struct raft_config_member *member)
{
	const struct replica_frame unasked = {.wire.from = member->id, .peer = replica_find_peer(replica, member->id)};
	uint64_t index = own_generation(replica) * RAFT_RECOVERY_GAP;

	if (index != 0 && replica_leads(replica) && member->incarnation == 0 && unasked.peer != NULL && unasked.peer->hello.heard_us == 0)
		replica_tell_outsider(replica, &unasked, index);
}

/* Greets members that are only in the file. Two clusters without a common member would otherwise never exchange a frame. */
void replica_look_for_other_clusters(struct replicator *replica)
{
	const struct raft_config *founders = &replica->options.founders;

	if (replica->status.config_index == 0 || !replica_is_due(replica, &replica->membership.unlisted_greeted_us, LOOK_US))
		return;
	for (unsigned k = 0; k < founders->n_members; k++) {
		const struct raft_config_member *member = replica_find_member(replica, founders->members[k].id);
		if (member != NULL) {
			tell_unheard(replica, member);
			continue;
		}
		replica_send_hello(replica, founders->members[k].id);
		/* A cluster made by `raftctl recover` sends "not a member" to its former members unasked. They may be unable to reply to
		 * a hello, because they lack this member's new endpoint or an accepted access key. */
		if (own_generation(replica) > 0)
			replica_tell_unasked(replica, founders->members[k].id);
	}
}

void replica_meet_other_cluster(struct replicator *replica, const struct replica_frame *frame)
{
	const struct replica_about about = {.peer = frame->wire.from};
	/* Wait out an election before believing in another cluster, because members of one cluster can briefly follow different leaders. */
	uint64_t election_us = max_u64(CERTAIN_US, 4 * replica->options.raft.election_timeout_max_us);

	if (frame->sender == SENDER_SUCCESSOR) {
		if (replica_note_claim(replica, &replica->successor, about.peer, CERTAIN_US, SUCCESSOR_KEPT_US))
			replica_log_about(replica, about, 2, "former-data",
					  "the cluster was recovered without this member, which has the data from "
					  "before. This member refuses writes and reads. Stop it, put its data "
					  "directory away, start it again, and add it with 'raftctl member add'");
		return;
	}
	bool is_former = frame->sender == SENDER_FORMER;
	if (is_former && replica_is_due(replica, &replica->membership.former_logged_us, LOG_US))
		replica_log_lasting(replica, about, 4, "former-data",
				    "ignored member %ju: it has the data from before this cluster was recovered. Stop "
				    "it, put its data directory away and start it again",
				    about.peer);
	if (!is_former && replica_note_claim(replica, &replica->other_founding, about.peer, election_us, OTHER_FOUNDING_KEPT_US))
		replica_log_about(replica, about, 2, "other-founding",
				  "member %ju belongs to another cluster with the same name and different data. %sSee "
				  "\"Repair a cluster that was begun twice\" in raft-kv(7)",
				  about.peer, replica_yields(replica) ? "This member refuses writes and reads. " : "");
	if (frame->wire.type == WIRE_ENDPOINT)
		replica_on_endpoint(replica, frame); /* the reply needs a connection */
	/* Without identities, a former member recognises its successor by the index in the reply. */
	bool needs_index = is_former && frame->is_inferred;
	if (frame->wire.type != WIRE_NOT_A_MEMBER)
		replica_tell_outsider(replica, frame, needs_index ? replica_index_for_former(replica, frame) : 0);
}

bool replica_lets_others_ask(const struct replicator *replica)
{
	return replica_is_former(replica) && replica->now_us + SUCCESSOR_KEPT_US / 2 < replica->successor.until_us;
}
