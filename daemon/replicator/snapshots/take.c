/*
 * Takes snapshots, compacts the log up to them, and sends them to members that need compacted entries.
 *
 * The state machine freezes its state in constant time. The bytes are produced in chunks on the caller's thread, and written by the disk's
 * background worker. The threads share no state, so the simulator runs the same code.
 */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/snapshots/snapshots.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>

/* The pause between two chunks limits the write rate to 320 MiB/s, which leaves CPU and disk time for clients. */
#define PACE_US 800u

#define SENDING_KEEP_US 10000000u /* an idle snapshot file is closed after this time, so that its space can be freed */
/* This many blocks are verified for each chunk sent. A chunk holds fewer, so verification catches up if the receiver skips ahead. */
#define BLOCKS_PER_CHUNK 2u

static void taking_end(struct replicator *replica)
{
	if (replica->taking.snapshot != NULL)
		replica->machine.snapshot_free(replica->machine_arg, replica->taking.snapshot);
	replica->taking.snapshot = NULL;
}

static uint64_t log_bytes(const struct replicator *replica)
{
	struct storage_stats stats;
	storage_get_stats(replica->storage, &stats);
	return stats.log_bytes_since_snapshot + stats.queued_bytes;
}

void replicator_set_snapshot_limits(struct replicator *replica, uint64_t log_bytes, uint32_t log_percent)
{
	replica->options.snapshot_log_bytes = log_bytes;
	replica->options.snapshot_log_percent = log_percent;
}

static void replica_want_snapshot(struct replicator *replica)
{
	replica->taking.wanted = true;
	replica_wake(replica);
}

int replicator_snapshot(struct replicator *replica)
{
	int r = replica_enter(replica, false);
	if (r != 0)
		return r;
	if (replica->machine.snapshot_take == NULL)
		return -EOPNOTSUPP;
	if (!storage_has_room(replica->storage))
		return REPLICATOR_E_DISK_FULL;
	replica_want_snapshot(replica);
	return 0;
}

struct storage_snapshot_info replica_newest_snapshot(const struct replicator *replica)
{
	struct storage_snapshot_info newest = {0};
	(void)storage_snapshot_newest(replica->storage, &newest);
	return newest;
}

/* Returns the log's share of the disk. It grows with the state, so that the directory stays within a multiple of the state's size. */
static uint64_t log_share(const struct replicator *replica, uint64_t newest_bytes)
{
	return max_u64(newest_bytes / 100 * replica->options.snapshot_log_percent, replica->options.snapshot_log_bytes);
}

/* A snapshot is due up to a quarter beyond the share, depending on the member's id, so that members seldom write theirs at once. */
uint64_t replica_snapshot_due_bytes(const struct replicator *replica, uint64_t newest_bytes)
{
	uint64_t share = log_share(replica, newest_bytes);
	return share + (share / 16 * (replica->options.raft.id % 5));
}

static bool is_due(const struct replicator *replica)
{
	struct storage_snapshot_info newest = replica_newest_snapshot(replica);
	if (replica->applied <= newest.index)
		return false;
	if (newest.index < replica->status.base_index)
		return true; /* the snapshot that precedes the log is corrupted, so a restart would find no state */
	if (replica->taking.wanted || newest.index < replica->steps.damaged_at ||
	    (newest.index < replica->steps.damaged_until && replica->applied >= replica->steps.damaged_until))
		return true;
	if (storage_needs_compaction(replica->storage, replica->applied))
		return true; /* a snapshot is due early, because the disk may fill up before the log reaches its usual size limit */
	return log_bytes(replica) >= replica_snapshot_due_bytes(replica, newest.file_bytes);
}

/* A leader rejects proposals at twice the share. Followers allow a little more, so that the leader stops first. The log always fits if
 * no new snapshot could shorten it; the limit for uncommitted entries then bounds it. */
