/*
 * Manages the cluster's membership: configuration changes, members with a new data directory, removed members, and hellos.
 *
 * A member sends hellos to all members that it knows, until a configuration records its data directory. From these hellos the bootstrap
 * member learns that all members are uninitialised (bootstrap.c), and a leader learns that a member has returned with an empty directory.
 */
#include "common/base/assert.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

#include <string.h>
#include <syslog.h>

#define HELLO_US 200000u	     /* interval between hellos while no configuration records this member's data directory */
#define LEADERLESS_HELLO_US 1000000u /* the interval of hellos from a member without a leader */
#define NONCE_US 2000000u	     /* the bootstrap nonce changes, because a member may have joined a cluster since its last echo */
#define NOTIFY_US 1000000u	     /* the minimum time between two "not a member" messages to the same peer */

/* Changes --------------------------------------------------------------------------------------------- */

int replica_propose_config(struct replicator *replica, const struct raft_config *config)
{
	struct raft_event event = {.type = RAFT_EVENT_CONFIG, .config = {.config = config, .previous_index = replica->status.config_index}};

	return storage_has_room(replica->storage) ? replica_request(replica, &event, NULL) : REPLICATOR_E_DISK_FULL;
}

bool replica_try_config(struct replicator *replica, const struct raft_config *config)
{
	int r = replica_propose_config(replica, config);
	replica_stop_on_error(replica, r);
	return r == 0;
}

static bool uses(const struct raft_config_member *member, const char *endpoint)
{
	return endpoint[0] != '\0' && (strcmp(member->peer_endpoint, endpoint) == 0 || strcmp(member->client_endpoint, endpoint) == 0);
}

/* Two members must not share an address. The cluster would confuse them, and could lose its quorum permanently. */
static bool endpoint_is_taken(const struct raft_config *config, const struct raft_config_member *member)
{
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *other = &config->members[k];
		if (other->id != member->id && (uses(other, member->peer_endpoint) || uses(other, member->client_endpoint)))
			return true;
	}
	return false;
}

/* Applies the change to *config. Returns 0 or REPLICATOR_E_MEMBERSHIP. */
static int change_config(struct raft_config *config, const struct replicator_change *change)
{
	const struct raft_config_member *known = raft_config_find(config, change->id);
	struct raft_config_member member = {.id = change->id, .role = change->stay_learner ? RAFT_MEMBER_LEARNER : RAFT_MEMBER_JOINING};
	if (change->id == RAFT_NO_MEMBER || (change->type == REPLICATOR_ADD) != (known == NULL))
		return REPLICATOR_E_MEMBERSHIP;
	if (known != NULL)
		member = *known;
	switch (change->type) {
	case REPLICATOR_REMOVE:
		return raft_config_remove(config, change->id) ? 0 : REPLICATOR_E_MEMBERSHIP;
	case REPLICATOR_PROMOTE:
		if (member.role == RAFT_MEMBER_VOTER)
			return REPLICATOR_E_MEMBERSHIP;
		member.role = RAFT_MEMBER_JOINING; /* The leader makes a joining member a voter when that member has caught up. */
		break;
	case REPLICATOR_ADD:
	case REPLICATOR_MOVE:
		strncpy(member.peer_endpoint, change->peer, RAFT_ENDPOINT_MAX); /* fills the rest with zeros */
		strncpy(member.client_endpoint, change->client, RAFT_ENDPOINT_MAX);
		if (endpoint_is_taken(config, &member))
			return REPLICATOR_E_MEMBERSHIP;
		break;
	}
	return raft_config_set(config, &member) ? 0 : REPLICATOR_E_MEMBERSHIP;
}

int replica_change(struct replicator *replica, const struct replicator_change *change, uint64_t *ret_index)
{
	static const char *const outcomes[] = {[REPLICATOR_ADD] = "added",
					       [REPLICATOR_REMOVE] = "removed",
					       [REPLICATOR_PROMOTE] = "a voter once it has caught up",
					       [REPLICATOR_MOVE] = "moved"};

	int r = replica_enter(replica, true);
	if (r != 0)
		return r;
	if (!replica_leads(replica) || replica_is_fenced(replica))
		return REPLICATOR_E_NOT_LEADER;
	if (change->if_index != 0 && change->if_index != replica->status.config_index)
		return REPLICATOR_E_STALE;
	struct raft_config config = *replica_config(replica);
	r = change_config(&config, change);
	if (r == 0)
		r = replica_propose_config(replica, &config);
	if (r != 0)
		return r;
	*ret_index = replica->status.config_index;
	replica_log_about(replica, ABOUT(*ret_index, change->id), LOG_NOTICE, "membership-change",
			  "entry %ju changes the membership: member %ju is %s", *ret_index, change->id, outcomes[change->type]);
	return 0;
}

