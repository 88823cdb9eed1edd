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
#include "daemon/replicator/members/members.h"

#define CERTAIN_US 1000000u /* one stray message proves nothing: it has to show again after this time, or later */
#define GREET_US 5000000u   /* members of the file that are not in the configuration are sent a hello this often */
#define TELL_US 1000000u    /* the other leader is told this often at most */

#define FAR (RAFT_RECOVERY_GAP / 2) /* both clusters may have grown since */
#define FORMER_CERTAIN_US 1000000u  /* one stray message proves nothing */
#define REFUSED_US 5000000u
#define FORMER_REPORT_US 1000000u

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

static void note_former(struct replica *replica, uint64_t peer)
{
	struct replica_former *former = replica->former;
	if (former->last_us == 0 || replica->now_us >= former->last_us + FORMER_KEPT_US)
		*former = (struct replica_former){.first_us = replica->now_us};
	former->last_us = replica->now_us;
	if (former->is_certain || replica->now_us < former->first_us + FORMER_CERTAIN_US)
		return;
	former->is_certain = true;
	replica_log_about(replica, (struct replica_about){.peer = peer}, 2, "former-data",
			  "the cluster was recovered without this member, which has the data from before. This member "
			  "refuses writes and reads. Stop it, put its data directory away, start it again, and add it "
			  "with 'raftctl member add'");
}

/* An entry that this member lacks, from after a recovery. */
static bool is_newer(const struct replica *replica, uint64_t index)
{
	return index > replica->status.last_index && index - replica->status.last_index >= FAR;
}

/* The core refused the entries of that leader. True: it leads a cluster that was recovered without this member. */
static bool replica_note_recovered_leader(struct replica *replica, const struct raft_message *message)
{
	if (!is_newer(replica, message->append.commit))
		return false;
	note_former(replica, message->from);
	return true;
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
	if (wire->type != WIRE_APPEND || wire->from_incarnation == replica->other_founding->leader_incarnation)
		return;
	if (replica->status.leader == wire->from && replica->status.hard_state.term == wire->term)
		replica->other_founding->leader_incarnation = wire->from_incarnation;
}

uint64_t replica_leader_directory(const struct replica *replica)
{
	if (replica->status.leader == RAFT_NO_MEMBER)
		return 0;
	return replica_leads(replica) ? replica->incarnation : replica->other_founding->leader_incarnation;
}

void replica_note_other_leader(struct replica *replica, const struct wire_message *wire)
{
	uint64_t own = replica_leader_directory(replica);
	bool differs = own != 0 && wire->term != 0 && wire->term != own;
	if (wire->not_a_member.config_index == 0 || differs)
		note(replica, wire->from);
}

/* A member that only the configuration file has may have such data: tells it. */
static void replica_tell_former(struct replica *replica, uint64_t id)
{
	uint64_t index = 0;
	if (replica_config(replica, &index) != NULL && index >= FAR && index <= replica->applying->commit)
		replica_tell_stranger(replica, index, replica_find_peer(replica, id), id);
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

/* Data from before a recovery ------------------------------------------------------------------------- */

/*
 * Members that come back with the data from before `raftctl recover`. They may be a majority of the old members, elect a leader, and
 * take the recovered cluster for a minority of theirs.
 *
 * `raftctl recover` lets the log continue RAFT_RECOVERY_GAP entries later. A leader or candidate that is so far behind what is committed
 * here has the data from before the recovery, because every leader has all committed entries (paper, section 5.4). Its messages do not
 * reach the core, and it is told the index of this configuration. From that it learns what it is: it serves nobody and takes no part in
 * elections until an operator has put its data away. So its followers have no leader, look for one, and are told as well.
 */

static bool is_named_sender(const struct replica *replica, const struct wire_message *wire)
{
	const struct raft_config_member *member = replica_find_member(replica, wire->from);
	return member != NULL && member->incarnation == wire->from_incarnation;
}

/* The last entry that the sender claims to know of; UINT64_MAX: it does not say. */
static uint64_t last_known(const struct wire_message *wire)
{
	if (wire->type == WIRE_VOTE_REQUEST)
		return wire->vote_request.last_index;
	if (wire->type != WIRE_APPEND)
		return UINT64_MAX;
	return wire->append.commit > wire->append.prev_index ? wire->append.commit : wire->append.prev_index;
}

static void report_former(struct replica *replica, uint64_t peer)
{
	if (replica->now_us < replica->former->reported_us + FORMER_REPORT_US)
		return;
	replica->former->reported_us = replica->now_us;
	replica_log_lasting(replica, (struct replica_about){.peer = peer}, 4, "former-data",
			    "ignored member %llu: it has the data from before this cluster was recovered. Stop it, put "
			    "its data directory away and start it again",
			    (unsigned long long)peer);
}

bool replica_refuse_former(struct replica *replica, const struct wire_message *wire)
{
	uint64_t index = 0, commit = replica->applying->commit;
	if (commit < FAR || last_known(wire) >= commit - FAR || is_named_sender(replica, wire))
		return false;
	(void)replica_config(replica, &index);
	replica->frames->n_stale++;
	replica->former->refused = wire->from;
	replica->former->refused_us = replica->now_us;
	report_former(replica, wire->from);
	replica_tell_stranger(replica, index, replica_find_peer(replica, wire->from), wire->from);
	return true;
}

bool replica_refused_lately(const struct replica *replica, uint64_t id)
{
	return replica->former->refused == id && replica->now_us < replica->former->refused_us + REFUSED_US;
}

bool replica_lets_others_ask(const struct replica *replica)
{
	return replica_is_former(replica) && replica->now_us < replica->former->last_us + FORMER_KEPT_US / 2;
}

bool replica_note_recovery(struct replica *replica, const struct wire_message *wire)
{
	uint64_t theirs = wire->not_a_member.config_index, own = 0;
	if (replica_config(replica, &own) == NULL || theirs == 0 || is_named_sender(replica, wire))
		return false;
	if (is_newer(replica, theirs))
		note_former(replica, wire->from);
	else if (own > theirs && own - theirs >= FAR)
		report_former(replica, wire->from);
	else
		return false;
	return true;
}
