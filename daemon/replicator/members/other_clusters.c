/*
 * Detects split brain: other clusters with this name that were restored, recovered or bootstrapped beside this one. ../README.md, "Several
 * clusters with one name", has the rules. Their frames raise an alarm, and suspend this cluster only if it is incomplete, or if they claim
 * an embedded member.
 */
#include "common/base/minmax.h"
#include "daemon/replicator/members/members.h"

#include <string.h>
#include <syslog.h>

#define CERTAIN_US 1000000U /* Without identities, signs of another cluster must keep arriving for at least this long. */
#define KEPT_US 15000000U   /* The alarm ends after this time without a sign. */
#define PROBE_US 5000000U

static bool was_recovered(const struct replicator *replica)
{
	const struct raft_config *config = replica_config(replica);
	return config != NULL && config->origin.recovered_incarnation != 0;
}

/* Returns true if the cluster has given the address of a member that is only in the file to another member, as a replacement does. Without
 * a leader the log may be the outdated one of the two. */
static bool is_replaced(const struct replicator *replica, const struct raft_config_member *listed)
{
	const struct raft_config *config = replica_config(replica);

	if (config == NULL || replica_find_member(replica, replica->status.leader) == NULL)
		return false;
	for (unsigned k = 0; k < config->n_members; k++)
		if (strcmp(config->members[k].peer_endpoint, listed->peer_endpoint) == 0)
			return true;
	return false;
}

/* Sends hellos to members that are only in the file. Two clusters without a common member would otherwise never exchange a frame. */
void replica_probe_other_clusters(struct replicator *replica)
{
	const struct raft_config *file_config = &replica->options.file_config;

	if (replica->status.config_index == 0 || !replica_is_due(replica, &replica->membership.unlisted_greeted_us, PROBE_US))
		return;
	for (unsigned k = 0; k < file_config->n_members; k++) {
		if (replica_find_member(replica, file_config->members[k].id) != NULL)
			continue;
		if (is_replaced(replica, &file_config->members[k])) {
			replica->transport->ops->remove_peer(replica->transport, file_config->members[k].id);
			continue;
		}
		replica_send_hello(replica, file_config->members[k].id);
		/*
		 * Members from before a recovery may be unable to reply to a hello, because they lack this member's new endpoint or an
		 * accepted credential. A "not a member" frame raises their alarm anyway.
		 */
		if (was_recovered(replica))
			replica_notify_if_non_member(replica, file_config->members[k].id);
	}
}

static bool is_from_leader(const struct wire_message *wire)
{
	switch (wire->type) {
	case WIRE_APPEND:
	case WIRE_SNAPSHOT_OFFER:
		return true;
	case WIRE_ENDPOINT:
		return wire->term != 0;
	case WIRE_NOT_A_MEMBER:
		/*
		 * Without identities, the other cluster's leader may have mistaken this cluster's heartbeats for its own and stepped down.
		 */
		return wire->term == wire->from_incarnation || wire->identity == 0;
	default:
		return false;
	}
}

static bool is_from_origin(const struct replicator *replica, const struct wire_message *wire)
{
	return was_recovered(replica) && wire->identity == replica_config(replica)->origin.recovered_identity;
}

/* A cluster sends these frames only to its own members, and never in reply. So a cluster does not yield to the founder that it contacts. */
static bool treats_as_member(const struct wire_message *wire)
{
	return wire->type == WIRE_APPEND || wire->type == WIRE_SNAPSHOT_OFFER || wire->type == WIRE_VOTE_REQUEST ||
	       wire->type == WIRE_ENDPOINT;
}

/* Several voters yield only to a leader, and only while they hear it, so that one outdated member cannot stop them. */
static void yield_to_claim(struct replicator *replica, const struct wire_message *wire)
{
	replica_fence_founder(replica, wire->from);
	if (is_from_leader(wire))
		(void)replica_record_claim(replica, &replica->claiming_leader, wire->from, 0, KEPT_US);
}

static const char *describe_reaction(const struct replicator *replica)
{
	if (replica_believes(replica, &replica->claiming_leader))
		return "That cluster counts this member as its own, so this member rejects writes and reads while it hears from that "
		       "leader";
	if (replica_is_suspended(replica))
		return "This cluster has never had a quorum of its configured members, so it rejects writes and reads while it hears from "
		       "the other leader";
	return "This member ignores it";
}

/* No message says which data to discard, because only the operator knows which cluster is the right one. */
static void report(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	const char *address = wire->type == WIRE_ENDPOINT ? wire->endpoint.peer : frame->address;

	if (address == NULL || address[0] == '\0')
		address = "an unknown address";
	if (is_from_origin(replica, wire))
		replica_log_about(replica, ABOUT_PEER(wire->from), LOG_WARNING, "former-data",
				  "ignored member %ju at %s: it belongs to the cluster from which this one was recovered", wire->from,
				  address);
	else
		replica_log_about(replica, ABOUT_PEER(wire->from), LOG_CRIT, "other-founding",
				  "member %ju at %s belongs to another cluster with the same name and different data. %s. If the other "
				  "cluster is a test, stop it. Otherwise see %s",
				  wire->from, address, describe_reaction(replica),
				  replica_advice(replica, "\"Recover from split brain\" in raft-kv-recovery(7)",
						 "\"A fenced member\" in replicator(3)"));
}

void replica_on_other_cluster(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	/* Without identities an election has to pass first, because members of one cluster can briefly follow different leaders. */
	uint64_t certain_us = frame->is_inferred ? max_u64(CERTAIN_US, 4 * replica->options.raft.election_timeout_max_us) : 0;
	bool was_suspended = replica_is_suspended(replica);

	bool is_new = replica_record_claim(replica, &replica->other_cluster, wire->from, certain_us, KEPT_US);
	if (is_from_leader(wire) && !is_from_origin(replica, wire))
		(void)replica_record_claim(replica, &replica->other_leader, wire->from, certain_us, KEPT_US);
	if (!frame->is_inferred && treats_as_member(wire) && replica_may_be_second_founding(replica))
		yield_to_claim(replica, wire);
	if (!replica->is_fenced && (is_new || was_suspended != replica_is_suspended(replica)))
		report(replica, frame);
	if (wire->type == WIRE_ENDPOINT)
		replica_on_endpoint(replica, frame); /* An unknown sender needs the temporary connection for the reply. */
	else if (wire->type == WIRE_ORIGIN_QUERY)
		replica_on_origin_query(replica, frame);
	else if (wire->type == WIRE_ORIGIN_REPLY)
		replica_on_origin_reply(replica, frame);
	if (wire->type != WIRE_NOT_A_MEMBER)
		replica_notify_non_member(replica, frame, 0);
	replica_query_origin(replica, frame);
}

void replica_forget_other_cluster(struct replicator *replica, uint64_t id)
{
	if (replica->other_cluster.from == id)
		replica->other_cluster.until_us = 0;
	if (replica->other_leader.from == id)
		replica->other_leader.until_us = 0;
	if (replica->claiming_leader.from == id)
		replica->claiming_leader.until_us = 0;
}
