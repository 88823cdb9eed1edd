/*
 * Who belongs to the cluster: the configuration in force, hellos, and members that were removed while they were down.
 *
 * A member says hello to all members that it knows, until a configuration names its data directory. These hellos tell the first of the
 * configured members that all are blank, so that it founds the cluster (founding.c). They tell a leader that a member has come back with an
 * empty directory (new_directory.c).
 */
#include "daemon/base/assert.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"

#include <errno.h>
#include <string.h>

#define HELLO_US 200000u	 /* a member that no configuration names says hello this often */
#define NOT_A_MEMBER_US 1000000u /* a stranger is answered this often at most */

/* Who is who ------------------------------------------------------------------------------------------ */

/* Hellos ---------------------------------------------------------------------------------------------- */

static void hello_all(struct replica *replica)
{
	const struct raft_config *config = replica_config(replica, NULL);
	if (config == NULL)
		config = &replica->options.founders;
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].id != replica->options.raft.id)
			replica_send_hello(replica, config->members[k].id);
}

/* Removed members ------------------------------------------------------------------------------------- */

/* Members with a slot are answered at their own pace, so a stranger that asks often keeps none of them from an answer. All strangers
 * without a slot, of which there may be any number, share one pace. For them peer is NULL. */
void replica_tell_stranger(struct replica *replica, uint64_t config_index, struct replica_peer *peer, uint64_t to)
{
	uint64_t *told_us = peer != NULL ? &peer->stranger_told_us : &replica->membership->stranger_told_us;
	if (peer == NULL && to != replica->connections->unlisted_peer_id)
		return; /* there is no connection to it */
	bool is_early = replica->now_us - *told_us < NOT_A_MEMBER_US;
	if (*told_us > 0 && is_early)
		return;
	*told_us = replica->now_us;
	struct wire_message wire = replica_wire_message(replica, WIRE_NOT_A_MEMBER, to);
	wire.not_a_member.config_index = config_index;
	wire.term = replica_leader_directory(replica);
	replica_send_wire(replica, &wire); /* arrives if the transport still knows it */
}

/* A removed member whose key was removed, too, cannot ask. But it still accepts the connections of the others. */
void replica_tell_if_removed(struct replica *replica, uint64_t id)
{
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	if (config != NULL && raft_config_find(config, id) == NULL && !replica->status.config_pending &&
	    replica->status.leader != RAFT_NO_MEMBER && replica->status.leader != id)
		replica_tell_stranger(replica, index, replica_find_peer(replica, id), id);
}

/* Makes the sender a joining member with its new directory, in one change (../raft/README.md says why that is safe). If the change
 * cannot be made now, the next hello and the answer after it lead here again. */
static int take_incarnation(struct replica *replica, const struct raft_config *current, uint64_t index,
			    const struct wire_message *wire)
{
	struct raft_config config = *current;
	struct raft_config_member member = *raft_config_find(current, wire->from);
	uint64_t before = member.incarnation;
	member.incarnation = wire->from_incarnation;
	if (before != 0 && member.role == RAFT_MEMBER_VOTER)
		member.role = RAFT_MEMBER_JOINING;
	bool set = raft_config_set(&config, &member);
	raft_assert(set); /* it replaces one */
	int r = replica_propose_config(replica, &config, index, NULL);
	if (r == 0 && before != 0)
		replica_log_about(replica, (struct replica_about){.peer = wire->from}, 4, "incarnation-changed",
				  "member %llu came back with another data directory: it rejoins as a learner",
				  (unsigned long long)wire->from);
	return r < 0 ? r : 0;
}

/* From here on an answer counts if it is to an append that was numbered after the hello. */
static void expect_answer(struct replica *replica, struct replica_peer *peer, uint64_t incarnation, uint64_t term)
{
	peer->returned = (struct replica_returned){.incarnation = incarnation,
						   .term = term,
						   .round = raft_number_appends(replica->core),
						   .numbered_us = replica->now_us};
}

static bool is_awaited(const struct replica_peer *peer, uint64_t incarnation, uint64_t term)
{
	return peer->returned.incarnation == incarnation && peer->returned.term == term;
}

/* For the leader: a hello of that member came from a data directory that the configuration does not name. */
static int replica_on_new_directory(struct replica *replica, struct replica_peer *peer, const struct wire_message *wire)
{
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	const struct raft_config_member *member = raft_config_find(config, wire->from);
	if (member->incarnation == 0)
		return take_incarnation(replica, config, index, wire);
	if (!is_awaited(peer, wire->from_incarnation, replica->status.hard_state.term))
		expect_answer(replica, peer, wire->from_incarnation, replica->status.hard_state.term);
	return 0;
}

