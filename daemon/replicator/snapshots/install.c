/*
 * Receives snapshots from a leader and loads them. Also loads the local snapshot at startup.
 *
 * The storage verifies a received file and makes it durable. Then the state machine loads it, and only then does the core drop the log. The
 * machine comes first because an intact file may still hold a wrong state, and a dropped log cannot be recovered.
 */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/snapshots/snapshots.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>

#define VERIFIED_FASTER 4u    /* blocks that are only verified, not loaded, are read 4 times faster */
#define REJECTED_DOUBLINGS 6u /* the pause before retrying a rejected snapshot doubles up to 6 times */
#define FULL_PAUSE_US 60000000u

/* The state machine's load ---------------------------------------------------------------------------- */

static int machine_result(int r)
{
	if (r == -EPROTONOSUPPORT)
		return STORAGE_E_VERSION;
	return r < 0 && r != -ENOMEM ? REPLICA_E_REJECTED : r;
}

/* Stops loading a snapshot into the state machine, if one is being loaded. The machine keeps its present state. */
static void drop_load(struct replicator *replica)
{
	if (replica->installing.load.index != 0)
		(void)replica->machine.restore_end(replica->machine_arg, false);
	replica->installing.load.index = 0;
}

/* Continues the state machine's partial load of this snapshot, or starts a new load. */
static int begin_load(struct replicator *replica, uint64_t index, uint64_t term)
{
	struct replica_load *load = &replica->installing.load;
	if (load->index == index && load->term == term)
		return 0;
	drop_load(replica);
	int r = machine_result(replica->machine.restore_begin(replica->machine_arg, index));
	*load = (struct replica_load){.index = r == 0 ? index : 0, .term = term};
	return r;
}

/* A member without a state joins sooner if each verified block goes to the state machine as it arrives. The installation later verifies
 * the whole file, but feeds only the remaining blocks. */
void replica_on_received_block(void *arg, const struct storage_received_block *block)
{
	struct replicator *replica = arg;
	struct replica_load *load = &replica->installing.load;
	if (block->is_first) {
		drop_load(replica);
		if (replica->applied > 0 || begin_load(replica, block->index, block->term) != 0)
			return;
	} else if (load->index != block->index || load->term != block->term || load->fed_until != block->begin) {
		return;
	}
	load->fed_until = block->end;
	load->fed_checksum = block->checksum;
	if (replica->machine.restore_feed(replica->machine_arg, block->payload, block->size) != 0)
		drop_load(replica); /* the error is not logged here, because installing the complete snapshot will hit it again */
}

void replica_apply_unless_restoring(struct replicator *replica)
{
	if (replica_is_restoring(replica) || replica->applied >= replica->status.commit)
		return;
	drop_load(replica);
	replica_apply(replica);
}

/* Receiving ------------------------------------------------------------------------------------------- */

static void expect_chunk(struct replicator *replica)
{
	replica->installing.receiving.retry_us = replica->now_us + 2 * replica->options.raft.election_timeout_max_us;
	replica->installing.receiving.is_lost = false;
}

/* On a slow link, lists of keys can queue up ahead of a chunk, with offers between them. Those offers arrive right after a list. */
void replica_record_key_list(struct replicator *replica)
{
	struct replica_receiving *receiving = &replica->installing.receiving;
	receiving->retry_us = max_u64(receiving->retry_us, replica->now_us + (replica->options.raft.heartbeat_us / 2));
}

/* The sender's offers share a connection with its chunks, so no offer arrives while a chunk is in flight, however slow the link is. */
static void record_offer(struct replicator *replica)
{
	struct replica_receiving *receiving = &replica->installing.receiving;
	receiving->is_lost |= receiving->index != 0 && replica->now_us >= receiving->retry_us;
}