static enum replica_log_size measure_log(const struct replicator *replica)
{
	struct storage_snapshot_info newest = replica_newest_snapshot(replica);
	if (replica->applied <= newest.index)
		return REPLICA_LOG_FITS;
	uint64_t share = log_share(replica, newest.file_bytes), bytes = log_bytes(replica);
	if (bytes / 5 >= share / 2)
		return REPLICA_LOG_LIMIT;
	return bytes / 2 >= share ? REPLICA_LOG_LONG : REPLICA_LOG_FITS;
}

static bool is_retrying(const struct replica_taking *taking)
{
	return taking->no_space || taking->has_failed;
}

/* Every completed job of the background worker counts as progress. A snapshot ends with several syncs, and waits behind segment files.
 * The retries of a snapshot that keeps failing complete jobs, too, but they lead nowhere. */
static void record_progress(struct replicator *replica)
{
	struct storage_stats stats;
	storage_get_stats(replica->storage, &stats);
	if (stats.background_jobs != replica->taking.background_jobs && !is_retrying(&replica->taking))
		replica->snapshot_moved_us = replica->now_us;
	replica->taking.background_jobs = stats.background_jobs;
}

static void update_log_size(struct replicator *replica)
{
	enum replica_log_size before = replica->log_size;
	replica->log_size = measure_log(replica);
	if (before != REPLICA_LOG_FITS || replica->log_size == REPLICA_LOG_FITS)
		return;
	replica->snapshot_moved_us = replica->now_us;
	replica_log_lasting(replica, ABOUT_NOTHING, LOG_NOTICE, "log-outgrown",
			    "the log has reached its size limit: new entries wait until a snapshot is written");
}

_Static_assert(SNAPSHOT_META_SIZE_MAX + sizeof(struct snapshot_runs) + RAFT_CONFIG_KEYS_HEADER_SIZE + RAFT_CONFIG_KEYS_MAX <=
		       (size_t)REPLICA_SNAPSHOT_CHUNK,
	       "the chunk buffer holds the metadata");

/* Begins a snapshot. If memory or disk space is short, or a received snapshot is being removed, it is retried a second later. */
static void taking_begin(struct replicator *replica)
{
	struct replica_taking *taking = &replica->taking;
	uint64_t index = replica->applied;
	struct storage_snapshot_begin begin = {.index = index, .term = raft_term_at(replica->core, index)};
	const struct raft_config *config = raft_config_at(replica->core, index, &begin.config_index);
	begin.level = config != NULL ? config->level : RAFT_LEVEL_MIN;
	raft_assert(begin.term > 0);
	taking->retry_us = replica->now_us + REPLICA_RETRY_US;
	replica_abort_obsolete_transfer(replica);
	/* The snapshot's metadata is encoded into the chunk buffer, which is still unused. The storage copies the metadata. */
	begin.config = replica->chunk;
	begin.config_size = snapshot_meta_encode_with_runs(replica->applied_ms, &replica->submitted.applied_runs, config, replica->chunk);
	taking->snapshot = replica->machine.snapshot_take(replica->machine_arg);
	int r = taking->snapshot != NULL ? storage_snapshot_begin(replica->storage, &begin) : -ENOMEM;
	if (r != 0) {
		taking_end(replica);
		replica_stop_on_error(replica, r != -ENOMEM ? r : 0);
		return;
	}
	taking->begun_index = index;
	taking->filled = taking->taken = 0;
	taking->next_us = replica->now_us;
	taking->wanted = false;
	int level = is_retrying(taking) ? LOG_DEBUG : LOG_INFO;
	replica_log_about(replica, ABOUT_ENTRY(index), level, "snapshot", "writing a snapshot of the state after entry %ju", index);
}

static bool needs_chunk(const struct replica_taking *taking)
{
	return taking->snapshot != NULL && taking->taken == taking->filled;
}