int replica_on_hello(struct replica *replica, const struct wire_message *wire)
{
	uint64_t index = 0;
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	const struct raft_config *config = replica_config(replica, &index);
	if (peer != NULL) {
		peer->incarnation = wire->from_incarnation;
		peer->heard_us = replica->now_us;
		peer->blank = wire->hello.blank;
		peer->number = wire->term;
	}
	/* It may have been away for long. Its leader's log, or an answer, should not wait for the next attempt to connect. */
	if (replica->transport->ops->connect_now != NULL && !replica_is_connected(replica, wire->from))
		replica->transport->ops->connect_now(replica->transport, wire->from);
	if (!replica_note_level(replica, wire))
		return replica->failed;
	replica_offer_keys(replica, wire->from);
	if (config == NULL || wire->from_incarnation == 0)
		return 0;
	const struct raft_config_member *member = raft_config_find(config, wire->from);
	if (member == NULL && !replica->status.config_pending)
		replica_tell_stranger(replica, index, peer, wire->from);
	if (!replica_leads(replica) || peer == NULL || member == NULL || member->incarnation == wire->from_incarnation)
		return 0;
	return replica_on_new_directory(replica, peer, wire);
}

const struct raft_config_member *replica_find_self(const struct replica *replica, const struct raft_status *status,
						   uint64_t *ret_index)
{
	const struct raft_config_member *self = NULL;
	uint64_t index = status->last_index + 1;
	while (self == NULL && index > status->base_index) {
		const struct raft_config *config = raft_config_at(replica->core, index - 1, &index);
		if (config == NULL)
			return NULL;
		self = raft_config_find(config, replica->options.raft.id);
	}
	*ret_index = index;
	return self;
}

/* The entry of the newest configuration that names this data directory; 0: there is none. A configuration that names only the id may
 * mean an earlier directory. */
static uint64_t last_named(const struct replica *replica, const struct raft_status *status)
{
	uint64_t index = 0;
	const struct raft_config_member *self = replica_find_self(replica, status, &index);
	return self != NULL && self->incarnation == replica->incarnation ? index : 0;
}

/* Another member's committed configuration does not name this one. This member was removed if that configuration is newer than the
 * last one that names it. It may even have the entry that removed it, without knowing that the entry is committed. A member that no
 * configuration names yet may be about to join, while the sender is behind. Only members count whose incarnation this one knows. */
void replica_on_not_a_member(struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config *config = replica_config(replica, NULL);
	if (replica_note_recovery(replica, wire))
		return;
	if (config != NULL && (replica->status.leader != RAFT_NO_MEMBER || wire->not_a_member.config_index == 0)) {
		replica_note_other_leader(replica, wire); /* the log tells a member with a leader that it is removed */
		return;
	}
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	uint64_t named = last_named(replica, &replica->status);
	if (config == NULL)
		replica_log_lasting(
			replica, (struct replica_about){.peer = wire->from}, 4, "not-a-member",
			"member %llu belongs to a cluster that this one is not part of: 'raftctl member add' "
			"makes it a member",
			(unsigned long long)wire->from);
	else if (named > 0 && member != NULL && member->incarnation == wire->from_incarnation &&
		 member->incarnation != 0 && wire->not_a_member.config_index > named)
		replica->membership->removed = true;
}

static void follow_config(struct replica *replica)
{
	struct replica_membership *membership = replica->membership;
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	if (config == NULL || (membership->followed_config && membership->followed_config_index == index))
		return;
	replica_compare_config_file(replica);
	membership->followed_config = true;
	membership->followed_config_index = index;
	for (unsigned k = 0; k < config->n_members; k++)
		(void)replica_find_peer(replica, config->members[k].id); /* gives it a slot */
	replica_connect_members(replica, config, replica->now_us + 4 * replica->options.raft.election_timeout_max_us);
	membership->hello_us = 0; /* is this member one? */
	replica_note_members(replica);
}

void replica_membership_start(struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	replica->membership->hello_us = 0;
	replica_start_config_file(replica);
	replica->founding->number = replica->options.seed | 1;
	for (unsigned k = 0; k < founders->n_members; k++)
		(void)replica_find_peer(replica, founders->members[k].id);
	replica_connect_members(replica, founders, UINT64_MAX);
	follow_config(replica);
}

/* The configuration knows this member by its directory, not only by its id. */
static bool is_named(const struct replica *replica)
{
	const struct raft_config_member *self = replica_find_member(replica, replica->options.raft.id);
	return self != NULL && self->incarnation != 0;
}