/* Requests as many chunks as fit the receive buffer, but at least one. Further chunks would have to be sent again. */
static void request_chunks(struct replicator *replica)
{
	struct replica_receiving *receiving = &replica->installing.receiving;
	struct storage_snapshot_progress progress;
	storage_received(replica->storage, &progress);
	uint64_t limit = progress.offset + progress.room;
	receiving->requested = max_u64(receiving->requested, progress.offset);
	while (receiving->requested < receiving->total &&
	       (receiving->requested == progress.offset || receiving->requested + WIRE_CHUNK_BYTES_MAX <= limit)) {
		struct wire_message wire = replica_wire_message(replica, WIRE_SNAPSHOT_REQUEST, receiving->from);
		wire.snapshot_request.index = receiving->index;
		wire.snapshot_request.term = receiving->term;
		wire.snapshot_request.offset = receiving->requested;
		wire.snapshot_request.size = WIRE_CHUNK_BYTES_MAX;
		replica_send_wire(replica, &wire);
		receiving->requested += WIRE_CHUNK_BYTES_MAX;
		expect_chunk(replica);
	}
}

/* Gives up the transfer. `result` is the storage's reason, or 0 if it has none. */
static void receiving_end(struct replicator *replica, int result)
{
	if (result == STORAGE_E_FULL) {
		replica->installing.receive_after_us = replica->now_us + REPLICA_RETRY_US;
		replica->installing.full_until_us = replica->now_us + FULL_PAUSE_US;
	}
	replica->installing.receiving = (struct replica_receiving){0};
	drop_load(replica);
}

void replica_on_snapshot_chunk(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_receiving *receiving = &replica->installing.receiving;
	struct storage_snapshot_progress progress;
	size_t taken = 0;
	expect_chunk(replica); /* the wanted chunk may be waiting behind this one, even if this one is useless */
	if (receiving->index == 0 || wire->snapshot_chunk.index != receiving->index || wire->snapshot_chunk.term != receiving->term)
		return;
	storage_received(replica->storage, &progress);
	if (progress.phase != STORAGE_SNAPSHOT_WRITING || wire->snapshot_chunk.offset != progress.offset)
		return; /* the chunk is a duplicate, or an earlier chunk was lost */
	int r = storage_receive_write(replica->storage, wire->snapshot_chunk.offset, wire->snapshot_chunk.data, wire->snapshot_chunk.size,
				      &taken);
	if (r == 0) {
		receiving->stalled_us = UINT64_MAX;
		/* If the storage accepted only part of the chunk, the rest is requested again when the disk has caught up. */
		if (taken < wire->snapshot_chunk.size)
			receiving->requested = wire->snapshot_chunk.offset + taken;
		else
			request_chunks(replica);
		return;
	}
	if (r > 0)
		replica_log_lasting(replica, ABOUT(receiving->index, wire->from), LOG_WARNING, "snapshot-refused",
				    "discarded the snapshot of entry %ju from member %ju: %s", receiving->index, wire->from,
				    storage_result_name(r));
	if (r == STORAGE_E_VERSION)
		replica_fail_level(replica, 0);
	replica_stop_on_error(replica, r);
	receiving_end(replica, r); /* the leader's next offer restarts the transfer */
}

/* Loading --------------------------------------------------------------------------------------------- */

static const char *load_result_name(int r)
{
	if (r == REPLICA_E_REJECTED)
		return "the file is intact, but the state machine rejects the state in it";
	return r > 0 ? storage_result_name(r) : strerror(-r);
}

void replica_close_snapshot(struct replicator *replica)
{
	drop_load(replica);
	replica->installing.restoring.reader = snapshot_reader_free(replica->installing.restoring.reader);
}

/* Finishes loading a snapshot after its last block. On success the state machine holds the snapshot's state. */
static int restoring_end(struct replicator *replica)
{
	const struct replica_restoring *restoring = &replica->installing.restoring;
	int r = machine_result(replica->machine.restore_end(replica->machine_arg, true));
	replica->installing.load.index = 0;
	if (r == 0) {
		replica_clock_restore(replica, restoring->time_ms);
		replica->applied_ms = restoring->time_ms;
		replica->submitted.applied_runs = restoring->runs;
		replica->taking.known_index = restoring->info.index;
	}
	return r;
}