uint64_t replica_taking_deadline_us(const struct replicator *replica)
{
	const struct replica_taking *taking = &replica->taking;
	if (needs_chunk(taking))
		return taking->next_us;
	/* A cluster of one member may have no other event that triggers the retry. */
	return is_retrying(taking) && taking->retry_us > replica->now_us ? taking->retry_us : UINT64_MAX;
}

static void abandon(struct replicator *replica)
{
	storage_snapshot_abort(replica->storage);
	taking_end(replica);
	replica->taking.retry_us = replica->now_us + REPLICA_RETRY_US;
	replica->taking.has_failed = replica->taking.wanted = true;
	replica_log_lasting(replica, ABOUT_ENTRY(replica->taking.begun_index), LOG_WARNING, "bad-machine",
			    "snapshot_read has failed, so the snapshot was discarded; retrying every second. The log grows meanwhile");
}

static bool produce_chunk(struct replicator *replica)
{
	struct replica_taking *taking = &replica->taking;
	taking->filled = replica->machine.snapshot_read(replica->machine_arg, taking->snapshot, replica->chunk, REPLICA_SNAPSHOT_CHUNK);
	if (replica->failed != 0)
		return false;
	if (taking->filled == REPLICATOR_SNAPSHOT_FAILED) {
		abandon(replica);
		return false;
	}
	if (taking->filled > (size_t)REPLICA_SNAPSHOT_CHUNK) {
		replica_log(replica, LOG_CRIT, "bad-machine",
			    "snapshot_read returned %zu for a buffer of %u bytes. This member stops; its data is intact", taking->filled,
			    REPLICA_SNAPSHOT_CHUNK);
		replica->failed = -EOVERFLOW;
		return false;
	}
	taking->taken = 0;
	taking->next_us = replica->now_us + (replica->log_size == REPLICA_LOG_FITS ? PACE_US : 0);
	return true;
}

/* Passes the current chunk of the snapshot to the storage, and produces the next one once the storage has accepted all of it. */
static void taking_feed(struct replicator *replica)
{
	struct replica_taking *taking = &replica->taking;
	size_t n = 0;
	int r;
	if (needs_chunk(taking) && (replica->now_us < taking->next_us || !produce_chunk(replica)))
		return;
	if (taking->taken < taking->filled) {
		r = storage_snapshot_write(replica->storage, replica->chunk + taking->taken, taking->filled - taking->taken, &n);
		taking->taken += n;
		if (n > 0 && taking->taken < taking->filled)
			replica->work_left = true; /* otherwise a timer or a completed write starts the next iteration */
	} else {
		replica_drop_unloaded(replica);
		r = storage_snapshot_finish(replica->storage);
		taking->finishing = true;
		taking_end(replica);
	}
	raft_assert(r <= 0); /* the caller has seen that the snapshot was not aborted */
	replica_stop_on_error(replica, r);
}

/* Finds the entry up to which the log can be compacted. Usually that is the last entry of the older of the two stored snapshots. The
 * newer snapshot is used if the log between the two snapshots is corrupted, or if disk space is short. */
static bool find_compaction_point(struct replicator *replica, uint64_t *ret_index, uint64_t *ret_term)
{
	struct storage_snapshot_info newest = replica_newest_snapshot(replica);
	bool skips_corruption = replica->steps.damaged_until != 0 && newest.index >= replica->steps.damaged_at;
	bool frees_space = newest.index == replica->taking.known_index && storage_needs_compaction(replica->storage, replica->applied);
	if (newest.index == 0 || (!skips_corruption && !frees_space))
		return storage_snapshot_keeps(replica->storage, ret_index, ret_term);
	*ret_index = newest.index;
	*ret_term = newest.term;
	return true;
}

