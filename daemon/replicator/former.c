/*
 * Members that come back with the data from before `raftctl recover`. They may be a majority of the old members, elect a leader, and
 * take the recovered cluster for a minority of theirs.
 *
 * `raftctl recover` lets the log continue RAFT_RECOVERY_GAP entries later. A leader or candidate that is so far behind what is committed
 * here has the data from before the recovery, because every leader has all committed entries (paper, section 5.4). Its messages do not
 * reach the core, and it is told the index of this configuration. From that it learns what it is: it serves nobody and takes no part in
 * elections until an operator has put its data away. So its followers have no leader, look for one, and are told as well.
 */
#include "daemon/replicator/former.h"

#include "daemon/replicator/apply.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/peers.h"
#include "daemon/replicator/receive.h"

#include "daemon/transport/wire.h"

#define FAR (RAFT_RECOVERY_GAP / 2) /* both clusters may have grown since */
#define CERTAIN_US 1000000u	    /* one stray message proves nothing */
#define KEPT_US 60000000u	    /* members that no file names any more are told in turn */
#define REFUSED_US 5000000u
#define REPORT_US 1000000u

static bool is_named(const struct replica *replica, const struct wire_message *wire)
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

static void report(struct replica *replica, uint64_t peer)
{
	if (replica->now_us < replica->former->reported_us + REPORT_US)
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
	if (commit < FAR || last_known(wire) >= commit - FAR || is_named(replica, wire))
		return false;
	(void)replica_config(replica, &index);
	replica->frames->n_stale++;
	replica->former->refused = wire->from;
	replica->former->refused_us = replica->now_us;
	report(replica, wire->from);
	replica_tell_stranger(replica, index, replica_find_peer(replica, wire->from), wire->from);
	return true;
}

bool replica_refused_lately(const struct replica *replica, uint64_t id)
{
	return replica->former->refused == id && replica->now_us < replica->former->refused_us + REFUSED_US;
}

void replica_tell_former(struct replica *replica, uint64_t id)
{
	uint64_t index = 0;
	if (replica_config(replica, &index) != NULL && index >= FAR && index <= replica->applying->commit)
		replica_tell_stranger(replica, index, replica_find_peer(replica, id), id);
}

bool replica_is_former(const struct replica *replica)
{
	return replica->former->is_certain && replica->now_us < replica->former->last_us + KEPT_US;
}

bool replica_lets_others_ask(const struct replica *replica)
{
	return replica_is_former(replica) && replica->now_us < replica->former->last_us + KEPT_US / 2;
}

static void note(struct replica *replica, uint64_t peer)
{
	struct replica_former *former = replica->former;
	if (former->last_us == 0 || replica->now_us >= former->last_us + KEPT_US)
		*former = (struct replica_former){.first_us = replica->now_us};
	former->last_us = replica->now_us;
	if (former->is_certain || replica->now_us < former->first_us + CERTAIN_US)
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
	struct raft_status status;
	raft_get_own_status(replica->core, &status);
	return index > status.last_index && index - status.last_index >= FAR;
}

bool replica_note_recovered_leader(struct replica *replica, const struct raft_message *message)
{
	if (!is_newer(replica, message->append.commit))
		return false;
	note(replica, message->from);
	return true;
}

bool replica_note_recovery(struct replica *replica, const struct wire_message *wire)
{
	uint64_t theirs = wire->not_a_member.config_index, own = 0;
	if (replica_config(replica, &own) == NULL || theirs == 0 || is_named(replica, wire))
		return false;
	if (is_newer(replica, theirs))
		note(replica, wire->from);
	else if (own > theirs && own - theirs >= FAR)
		report(replica, wire->from);
	else
		return false;
	return true;
}