/* A member with a new directory. ../README.md has the conditions and their reasons -------------------- */

/* Records the sender's new data directory, which never inherits a vote (../../raft/README.md, "Incarnations"). */
static void accept_incarnation(struct replicator *replica, const struct wire_message *wire)
{
	struct raft_config config = *replica_config(replica);
	struct raft_config_member member = *raft_config_find(&config, wire->from);
	uint64_t before = member.incarnation;

	member.incarnation = wire->from_incarnation;
	if (before != 0 && member.role == RAFT_MEMBER_VOTER)
		member.role = RAFT_MEMBER_JOINING;
	bool set = raft_config_set(&config, &member);
	raft_assert(set); /* raft_config_set() cannot fail, because replacing a member needs no free slot. */
	if (replica_try_config(replica, &config) && before != 0)
		replica_log_about(replica, ABOUT_PEER(wire->from), LOG_WARNING, "incarnation-changed",
				  "member %ju returned with a different data directory, so it rejoins as a learner", wire->from);
}

/* Increments the heartbeat sequence number. Only a reply that echoes it proves that the peer now uses the directory `incarnation`. */
static void expect_reply(struct replicator *replica, struct replica_peer *peer, uint64_t incarnation)
{
	peer->returned = (struct replica_returned){.incarnation = incarnation,
						   .term = replica_term(replica),
						   .round = raft_number_appends(replica->core),
						   .numbered_us = replica->now_us};
}

static bool is_awaited(const struct replica_peer *peer, uint64_t incarnation, uint64_t term)
{
	return peer->returned.incarnation == incarnation && peer->returned.term == term;
}

/* True for a reply that echoes that number. Earlier terms do not count, because the directory may have been replaced again since. */
static bool is_expected(const struct replica_peer *peer, const struct wire_message *wire, uint64_t term)
{
	return is_awaited(peer, wire->from_incarnation, term) && wire->term == term && wire->append_reply.round >= peer->returned.round;
}

void replica_probe_directory(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_peer *peer = frame->peer;
	uint64_t timeout_us = replica->options.raft.election_timeout_max_us;

	if (peer == NULL || wire->type != WIRE_APPEND_REPLY || !replica_leads(replica))
		return;
	/* A peer that restarted with an earlier directory may follow this leader already, and then sends a hello only in reply to one. */
	replica_greet(replica, peer);
	bool configured_is_in_use = peer->named_us > 0 && replica->now_us < peer->named_us + timeout_us;
	if (!is_expected(peer, wire, replica_term(replica)))
		return;
	/* An empty log needs the snapshot in any case, and a snapshot gives no vote. So its transfer need not wait for the decision. */
	if (wire->append_reply.rejected && wire->append_reply.conflict_index == 1 && replica->status.base_index > 0)
		replica_offer_snapshots(replica, &peer->id, 1);
	if (configured_is_in_use)
		return;
	/* The peer may have gone back to the configured directory while its reply was in flight. */
	if (peer->named_us >= peer->returned.numbered_us || replica->now_us >= peer->returned.numbered_us + timeout_us) {
		expect_reply(replica, peer, wire->from_incarnation);
		return;
	}
	peer->returned = (struct replica_returned){0};
	accept_incarnation(replica, wire);
}

/* Removed members ------------------------------------------------------------------------------------- */

void replica_notify_non_member(struct replicator *replica, const struct replica_frame *frame, uint64_t config_index)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_NOT_A_MEMBER, frame->wire.from);

	if (frame->peer == NULL || !replica_is_due(replica, &frame->peer->notified_us, NOTIFY_US))
		return;
	wire.term = replica_leader_directory(replica);
	wire.not_a_member.config_index = config_index;
	replica_send_wire(replica, &wire);
}

void replica_notify_if_non_member(struct replicator *replica, uint64_t id)
{
	const struct replica_frame unasked = {.wire.from = id, .peer = replica_find_peer(replica, id)};
	const struct raft_status *status = &replica->status;

	if (status->config_index != 0 && !status->config_pending && replica_find_member(replica, id) == NULL &&
	    status->leader != RAFT_NO_MEMBER && status->leader != id)
		replica_notify_non_member(replica, &unasked, status->config_index);
}

const struct raft_config_member *replica_find_earlier(const struct replicator *replica, uint64_t id, uint64_t *index)
{
	const struct raft_config_member *member = NULL;

	while (member == NULL && *index > replica->status.base_index) {
		const struct raft_config *config = raft_config_at(replica->core, *index - 1, index);
		if (config == NULL)
			return NULL;
		member = raft_config_find(config, id);
	}
	return member;
}

/*
 * This member was removed if the sender's configuration is newer than the last one that contains this member's directory. A directory that
 * is in no configuration may be about to join. A member with a leader learns of its removal from the log.
 */