/* Feeds up to `limit` bytes of the snapshot to the state machine. Sets *ret_done, which begins as false, at the file's end. */
static int restoring_feed(struct replicator *replica, size_t limit, bool *ret_done)
{
	struct snapshot_reader *reader = replica->installing.restoring.reader;
	const struct replica_load *load = &replica->installing.load;
	for (size_t fed = 0; fed < limit && !*ret_done;) {
		const uint8_t *buf;
		size_t len;
		bool has_it = snapshot_reader_offset(reader) < load->fed_until;
		int r = snapshot_reader_next(reader, &buf, &len);
		if (r == 0 && len > 0 && !has_it)
			r = machine_result(replica->machine.restore_feed(replica->machine_arg, buf, len));
		if (r != 0)
			return r;
		/* The checksum shows whether the file on the disk has the blocks that the machine got during the transfer. */
		if (has_it && snapshot_reader_offset(reader) >= load->fed_until && snapshot_reader_checksum(reader) != load->fed_checksum)
			return STORAGE_E_CORRUPT;
		*ret_done = len == 0;
		fed += has_it ? len / VERIFIED_FASTER : len;
	}
	return 0;
}

/* Opens a snapshot, and reads its metadata. The caller closes it, whatever the result. */
static int restoring_open(struct replicator *replica, struct replica_receiving received)
{
	struct replica_restoring *restoring = &replica->installing.restoring;
	const uint8_t *meta;
	*restoring = (struct replica_restoring){.received = received};
	int r = snapshot_reader_new(replica->storage, received.index, &restoring->reader, &restoring->info, &meta);
	if (r != 0)
		return r;
	if (!snapshot_meta_decode_with_runs(meta, restoring->info.config_size, &restoring->time_ms, &restoring->runs, &restoring->config))
		return REPLICA_E_REJECTED;
	/* The configuration may need a higher level than the file's header says. */
	return restoring->config.level > replica->options.level_max ? STORAGE_E_VERSION : 0;
}

int replica_load_snapshot(struct replicator *replica, uint64_t index, struct raft_recovered *recovered, char *message)
{
	bool done = false;
	if (replica->machine.restore_begin == NULL) {
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "the data directory holds a snapshot, but the state machine of this program cannot load "
			       "snapshots");
		return -EOPNOTSUPP;
	}
	int r = restoring_open(replica, (struct replica_receiving){.index = index});
	if (r == 0)
		r = begin_load(replica, index, replica->installing.restoring.info.term);
	if (r == 0)
		r = restoring_feed(replica, SIZE_MAX, &done);
	if (r == 0)
		r = restoring_end(replica);
	if (r != 0) {
		replica_close_snapshot(replica);
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot load the snapshot of entry %ju: %s", index, load_result_name(r));
	}
	recovered->config = replica->installing.restoring.config;
	recovered->config_index = replica->installing.restoring.info.config_index;
	return r;
}

/* Installing ------------------------------------------------------------------------------------------ */

static struct raft_event installed_event(const struct replicator *replica)
{
	const struct replica_restoring *restoring = &replica->installing.restoring;
	return (struct raft_event){
		.type = RAFT_EVENT_SNAPSHOT_INSTALLED,
		.snapshot = {.index = restoring->received.index,
			     .term = restoring->received.term,
			     .leader_term = restoring->received.leader_term,
			     .config_index = restoring->info.config_index,
			     .config = &restoring->config},
	};
}

/* Returns false if the snapshot is stale, or if the log already has all its entries. */
static bool is_to_be_loaded(const struct replicator *replica, const struct raft_event *event)
{
	return raft_snapshot_check(replica->core, event) == RAFT_OK &&
	       raft_term_at(replica->core, event->snapshot.index) != event->snapshot.term;
}