static void compact(struct replicator *replica)
{
	uint64_t index, term;
	if (!find_compaction_point(replica, &index, &term))
		return;
	/* Wait until the entries are durable in the log, because otherwise the snapshot file would be their only copy. */
	if (index > replica->applied || index > replica->status.durable_index)
		return;
	/* After a start the log on the disk begins earlier than the core's, so the core may have nothing to drop. */
	int r = storage_compact(replica->storage, index, term);
	if (r != 0)
		replica->failed = r;
	if (r != 0 || index <= replica->status.base_index)
		return;
	if (index >= replica->steps.damaged_until)
		replica->steps.damaged_until = replica->steps.damaged_at = 0;
	raft_compact(replica->core, index);
	raft_get_own_status(replica->core, &replica->status);
	replica_log_about(replica, ABOUT_ENTRY(index), LOG_DEBUG, "compacted", "compacted the log; it begins after entry %ju", index);
}

static void on_aborted(struct replicator *replica, const struct storage_snapshot_progress *progress)
{
	if (progress->result != STORAGE_E_FULL)
		return; /* the snapshot was aborted because the leader sent a newer one, so no retry is needed */
	replica->taking.retry_us = replica->now_us + REPLICA_RETRY_US;
	if (!replica->taking.no_space)
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_WARNING, "snapshot-no-room",
				    "the disk has no space for a snapshot; retrying every second. Free some space");
	/* `wanted` forces a retry, because the log may be too small to make a snapshot due. */
	replica->taking.no_space = replica->taking.wanted = true;
}

static void check_finished(struct replicator *replica, const struct storage_snapshot_progress *progress)
{
	struct storage_snapshot_info newest;
	if (!replica->taking.finishing || progress->phase != STORAGE_SNAPSHOT_IDLE)
		return;
	replica->taking.finishing = false;
	/* An aborted snapshot also ends with the result 0. */
	if (progress->result != 0 || !storage_snapshot_newest(replica->storage, &newest) || newest.index != replica->taking.begun_index) {
		on_aborted(replica, progress);
		return;
	}
	replica->counted.snapshots++;
	replica->taking.known_index = replica->taking.begun_index;
	replica->taking.no_space = replica->taking.has_failed = false;
	/* The next snapshot may begin as soon as the log is large enough. */
	replica->taking.retry_us = replica->now_us;
	replica_log_about(replica, ABOUT_ENTRY(newest.index), LOG_INFO, "snapshot-durable", "wrote the snapshot of entry %ju, %ju bytes",
			  newest.index, newest.file_bytes);
}

void replica_tick_taking(struct replicator *replica)
{
	struct storage_snapshot_progress progress;
	if (replica->machine.snapshot_take == NULL)
		return;
	storage_snapshot_written(replica->storage, &progress);
	if (replica->taking.snapshot != NULL && progress.phase != STORAGE_SNAPSHOT_WRITING) {
		taking_end(replica); /* the storage has aborted the snapshot */
		on_aborted(replica, &progress);
	}
	check_finished(replica, &progress);
	/* The log is compacted before a snapshot begins, because the freed disk space may make the snapshot unnecessary. */
	compact(replica);
	if (replica->failed != 0)
		return;
	if (replica->taking.snapshot != NULL)
		taking_feed(replica);
	else if (progress.phase == STORAGE_SNAPSHOT_IDLE && !replica_is_restoring(replica) && replica->now_us >= replica->taking.retry_us &&
		 is_due(replica))
		taking_begin(replica);
	update_log_size(replica);
	if (replica->log_size != REPLICA_LOG_FITS)
		record_progress(replica);
}

/* Sending --------------------------------------------------------------------------------------------- */

/* The receiver of a snapshot sets the pace of the transfer and tracks the position, so the sender keeps only the open snapshot file. The
 * sender also verifies that file and replaces it with a new snapshot if it is corrupted, because the receiver would reject a corrupted file
 * forever. */

static void sending_end(struct replicator *replica)
{
	replica->sending.reader = snapshot_reader_free(replica->sending.reader);
}

/* Disks and checksumming file systems report corruption as EIO. */
static bool is_corruption(int r)
{
	return r == STORAGE_E_CORRUPT || r == -EIO;
}