int replica_tend_membership(struct replica *replica)
{
	struct replica_membership *membership = replica->membership;
	follow_config(replica);
	replica_tend_connections(replica);
	replica_report_differences(replica);
	replica_tend_other_founding(replica);
	int r = replica_correct_endpoints(replica);
	if (r < 0)
		return r;
	if (replica->status.member && replica->status.leader != RAFT_NO_MEMBER && is_named(replica)) {
		membership->hello_us = UINT64_MAX;
		return 0;
	}
	/* A member without a leader says hello as well: it may have been removed while it was down. */
	if (membership->hello_us == UINT64_MAX)
		membership->hello_us = replica->now_us + HELLO_US;
	if (replica->now_us < membership->hello_us)
		return 0;
	membership->hello_us =
		replica->now_us + (replica->status.member && is_named(replica) ? NOT_A_MEMBER_US : HELLO_US);
	replica_number_hellos(replica);
	hello_all(replica);
	return replica_tend_founding(replica);
}

/* A new directory ------------------------------------------------------------------------------------- */

/*
 * Members that come back with another data directory than the one that the configuration names. Such a member has lost its vote, its promises
 * and its log. The leader makes it a joining member under the new incarnation.
 *
 * A hello does not prove that the directory is in use: it may be old, and its directory may have been replaced since. An answer may be old,
 * too. A mistake would take the vote of a voter that lacks nothing. So the leader begins a new number for appends after the hello, and
 * waits for an answer to that number. README.md, "A member with a new directory", has all conditions.
 */

/* No member can be given another directory then: this leader steps down. */
bool replica_unseats(const struct replica *replica, const struct wire_message *wire)
{
	return wire->type == WIRE_APPEND_REPLY && replica_leads(replica) &&
	       wire->term > replica->status.hard_state.term;
}

/* The core counts each message that it accepts as a sign of life, whatever directory sent it. This counts only those of the directory
 * that the configuration names. */
void replica_note_named(struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	if (peer == NULL || member == NULL || member->incarnation == 0 || member->incarnation != wire->from_incarnation)
		return;
	peer->named_us = replica->now_us;
	if (wire->type == WIRE_APPEND_REPLY && !wire->append_reply.rejected)
		peer->lost_clients = wire->append_reply.lost_clients; /* reach.c */
}

/* The directory that the configuration names is still in use. A second one with the same id is then a mistake. */
static bool is_in_contact(const struct replica *replica, const struct replica_peer *peer)
{
	return peer->named_us > 0 && replica->now_us < peer->named_us + replica->options.raft.election_timeout_max_us;
}

/* An answer from an earlier term counts for nothing: another directory may have taken this one's place since. */
static bool is_expected(const struct replica_peer *peer, const struct wire_message *wire, uint64_t term)
{
	return is_awaited(peer, wire->from_incarnation, term) && wire->term == term &&
	       wire->append_reply.round >= peer->returned.round;
}

/* The answer may have been on its way while the configured directory came back. A directory that is in use answers the next append,
 * too. */
static bool is_late(const struct replica *replica, const struct replica_peer *peer)
{
	return replica->now_us >= peer->returned.numbered_us + replica->options.raft.election_timeout_max_us;
}

int replica_on_foreign_answer(struct replica *replica, const struct wire_message *wire)
{
	uint64_t index = 0;
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	const struct raft_config *config = replica_config(replica, &index);
	if (peer == NULL || wire->type != WIRE_APPEND_REPLY || !replica_leads(replica))
		return 0;
	/* A directory that was this member's earlier may follow this leader and say no hello. It answers a hello with one. */
	replica_greet(replica, peer);
	if (!is_expected(peer, wire, replica->status.hard_state.term) || is_in_contact(replica, peer))
		return 0;
	if (peer->named_us >= peer->returned.numbered_us || is_late(replica, peer)) {
		expect_answer(replica, peer, wire->from_incarnation, wire->term);
		return 0;
	}
	peer->returned = (struct replica_returned){0};
	return take_incarnation(replica, config, index, wire);
}

/* Changes --------------------------------------------------------------------------------------------- */

static int result_from_change(int r)
{
	switch ((enum raft_result)r) {
	case RAFT_OK:
		return REPLICATOR_OK;
	case RAFT_E_NOT_LEADER:
	case RAFT_E_BUSY: /* a hand-over is under way: the next leader can be asked in a moment */
		return REPLICATOR_E_NOT_LEADER;
	case RAFT_E_NOT_READY:
		return REPLICATOR_E_NOT_READY;
	case RAFT_E_NO_QUORUM:
		return REPLICATOR_E_BUSY;
	case RAFT_E_CONFIG_PENDING:
		return REPLICATOR_E_PENDING;
	case RAFT_E_STALE:
		return REPLICATOR_E_STALE;
	case RAFT_E_CONFIG_INVALID:
	case RAFT_E_UNKNOWN_MEMBER:
	case RAFT_E_NOT_BLANK:
	case RAFT_E_INVALID:
	case RAFT_E_FAR_TERM:
		return REPLICATOR_E_MEMBERSHIP;
	}
	return r;
}