/* Ignores offers of this snapshot for a while, and twice as long each time that it fails again. */
static void wait_after(struct replicator *replica, const struct replica_receiving *received)
{
	struct replica_rejected *rejected = &replica->installing.rejected;
	bool again = rejected->index == received->index && rejected->from == received->from;
	unsigned times = again ? rejected->times + 1 : 1;
	uint64_t pause_us = (uint64_t)REPLICA_RETRY_US << min_u64(times - 1, REJECTED_DOUBLINGS);
	*rejected = (struct replica_rejected){.index = received->index,
					      .from = received->from,
					      .times = times,
					      .term = received->leader_term,
					      .after_us = replica->now_us + pause_us};
	replica->installing.receive_after_us = replica->now_us + REPLICA_RETRY_US;
}

/* Handles a snapshot that could not be opened or loaded, and is already closed. The log and the state are unchanged. */
static void give_up(struct replicator *replica, int r)
{
	const struct replica_receiving *received = &replica->installing.restoring.received;
	struct replica_rejected *rejected = &replica->installing.rejected;
	uint64_t index = received->index, from = received->from;
	unsigned level = replica->installing.restoring.config.level;
	bool is_corrupted = r == STORAGE_E_CORRUPT || r == -EIO;
	if (r == REPLICA_E_REJECTED || r == -ENOMEM || is_corrupted)
		wait_after(replica, received);
	if (r == REPLICA_E_REJECTED) {
		(void)storage_snapshot_distrust(replica->storage, index); /* otherwise the next retry would load it again */
		replica_log_lasting(replica, ABOUT(index, from), LOG_CRIT, "snapshot-refused",
				    "the snapshot of entry %ju from member %ju arrived intact, but the state machine rejects the "
				    "state in it. This member's data is unchanged, and it requests a snapshot again in %ju s. "
				    "Member %ju may have faulty memory: restart that member, and test its memory if this happens "
				    "again",
				    index, from, (rejected->after_us - replica->now_us) / 1000000u, from);
		return;
	}
	replica_log_lasting(replica, ABOUT(index, from), LOG_WARNING, "snapshot-refused", "cannot install the snapshot of entry %ju: %s",
			    index, load_result_name(r));
	if (r == STORAGE_E_VERSION)
		replica_fail_level(replica, level > replica->options.level_max ? level : 0);
	if (is_corrupted) /* the local copy is received again */
		(void)storage_snapshot_drop(replica->storage, index);
	/* Only the first corrupted copy of a snapshot is replaced without a pause, because the disk may keep failing. */
	if (is_corrupted && rejected->times == 1)
		rejected->after_us = replica->installing.receive_after_us = replica->now_us;
}

/* Ends an installation, whatever its outcome. If the disk has no space, nothing changes, and the leader's next offer retries. */
static void conclude(struct replicator *replica, const struct raft_event *event, bool is_needed, int r)
{
	if (r == 0 && !is_needed) {
		/* The snapshot is not loaded, but the core learns from it that its entries are committed. */
		replica->installing.unloaded_index = event->snapshot.index;
		if (raft_snapshot_check(replica->core, event) == RAFT_OK && replica_has_space(replica, event))
			replica_notify_core(replica, event);
	}
	replica_close_snapshot(replica);
	if (r != 0 && r != -ENOENT) /* the storage may have deleted the file in favour of a newer one */
		give_up(replica, r);
}

/* Begins to load a snapshot whose file is durable here. */
static void install(struct replicator *replica, struct replica_receiving received)
{
	replica->installing.receiving = (struct replica_receiving){0};
	int r = restoring_open(replica, received);
	struct raft_event event = installed_event(replica);
	if (r == 0 && raft_snapshot_check(replica->core, &event) == RAFT_E_INVALID)
		r = REPLICA_E_REJECTED;
	bool is_needed = r == 0 && is_to_be_loaded(replica, &event);
	bool begins = is_needed && replica_has_space(replica, &event);
	if (begins) {
		storage_snapshot_abort(replica->storage); /* that is a snapshot of this member's own, older state */
		r = begin_load(replica, received.index, replica->installing.restoring.info.term);
	}
	if (begins && r == 0)
		replica->work_left = true;
	else
		conclude(replica, &event, is_needed, r);
}