void replica_on_not_a_member(struct replicator *replica, const struct replica_frame *frame)
{
	uint64_t named_index = replica->status.last_index + 1;
	const struct raft_config_member *self = replica_find_earlier(replica, replica->options.raft.id, &named_index);

	if (replica_config(replica) == NULL)
		replica_log_lasting(replica, ABOUT_PEER(frame->wire.from), LOG_WARNING, "not-a-member",
				    "member %ju belongs to a cluster that does not include this member. Add this member with %s",
				    frame->wire.from, replica_advice(replica, "'raftctl member add'", "replicator_change() on the leader"));
	else if (frame->sender == SENDER_MEMBER && replica->status.leader == RAFT_NO_MEMBER && self != NULL &&
		 self->incarnation == replica->incarnation && frame->wire.not_a_member.config_index > named_index)
		replica->is_removed = true;
}

/* Hellos ---------------------------------------------------------------------------------------------- */

void replica_on_hello(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_peer *peer = frame->peer;

	if (peer == NULL) {
		(void)replica_record_level(replica, frame);
		return;
	}
	peer->hello.heard_us = replica->now_us;
	peer->hello.incarnation = wire->from_incarnation;
	peer->hello.number = wire->term;
	peer->hello.blank = wire->hello.blank;
	if (wire->hello.blank)
		replica_forget_other_cluster(replica, wire->from);
	/* Connect at once, because the transport retries only rarely after a peer was down for long. */
	if (replica->transport->ops->connect_now != NULL && !replica_is_connected(replica, wire->from))
		replica->transport->ops->connect_now(replica->transport, wire->from);
	replica_greet(replica, peer); /* Reply with a hello, so that a peer with outdated software learns the cluster's feature level. */
	bool works_together = replica_record_level(replica, frame);
	bool is_non_member = frame->sender == SENDER_LISTED || frame->sender == SENDER_UNKNOWN;
	if (is_non_member && replica->status.config_index != 0 && !replica->status.config_pending)
		replica_notify_non_member(replica, frame, replica->status.config_index);
	if (!works_together)
		return;
	if (frame->sender != SENDER_UNKNOWN)
		replica_offer_keys(replica, peer);
	replica_repeat_keys_query(replica, peer->id);
	if (!replica_leads(replica) || wire->from_incarnation == 0)
		return;
	if (frame->sender == SENDER_INVITED)
		accept_incarnation(replica, wire);
	else if (frame->sender == SENDER_OTHER_DIRECTORY && !is_awaited(peer, wire->from_incarnation, replica_term(replica)))
		expect_reply(replica, peer, wire->from_incarnation);
}

static void follow_config(struct replicator *replica)
{
	if (replica->followed_config_index == replica->status.config_index || replica_config(replica) == NULL)
		return;
	replica->followed_config_index = replica->status.config_index;
	replica_connect_members(replica, replica_config(replica), ENDPOINT_LOG);
	replica->membership.hello_us = 0; /* Check at once whether to send hellos, because the new configuration may lack this member. */
	if (replica->level_check_us == UINT64_MAX)
		replica->level_check_us = replica->now_us; /* the leader may have to ask a new member for its levels */
}

void replica_membership_start(struct replicator *replica)
{
	replica->followed_config_index = UINT64_MAX;
	replica->bootstrap_nonce = replica->options.raft.seed | 1;
	replica->connections.review_us = UINT64_MAX;
	replica->connections.settled_us = replica->now_us;
	replica_displaced_start(replica);
	replica_connect_members(replica, &replica->options.file_config, ENDPOINT_FILE);
	follow_config(replica);
}

void replica_tick_membership(struct replicator *replica)
{
	struct replica_membership *membership = &replica->membership;

	follow_config(replica);
	replica_tick_fence(replica);
	replica_probe_other_clusters(replica);
	replica_tick_connections(replica);
	const struct raft_config_member *self = replica_find_member(replica, replica->options.raft.id);
	bool is_named = replica->status.member && self != NULL && self->incarnation != 0;
	if (is_named && replica->status.leader != RAFT_NO_MEMBER) {
		membership->hello_us = UINT64_MAX;
		return;
	}
	/* A member without a leader sends hellos, too, because it may have been removed while it was down. */
	if (membership->hello_us == UINT64_MAX)
		membership->hello_us = replica->now_us + HELLO_US;
	if (replica->now_us < membership->hello_us)
		return;
	membership->hello_us = replica->now_us + (is_named ? LEADERLESS_HELLO_US : HELLO_US);
	if (replica_is_due(replica, &membership->numbered_us, NONCE_US))
		replica->bootstrap_nonce += 2; /* the nonce stays odd, because 0 means none */
	const struct raft_config *config = replica_config_or_file(replica);
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != replica->options.raft.id)
			replica_send_hello(replica, config->members[k].id);
	replica_tick_bootstrap(replica);
}
