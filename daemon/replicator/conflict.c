/*
 * Raises an alarm when the leader lacks entries that this member knows to be committed. Raft rules that out, so a voter must have forgotten
 * what it acknowledged, as it does when its machine is reverted to a disk snapshot. This member may then have the only copy of those
 * writes.
 *
 * Compactions and elections destroy the evidence, so the alarm does not expire, and is kept in a file. It ends by itself only when this
 * member commits another entry, which shows that a leader has all the earlier ones.
 */
#include "common/base/bytes.h"
#include "common/base/minmax.h"
#include "daemon/replicator/turn.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

#define CERTAIN_US 500000U
#define SUSPECTED_TIMEOUTS 3U /* a leader repeats an unanswered AppendEntries after one election timeout */
#define LOG_US 1000000U
#define COMPARED_AT_ONCE 64U
#define FILE_SIZE 16U
#define FOR_EVER UINT64_MAX

/* Detection ------------------------------------------------------------------------------------------- */

void replica_record_conflict(struct replicator *replica, uint64_t leader)
{
	struct replica_conflict *conflict = &replica->conflict;
	if (conflict->claim.is_certain)
		return;
	if (conflict->commit != replica->status.commit)
		*conflict = (struct replica_conflict){.commit = replica->status.commit};
	(void)replica_record_claim(replica, &conflict->claim, leader, CERTAIN_US,
				   SUSPECTED_TIMEOUTS * replica->options.raft.election_timeout_max_us);
}

/* Returns true if a log with this entry cannot contain the last committed one, because the terms in a log never decrease. */
static bool excludes_committed(const struct replicator *replica, uint64_t index, uint64_t term)
{
	uint64_t commit = replica->status.commit, own_term = raft_term_at(replica->core, commit);
	return index != 0 && ((index <= commit && term > own_term) || (index >= commit && term < own_term));
}

static bool differs_in_same_term(const struct raft_entry *own, const struct raft_entry *other)
{
	return own->term == other->term &&
	       (own->type != other->type || own->size != other->size || (own->size > 0 && memcmp(own->data, other->data, own->size) != 0));
}

/* A forgotten vote lets two leaders use one term, so Raft would take their entries for equal. Leaders seldom resend committed entries. */
static bool reuses_term(const struct replicator *replica, const struct wire_message *append)
{
	struct raft_entry own[COMPARED_AT_ONCE];
	uint64_t prev = append->append.prev_index, last = min_u64(prev + append->append.n_entries, replica->status.commit);
	uint32_t n = 0;

	for (uint64_t done = max_u64(prev, replica->status.base_index); done < last; done += n) {
		uint32_t wanted = (uint32_t)min_u64(last - done, COMPARED_AT_ONCE);
		if (storage_read(replica->storage, done + 1, wanted, WIRE_FRAME_SIZE_MAX / 2, own, &n) != 0)
			return false;
		for (uint32_t k = 0; k < n; k++)
			if (differs_in_same_term(&own[k], &append->append.entries[done - prev + k]))
				return true;
	}
	return false;
}

void replica_detect_conflict(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;

	if (frame->is_inferred || wire->term < replica_term(replica) || replica->conflict.commit == FOR_EVER)
		return;
	if (wire->type == WIRE_SNAPSHOT_OFFER && (excludes_committed(replica, wire->snapshot_offer.index, wire->snapshot_offer.term) ||
						  excludes_committed(replica, wire->snapshot_offer.term_start, wire->term)))
		replica_record_conflict(replica, wire->from);
	/* This cannot wait for a repetition, or end with a commit, because the leader's next entries would seem to fit. */
	if (wire->type == WIRE_APPEND && frame->sender == SENDER_MEMBER && reuses_term(replica, wire))
		replica->conflict = (struct replica_conflict){.claim = {.from = wire->from, .is_certain = true}, .commit = FOR_EVER};
}

/* Protection ------------------------------------------------------------------------------------------ */

uint64_t replica_conflict_index(const struct replicator *replica)
{
	const struct replica_conflict *conflict = &replica->conflict;
	return conflict->claim.is_certain && conflict->commit >= replica->status.commit ? max_u64(replica->status.commit, 1) : 0;
}

bool replica_conflict_ignores(const struct replicator *replica, uint8_t type)
{
	const struct replica_conflict *conflict = &replica->conflict;
	if (conflict->commit < replica->status.commit || (!conflict->claim.is_certain && replica->now_us >= conflict->claim.until_us))
		return false;
	/* The core protects only the entries that it knows to be committed, and a crash may have set its commit index back. */
	if (type == WIRE_APPEND || type == WIRE_VOTE_REPLY || type == WIRE_TIMEOUT_NOW)
		return conflict->commit > replica->status.commit;
	/* A snapshot would replace this member's data. A comparison of state hashes would stop it, with the advice to discard them. */
	return type == WIRE_SNAPSHOT_OFFER || type == WIRE_CHECKPOINT;
}

/* The file names the directory's incarnation, so that it does not apply after a recovery or a quarantine ---- */

int replica_conflict_start(struct replicator *replica, char *message)
{
	uint8_t bytes[FILE_SIZE];
	int64_t n = replica->disk->ops->read(replica->disk, REPLICA_CONFLICT_FILE, 0, bytes, sizeof bytes);

	if (n == -ENOENT || (n == FILE_SIZE && get_le64(bytes) != replica->incarnation))
		return 0;
	if (n < 0) {
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "cannot read the file \"" REPLICA_CONFLICT_FILE "\" in the data directory: %s", strerror((int)-n));
		return (int)n;
	}
	replica->conflict = (struct replica_conflict){
		.claim.is_certain = true, .commit = n == FILE_SIZE ? get_le64(bytes + 8) : FOR_EVER, .is_saved = true};
	return 0;
}

static void save(struct replicator *replica)
{
	uint8_t bytes[FILE_SIZE];

	put_le64(bytes, replica->incarnation);
	put_le64(bytes + 8, replica->conflict.commit);
	int r = replica_save_file(replica, REPLICA_CONFLICT_FILE, bytes, sizeof bytes);
	replica->conflict.is_saved = r == 0;
	if (r != 0)
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_CRIT, "log-conflict",
				    "cannot write the file \"" REPLICA_CONFLICT_FILE
				    "\" in the data directory: %s. Do not restart this member, or the leader may overwrite its data",
				    strerror(-r));
}

static void end_alarm(struct replicator *replica)
{
	const struct disk_job job = {.type = DISK_JOB_REMOVE, .lane = DISK_LANE_BACKGROUND, .name = REPLICA_CONFLICT_FILE};

	(void)replica->disk->ops->run(replica->disk, &job); /* After a failure, the disk reports the error for the log's next write. */
	replica->conflict = (struct replica_conflict){0};
}

void replica_tick_conflict(struct replicator *replica)
{
	struct replica_conflict *conflict = &replica->conflict;

	if (conflict->claim.is_certain && replica_conflict_index(replica) == 0)
		end_alarm(replica);
	if (!conflict->claim.is_certain || !replica_is_due(replica, &conflict->logged_us, LOG_US))
		return;
	if (!conflict->is_saved)
		save(replica);
	replica_log_lasting(replica, ABOUT(replica->status.commit, conflict->claim.from), LOG_CRIT, "log-conflict",
			    "a leader has contradicted entries that are committed here, so it lacks acknowledged writes. Keep this "
			    "member's copy. Some member's disk was probably rolled back%s",
			    replica_advice(replica, "; log_conflict in raft-kv-troubleshooting(7) has the steps", ""));
}