/* If the state machine rejects the snapshot, nothing changes. Otherwise the core must accept it, too. */
static int finish(struct replicator *replica, const struct raft_event *event)
{
	uint64_t index = event->snapshot.index, applied_before = replica->applied;
	int r = restoring_end(replica);
	if (r == 0)
		replica_notify_core(replica, event);
	if (r != 0 || replica->failed != 0)
		return r;
	raft_assert(replica->status.base_index == index && replica->applied < index);
	replica->applied = index;
	replica->installing.rejected = (struct replica_rejected){0};
	replica->counted.installed++;
	/* The leader does not know of the installation yet, and may needlessly offer a newer snapshot. */
	replica->installing.receive_after_us = replica->now_us + replica->options.raft.election_timeout_min_us;
	replica_log_about(replica, ABOUT_ENTRY(index), LOG_NOTICE, "snapshot-installed", "installed the snapshot of entry %ju, term %ju",
			  index, event->snapshot.term);
	replica_complete_installed(replica, applied_before);
	return 0;
}

/* Loads the next chunk. Abandons the snapshot if the log has caught up meanwhile, or if this member leads. */
static void restoring_continue(struct replicator *replica)
{
	struct raft_event event = installed_event(replica);
	bool done = false, is_needed = is_to_be_loaded(replica, &event);
	int r = is_needed ? restoring_feed(replica, REPLICA_SNAPSHOT_CHUNK, &done) : 0;
	replica->work_left = true;
	if (is_needed && r == 0 && !done)
		return;
	if (done && replica_has_space(replica, &event))
		r = finish(replica, &event);
	conclude(replica, &event, is_needed, r);
}

/* True if the offered snapshot is already on the disk, but not installed. If the disk has an even newer snapshot, *offered is changed to
 * that one, because the leader may have nothing newer to offer until this member catches up. */
static bool is_on_disk(const struct replicator *replica, struct replica_receiving *offered)
{
	const struct replica_receiving *last = &replica->installing.restoring.received;
	struct storage_snapshot_info newest;
	if (!storage_snapshot_newest(replica->storage, &newest) || newest.index < offered->index)
		return false;
	if (newest.index > offered->index)
		*offered = newest.index == last->index && newest.term == last->term
				   ? *last
				   : (struct replica_receiving){.index = newest.index, .term = newest.term, .from = offered->from};
	return newest.term == offered->term;
}

/* True if this snapshot from this sender failed to load recently. A new term ends the pause, because a restarted sender may have written
 * a good snapshot of the same entry. */
static bool is_rejected(const struct replicator *replica, const struct replica_receiving *offered)
{
	const struct replica_rejected *rejected = &replica->installing.rejected;
	return rejected->index == offered->index && rejected->from == offered->from && rejected->term == offered->leader_term &&
	       replica->now_us < rejected->after_us;
}

/* True if a snapshot has recently filled the disk, and this one would do so again. The pause has an end, because a file system that
 * compresses its files can store more than the free space that it reports. */
static bool is_too_large(const struct replicator *replica, const struct replica_receiving *offered)
{
	struct disk *disk = replica->disk;
	return replica->now_us < replica->installing.full_until_us && disk->ops->free_bytes != NULL &&
	       disk->ops->free_bytes(disk) < offered->total;
}

