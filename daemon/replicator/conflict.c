/*
 * Raises an alarm when the leader lacks entries that this member knows to be committed. Raft rules that out, so a voter must have forgotten
 * what it acknowledged, as it does when its machine is reverted to a disk snapshot. This member may then have the only copy of those
 * writes.
 *
 * The leader stops contradicting this log once it has compacted its own, and offers a snapshot instead. The alarm therefore does not
 * expire. It ends when this member commits another entry, which shows that a leader has all the earlier ones, or with a restart.
 */
#include "daemon/replicator/turn.h"

#include <syslog.h>

#define CERTAIN_US 500000U
#define SUSPECTED_TIMEOUTS 3U /* a leader repeats an unanswered AppendEntries after one election timeout */
#define LOG_US 1000000U

void replica_record_conflict(struct replicator *replica, uint64_t leader)
{
	struct replica_conflict *conflict = &replica->conflict;
	if (replica_conflict_index(replica) != 0)
		return;
	if (conflict->commit != replica->status.commit)
		*conflict = (struct replica_conflict){.commit = replica->status.commit};
	(void)replica_record_claim(replica, &conflict->claim, leader, CERTAIN_US,
				   SUSPECTED_TIMEOUTS * replica->options.raft.election_timeout_max_us);
}

uint64_t replica_conflict_index(const struct replicator *replica)
{
	const struct replica_conflict *conflict = &replica->conflict;
	return conflict->claim.is_certain && conflict->commit == replica->status.commit ? conflict->commit : 0;
}

/* A snapshot would replace this member's data. A comparison of state hashes would stop it, with the advice to discard them. */
bool replica_conflict_ignores(const struct replicator *replica, uint8_t type)
{
	const struct replica_conflict *conflict = &replica->conflict;
	return (type == WIRE_SNAPSHOT_OFFER || type == WIRE_CHECKPOINT) && conflict->commit == replica->status.commit &&
	       (conflict->claim.is_certain || replica->now_us < conflict->claim.until_us);
}

void replica_tick_conflict(struct replicator *replica)
{
	struct replica_conflict *conflict = &replica->conflict;
	if (replica_conflict_index(replica) == 0 || !replica_is_due(replica, &conflict->logged_us, LOG_US))
		return;
	replica_log_lasting(replica, ABOUT(conflict->commit, conflict->claim.from), LOG_CRIT, "log-conflict",
			    "the log of leader %ju contradicts entries that are committed here, so it lacks acknowledged writes. Keep this "
			    "member's copy, and do not restart it before you have a backup of it. Some member's disk was "
			    "probably rolled back; log_conflict in raft-kv(7) has the steps",
			    conflict->claim.from);
}