static void replace_corrupted(struct replicator *replica, uint64_t index)
{
	const struct snapshot_reader *reader = replica->sending.reader;
	uint64_t offset = reader != NULL ? snapshot_reader_offset(reader) : 0;
	sending_end(replica);
	if (!storage_snapshot_distrust(replica->storage, index))
		return; /* another reader has the file open; the next request finds the corruption again */
	replica_log_about(replica, ABOUT_ENTRY(index), LOG_CRIT, "damaged",
			  "the file snapshot-%016jx is corrupt or unreadable at offset %ju. This member no longer sends it, and writes a "
			  "new snapshot",
			  index, offset);
	replica_want_snapshot(replica);
}

/* Opens the requested snapshot. A request for offset 0 reopens it, because the receiver may have rejected a file that was corrupted
 * meanwhile. Returns false if the snapshot is gone. */
static bool sending_open(struct replicator *replica, uint64_t index, uint64_t term, uint64_t offset)
{
	struct replica_sending *sending = &replica->sending;
	const uint8_t *config;
	if (sending->reader != NULL && sending->info.index == index && offset > 0)
		return sending->info.term == term;
	sending_end(replica);
	int r = snapshot_reader_new(replica->storage, index, &sending->reader, &sending->info, &config);
	if (is_corruption(r))
		replace_corrupted(replica, index);
	else if (r != 0)
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_INFO, "snapshot-gone", "cannot send the snapshot of entry %ju: %s", index,
				    r > 0 ? storage_result_name(r) : strerror(-r));
	return r == 0 && sending->info.term == term;
}

/* Verifies the file, at most up to `end`. A resumed transfer may send unverified chunks, but the receiver verifies them, too. */
static int verify_chunk(struct snapshot_reader *reader, uint64_t end)
{
	for (unsigned k = 0; k < BLOCKS_PER_CHUNK && snapshot_reader_offset(reader) < end; k++) {
		const uint8_t *buf;
		size_t len;
		int r = snapshot_reader_next(reader, &buf, &len);
		if (r != 0)
			return r;
	}
	return 0;
}

void replica_on_snapshot_request(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_sending *sending = &replica->sending;
	uint64_t offset = wire->snapshot_request.offset;
	size_t n = 0;
	if (!sending_open(replica, wire->snapshot_request.index, wire->snapshot_request.term, offset) || offset >= sending->info.file_bytes)
		return;
	sending->used_us = replica->now_us;
	uint32_t wanted = (uint32_t)min_u64(wire->snapshot_request.size, sending->info.file_bytes - offset);
	int r = snapshot_reader_raw(sending->reader, offset, replica->chunk_to_send, wanted, &n);
	if (r == 0)
		r = verify_chunk(sending->reader, offset + n);
	if (is_corruption(r)) {
		replace_corrupted(replica, sending->info.index);
		return;
	}
	if (r != 0 || n == 0) {
		replica_log_lasting(replica, ABOUT_NOTHING, LOG_ERR, "snapshot-unreadable",
				    "cannot read the snapshot of entry %ju at offset %ju: %s", sending->info.index, offset, strerror(-r));
		return;
	}
	struct wire_message chunk = replica_wire_message(replica, WIRE_SNAPSHOT_CHUNK, wire->from);
	chunk.snapshot_chunk.index = sending->info.index;
	chunk.snapshot_chunk.term = sending->info.term;
	chunk.snapshot_chunk.offset = offset;
	chunk.snapshot_chunk.total = sending->info.file_bytes;
	chunk.snapshot_chunk.size = (uint32_t)n;
	chunk.snapshot_chunk.data = replica->chunk_to_send;
	replica_send_wire(replica, &chunk);
}

void replica_tick_sending(struct replicator *replica)
{
	if (replica->sending.reader != NULL && replica->now_us >= replica->sending.used_us + SENDING_KEEP_US)
		sending_end(replica);
}

void replica_taking_fini(struct replicator *replica)
{
	taking_end(replica);
	sending_end(replica);
}
