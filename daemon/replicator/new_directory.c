/*
 * Members that come back with another data directory than the one that the configuration names. Such a member has lost its vote, its promises
 * and its log. The leader makes it a joining member under the new incarnation.
 *
 * A hello does not prove that the directory is in use: it may be old, and its directory may have been replaced since. An answer may be old,
 * too. A mistake would take the vote of a voter that lacks nothing. So the leader begins a new number for appends after the hello, and
 * waits for an answer to that number. README.md, "A member with a new directory", has all conditions.
 */
#include "daemon/replicator/new_directory.h"

#include "daemon/replicator/change.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/level.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/peers.h"
#include "daemon/replicator/receive.h"

#include "daemon/transport/wire.h"

#include "daemon/base/assert.h"

bool replica_is_foreign(struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	if (member == NULL || member->incarnation == 0 || member->incarnation == wire->from_incarnation)
		return false;
	replica->frames->n_stale++;
	return true;
}

/* No member can be given another directory then: this leader steps down. */
bool replica_unseats(const struct replica *replica, const struct wire_message *wire)
{
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	return wire->type == WIRE_APPEND_REPLY && status.role == RAFT_LEADER && wire->term > status.hard_state.term;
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

/* The directory that the configuration names is still in use. A second one with the same id is then a mistake. */
static bool is_in_contact(const struct replica *replica, const struct replica_peer *peer)
{
	return peer->named_us > 0 && replica->now_us < peer->named_us + replica->options.raft.election_timeout_max_us;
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
	struct raft_status status;
	uint64_t index = 0;
	struct replica_peer *peer = replica_find_peer(replica, wire->from);
	const struct raft_config *config = replica_config(replica, &index);
	raft_get_own_status(replica->core, &status);
	if (peer == NULL || wire->type != WIRE_APPEND_REPLY || status.role != RAFT_LEADER)
		return 0;
	/* A directory that was this member's earlier may follow this leader and say no hello. It answers a hello with one. */
	replica_greet(replica, peer);
	if (!is_expected(peer, wire, status.hard_state.term) || is_in_contact(replica, peer))
		return 0;
	if (peer->named_us >= peer->returned.numbered_us || is_late(replica, peer)) {
		expect_answer(replica, peer, wire->from_incarnation, wire->term);
		return 0;
	}
	peer->returned = (struct replica_returned){0};
	return take_incarnation(replica, config, index, wire);
}

int replica_on_new_directory(struct replica *replica, struct replica_peer *peer, const struct wire_message *wire)
{
	struct raft_status status;
	uint64_t index = 0;
	const struct raft_config *config = replica_config(replica, &index);
	const struct raft_config_member *member = raft_config_find(config, wire->from);
	raft_get_own_status(replica->core, &status);
	if (member->incarnation == 0)
		return take_incarnation(replica, config, index, wire);
	if (!is_awaited(peer, wire->from_incarnation, status.hard_state.term))
		expect_answer(replica, peer, wire->from_incarnation, status.hard_state.term);
	return 0;
}