void replica_on_snapshot_offer(struct replicator *replica, const struct replica_frame *frame)
{
	const struct wire_message *wire = &frame->wire;
	struct replica_receiving *receiving = &replica->installing.receiving;
	struct replica_receiving offered = {.index = wire->snapshot_offer.index,
					    .term = wire->snapshot_offer.term,
					    .total = wire->snapshot_offer.size,
					    .from = wire->from,
					    .leader_term = wire->term};
	uint64_t wanted = 0;
	record_offer(replica);
	if (replica->machine.restore_begin == NULL || replica_is_restoring(replica) || wire->term < replica_term(replica) ||
	    replica_leads(replica) || offered.index <= replica->status.commit)
		return;
	if (receiving->index == offered.index && receiving->term == offered.term) {
		receiving->from = wire->from;
		receiving->leader_term = wire->term;
		/* Update the snapshot's size, because the offer may come from a new sender whose file of the same snapshot differs. */
		receiving->total = offered.total;
		return; /* the offered snapshot is already being received, and lost chunks are requested again */
	}
	if (receiving->index > replica->status.commit && receiving->index < offered.index && replica->now_us < receiving->stalled_us)
		return; /* frequent new snapshots must not keep restarting the transfer */
	bool on_disk = is_on_disk(replica, &offered);
	if (is_rejected(replica, &offered))
		return;
	if (on_disk) {
		install(replica, offered);
		return;
	}
	if (replica->now_us < replica->installing.receive_after_us || is_too_large(replica, &offered))
		return;
	replica_drop_unloaded(replica);
	int r = storage_receive_begin(replica->storage, wire->snapshot_offer.index, wire->snapshot_offer.term, &wanted);
	if (r != -ENOMEM && r != -EINVAL)
		replica_stop_on_error(replica, r);
	if (r != 0)
		return; /* a busy or full storage is not fatal, because the leader repeats its offer */
	offered.requested = wanted;
	/* A leader sends a requested chunk within an election timeout, but sends nothing if it has deleted the file. */
	offered.stalled_us = wanted == 0 ? replica->now_us + replica->options.raft.election_timeout_min_us : UINT64_MAX;
	*receiving = offered;
	replica_log_about(replica, ABOUT(receiving->index, receiving->from), LOG_INFO, "snapshot-receive",
			  "receiving the snapshot of entry %ju, %ju bytes, from member %ju, starting at byte %ju", receiving->index,
			  receiving->total, receiving->from, wanted);
	request_chunks(replica);
}

void replica_tick_installing(struct replicator *replica)
{
	struct replica_receiving *receiving = &replica->installing.receiving;
	struct storage_snapshot_progress progress;
	if (replica_is_restoring(replica))
		restoring_continue(replica);
	if (receiving->index == 0)
		return;
	storage_received(replica->storage, &progress);
	if (progress.phase == STORAGE_SNAPSHOT_IDLE && progress.result == 0) {
		install(replica, *receiving);
	} else if (progress.phase == STORAGE_SNAPSHOT_IDLE) {
		receiving_end(replica, progress.result); /* the disk was full or the file was invalid; the leader will offer again */
	} else if (progress.phase != STORAGE_SNAPSHOT_WRITING || progress.waits) {
		expect_chunk(replica); /* the transfer continues when the disk has caught up */
	} else if (progress.offset >= receiving->total) {
		storage_receive_abort(replica->storage); /* this sender's file is shorter than what an earlier one has sent */
		receiving_end(replica, 0);
	} else {
		if (receiving->is_lost) {
			receiving->requested = progress.offset;
			receiving->stalled_us = replica->now_us;
		}
		request_chunks(replica);
	}
}

/* Aborts receiving a snapshot whose entries this member has already applied. The transfer would never end, because the leader stops
 * offering such a snapshot. The partial file would also block a local snapshot of the same entry. */
void replica_abort_obsolete_transfer(struct replicator *replica)
{
	struct storage_snapshot_progress progress;
	storage_received(replica->storage, &progress);
	if (progress.phase != STORAGE_SNAPSHOT_WRITING || progress.index > replica->applied)
		return;
	storage_receive_abort(replica->storage);
	receiving_end(replica, 0);
}

/* Deletes a received snapshot that was never loaded, because its state may be invalid. The snapshot is kept while it contains entries
 * that are not durable in the log, or while no other snapshot reaches the start of the log. */
void replica_drop_unloaded(struct replicator *replica)
{
	struct replica_installing *installing = &replica->installing;
	uint64_t older = 0, term;
	if (installing->unloaded_index == 0 || installing->unloaded_index > replica->applied)
		return;
	(void)storage_snapshot_keeps(replica->storage, &older, &term);
	if (installing->unloaded_index > replica->status.durable_index || older < replica->status.base_index)
		return;
	(void)storage_snapshot_drop(replica->storage, installing->unloaded_index);
	installing->unloaded_index = 0;
}
