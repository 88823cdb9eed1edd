/*
 * Who belongs to the cluster: the configuration in force, hellos, and members that were removed while they were down.
 *
 * A member says hello to all members that it knows, until a configuration names its data directory. These hellos tell the first of the
 * configured members that all are blank, so that it founds the cluster (founding.c). They tell a leader that a member has come back with an
 * empty directory (new_directory.c).
 */
#include "daemon/replicator/membership.h"

#include "daemon/replicator/access_keys.h"
#include "daemon/replicator/config_file.h"
#include "daemon/replicator/connections.h"
#include "daemon/replicator/former.h"
#include "daemon/replicator/founding.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/level.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/new_directory.h"
#include "daemon/replicator/other_founding.h"
#include "daemon/replicator/peers.h"

#include "daemon/transport/wire.h"

#define HELLO_US 200000u	 /* a member that no configuration names says hello this often */
#define NOT_A_MEMBER_US 1000000u /* a stranger is answered this often at most */

/* Who is who ------------------------------------------------------------------------------------------ */

const struct raft_config *replica_config(const struct replica *replica, uint64_t *ret_index)
{
	uint64_t index = 0;
	const struct raft_config *config = raft_config_in_force(replica->core, &index);
	if (ret_index != NULL)
		*ret_index = index;
	return config != NULL && config->n_members > 0 ? config : NULL;
}

const struct raft_config_member *replica_find_member(const struct replica *replica, uint64_t id)
{
	const struct raft_config *config = replica_config(replica, NULL);
	return config != NULL ? raft_config_find(config, id) : NULL;
}

bool replica_is_known(const struct replica *replica, uint64_t id)
{
	return replica_find_member(replica, id) != NULL || raft_config_find(&replica->options.founders, id) != NULL;
}

/* Hellos ---------------------------------------------------------------------------------------------- */

void replica_send_hello(struct replica *replica, uint64_t peer)
{
	struct wire_message wire = replica_wire_message(replica, WIRE_HELLO, peer);
	const struct replica_peer *heard = replica_find_peer(replica, peer);
	wire.hello.version_min = (uint16_t)replica->level; /* an older program would misread the log */
	wire.hello.version_max = (uint16_t)replica_agreed_level(replica);
	wire.hello.blank = replica_is_blank(replica) && !replica->has_set_aside;
	if (wire.hello.blank && replica_is_first_founder(replica))
		wire.term = replica->founding->number;
	else if (heard != NULL)
		wire.term = heard->number;
	replica_send_wire(replica, &wire);
}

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
	struct raft_status status;
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	raft_get_own_status(replica->core, &status);
	if (config != NULL && raft_config_find(config, id) == NULL && !status.config_pending &&
	    status.leader != RAFT_NO_MEMBER && status.leader != id)
		replica_tell_stranger(replica, index, replica_find_peer(replica, id), id);
}

int replica_on_hello(struct replica *replica, const struct wire_message *wire)
{
	struct raft_status status;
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
	raft_get_own_status(replica->core, &status);
	if (config == NULL || wire->from_incarnation == 0)
		return 0;
	const struct raft_config_member *member = raft_config_find(config, wire->from);
	if (member == NULL && !status.config_pending)
		replica_tell_stranger(replica, index, peer, wire->from);
	if (status.role != RAFT_LEADER || peer == NULL || member == NULL ||
	    member->incarnation == wire->from_incarnation)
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
	struct raft_status status;
	const struct raft_config *config = replica_config(replica, NULL);
	raft_get_own_status(replica->core, &status);
	if (replica_note_recovery(replica, wire))
		return;
	if (config != NULL && (status.leader != RAFT_NO_MEMBER || wire->not_a_member.config_index == 0)) {
		replica_note_other_leader(replica, wire); /* the log tells a member with a leader that it is removed */
		return;
	}
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	uint64_t named = last_named(replica, &status);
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

void replica_note_membership(struct replica *replica, const struct raft_update *update)
{
	if (update->write.truncate_from != 0 || update->write.reset_index != 0)
		replica->membership->followed_config_index = UINT64_MAX; /* another one may be at the same index now */
	replica->membership->removed |= update->removed;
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

unsigned replica_own_role(const struct replica *replica)
{
	const struct raft_config_member *self = replica_find_member(replica, replica->options.raft.id);
	return self != NULL ? (unsigned)self->role : 0;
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
	struct raft_status status;
	follow_config(replica);
	replica_tend_connections(replica);
	replica_report_differences(replica);
	replica_tend_other_founding(replica);
	int r = replica_correct_endpoints(replica);
	if (r < 0)
		return r;
	raft_get_own_status(replica->core, &status);
	if (status.member && status.leader != RAFT_NO_MEMBER && is_named(replica)) {
		membership->hello_us = UINT64_MAX;
		return 0;
	}
	/* A member without a leader says hello as well: it may have been removed while it was down. */
	if (membership->hello_us == UINT64_MAX)
		membership->hello_us = replica->now_us + HELLO_US;
	if (replica->now_us < membership->hello_us)
		return 0;
	membership->hello_us = replica->now_us + (status.member && is_named(replica) ? NOT_A_MEMBER_US : HELLO_US);
	replica_number_hellos(replica);
	hello_all(replica);
	return replica_tend_founding(replica);
}