int replica_propose_config(struct replica *replica, const struct raft_config *config, uint64_t previous_index,
			   uint64_t *ret_index)
{
	struct raft_event event = {.type = RAFT_EVENT_CONFIG,
				   .now_us = replica->now_us,
				   .config = {.config = config, .previous_index = previous_index}};
	if (!storage_has_room(replica->storage) || !replica_has_room(replica, &event))
		return REPLICATOR_E_DISK_FULL;
	return result_from_change(replica_step(replica, &event, NULL, ret_index));
}

static bool set_endpoints(struct raft_config_member *member, const struct replicator_change *change)
{
	size_t peer = strlen(change->peer);
	size_t client = strlen(change->client);
	if (peer > RAFT_ENDPOINT_MAX || client > RAFT_ENDPOINT_MAX)
		return false;
	memset(member->peer_endpoint, 0, sizeof member->peer_endpoint);
	memset(member->client_endpoint, 0, sizeof member->client_endpoint);
	memcpy(member->peer_endpoint, change->peer, peer);
	memcpy(member->client_endpoint, change->client, client);
	return true;
}

static bool uses(const struct raft_config_member *member, const char *endpoint)
{
	return endpoint[0] != '\0' &&
	       (strcmp(member->peer_endpoint, endpoint) == 0 || strcmp(member->client_endpoint, endpoint) == 0);
}

/* Two members with one address: the others would take one for the other, and could lose their majority without a way back. */
static bool endpoint_is_taken(const struct raft_config *config, const struct raft_config_member *member)
{
	for (unsigned k = 0; k < config->n_members; k++) {
		const struct raft_config_member *other = &config->members[k];
		if (other->id != member->id &&
		    (uses(other, member->peer_endpoint) || uses(other, member->client_endpoint)))
			return true;
	}
	return false;
}

/* Makes the change in *config. 0, REPLICATOR_E_MEMBERSHIP or -EINVAL. */
static int change_config(struct raft_config *config, const struct replicator_change *change)
{
	const struct raft_config_member *known = raft_config_find(config, change->id);
	struct raft_config_member member = {.id = change->id,
					    .role = change->stay_learner ? RAFT_MEMBER_LEARNER : RAFT_MEMBER_JOINING};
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
		member.role = RAFT_MEMBER_JOINING; /* the leader makes it a voter when it has caught up */
		break;
	case REPLICATOR_ADD:
	case REPLICATOR_MOVE:
		if (!set_endpoints(&member, change))
			return -EINVAL;
		if (endpoint_is_taken(config, &member))
			return REPLICATOR_E_MEMBERSHIP;
		break;
	}
	return raft_config_set(config, &member) ? 0 : REPLICATOR_E_MEMBERSHIP;
}

static void log_change(const struct replica *replica, const struct replicator_change *change, uint64_t index)
{
	static const char *const did[] = {[REPLICATOR_ADD] = "added",
					  [REPLICATOR_REMOVE] = "removed",
					  [REPLICATOR_PROMOTE] = "a voter once it has caught up",
					  [REPLICATOR_MOVE] = "moved"};
	replica_log_about(replica, (struct replica_about){index, change->id}, 5, "membership-change",
			  "entry %llu changes the membership: member %llu is %s", (unsigned long long)index,
			  (unsigned long long)change->id, did[change->type]);
}

int replica_change(struct replica *replica, const struct replicator_change *change, uint64_t now_us, uint64_t wall_ms,
		   uint64_t *ret_index)
{
	uint64_t index = 0;
	const struct raft_config *current = replica_config(replica, &index);
	if (replica->failed != 0)
		return replica->failed;
	replica->now_us = now_us;
	replica->wall_ms = wall_ms;
	if (!replica_leads(replica) || current == NULL || replica_is_former(replica))
		return REPLICATOR_E_NOT_LEADER;
	if (change->if_index != 0 && change->if_index != index)
		return REPLICATOR_E_STALE;
	struct raft_config config = *current;
	int r = change_config(&config, change);
	if (r == 0)
		r = replica_propose_config(replica, &config, index, ret_index);
	if (r == 0)
		log_change(replica, change, *ret_index);
	return r;
}
