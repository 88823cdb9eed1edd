/*
 * Another founding of this cluster: a backup was restored on several members, or an operator founded or recovered the cluster on several of
 * them. Each of them leads a cluster of its own under the same name, and the data differ. Nothing in the log or the frames names a
 * founding, so it shows in two ways:
 *
 * - A leader sends entries that contradict what is committed here, or leads in the term of this member's leader. Within one founding that
 *   cannot be (paper, section 5.2 and 5.4). The leader is told, because it hears no answer.
 * - A member says that its configuration does not name this one, and it follows another leader than this one follows. Within one founding
 *   that lasts for an election timeout at most.
 *
 * A founding whose voters are a majority of the configuration file's members goes on. Every other one takes no writes and no reads, so that
 * nothing is acknowledged that vanishes when the operator has decided which one to keep.
 */
#include "daemon/replicator/other_founding.h"

#include "daemon/replicator/former.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/message.h"

#include "daemon/transport/wire.h"

#define CERTAIN_US 1000000u /* one stray message proves nothing: it has to show again after this time, or later */
#define KEPT_US 15000000u   /* and is over when it has not shown for this long */
#define GREET_US 5000000u   /* members of the file that are not in the configuration are sent a hello this often */
#define TELL_US 1000000u    /* the other leader is told this often at most */

bool replica_meets_other_founding(const struct replica *replica)
{
	const struct replica_other_founding *other = replica->other_founding;
	return other->is_certain && replica->now_us < other->last_us + KEPT_US;
}

bool replica_yields_to_other_founding(const struct replica *replica)
{
	struct raft_status status;
	if (replica_is_former(replica))
		return true;
	if (!replica_meets_other_founding(replica))
		return false;
	raft_get_own_status(replica->core, &status);
	return 2 * status.n_voters <= replica->options.founders.n_members;
}

static void note(struct replica *replica, uint64_t peer)
{
	struct replica_other_founding *other = replica->other_founding;
	uint64_t certain_us = 4 * replica->options.raft.election_timeout_max_us;
	if (certain_us < CERTAIN_US)
		certain_us = CERTAIN_US;
	if (other->last_us == 0 || replica->now_us >= other->last_us + KEPT_US)
		*other = (struct replica_other_founding){.leader_incarnation = other->leader_incarnation,
							 .first_us = replica->now_us,
							 .greeted_us = other->greeted_us};
	other->last_us = replica->now_us;
	other->peer = peer;
	if (other->is_certain || replica->now_us < other->first_us + certain_us)
		return;
	other->is_certain = true;
	replica_log_about(replica, (struct replica_about){.peer = peer}, 2, "other-founding",
			  "member %llu belongs to another cluster with the same name and different data. %sSee "
			  "\"Repair a cluster "
			  "that was begun twice\" in raft-kv(7)",
			  (unsigned long long)peer,
			  replica_yields_to_other_founding(replica) ? "This member refuses writes and reads. " : "");
}

bool replica_note_contradiction(struct replica *replica, const struct raft_message *message)
{
	struct replica_other_founding *other = replica->other_founding;
	if (!raft_contradicts(replica->core, message))
		return false;
	if (replica_note_recovered_leader(replica, message))
		return true;
	note(replica, message->from);
	if (replica->now_us < other->told_us + TELL_US)
		return true;
	other->told_us = replica->now_us;
	struct wire_message wire = replica_wire_message(replica, WIRE_NOT_A_MEMBER, message->from);
	replica_send_wire(replica, &wire); /* of configuration 0: no member was ever removed by that */
	return true;
}

void replica_note_leader_directory(struct replica *replica, const struct wire_message *wire)
{
	struct raft_status status;
	if (wire->type != WIRE_APPEND || wire->from_incarnation == replica->other_founding->leader_incarnation)
		return;
	raft_get_own_status(replica->core, &status);
	if (status.leader == wire->from && status.hard_state.term == wire->term)
		replica->other_founding->leader_incarnation = wire->from_incarnation;
}

uint64_t replica_leader_directory(const struct replica *replica)
{
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	if (status.leader == RAFT_NO_MEMBER)
		return 0;
	return status.role == RAFT_LEADER ? replica->incarnation : replica->other_founding->leader_incarnation;
}

void replica_note_other_leader(struct replica *replica, const struct wire_message *wire)
{
	uint64_t own = replica_leader_directory(replica);
	bool differs = own != 0 && wire->term != 0 && wire->term != own;
	if (wire->not_a_member.config_index == 0 || differs)
		note(replica, wire->from);
}

void replica_tend_other_founding(struct replica *replica)
{
	const struct raft_config *founders = &replica->options.founders;
	const struct raft_config *config = replica_config(replica, NULL);
	struct replica_other_founding *other = replica->other_founding;
	if (replica->now_us < other->greeted_us + GREET_US || config == NULL)
		return;
	other->greeted_us = replica->now_us;
	for (unsigned k = 0; k < founders->n_members; k++)
		if (raft_config_find(config, founders->members[k].id) == NULL) {
			replica_send_hello(replica, founders->members[k].id);
			replica_tell_former(replica, founders->members[k].id);
		}
}
