/*
 * Opening: the snapshots, and whether they and the log make a whole.
 *
 * All of the newest one is verified, here or by the owner, who loads it: what the member starts from must be good. If it is
 * not, the one before may be, as long as the log still reaches back to it. That holds for one that the disk does not let us
 * read, too: disks and file systems with checksums report their own damage that way. A member that starts from the one before,
 * or from the log, has all that it ever promised: nobody counts a snapshot before the log begins behind it. It also holds for
 * one that is whole, but that the owner refuses, who has looked at the state in it and opened the directory once more. Of those
 * behind a good one only the headers are read: they are verified when they are needed.
 */
#include "daemon/storage/recovery/recovery.h"

#include "common/base/assert.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SNAPSHOT_TRIES 3u

/* A part that the disk never reads counts as damaged while it reads another part: see recovery_read.c. */
static struct snapshot_verdict verify(const struct recovery *recovery, struct file *file, enum snapshot_extent extent)
{
	struct snapshot_verdict verdict = {.result = -EIO};
	for (unsigned tries = 0; tries < SNAPSHOT_TRIES && verdict.result == -EIO; tries++)
		verdict = snapshot_verify(recovery->storage->disk, file->name, file->size, extent);
	if (verdict.result == -EIO && recovery_reads_elsewhere(recovery, file)) {
		verdict.result = STORAGE_E_CORRUPT;
		verdict.what = "the disk cannot read this offset";
		file->unreadable = true;
	}
	return verdict;
}

int recovery_verify_again(struct recovery *recovery)
{
	for (size_t i = recovery->files.n_segments; i < recovery->files.count; i++) {
		struct file *file = &recovery->files.items[i];
		if (!file->unreadable)
			continue;
		file->unreadable = false;
		(void)verify(recovery, file, SNAPSHOT_WHOLE);
		if (!file->unreadable)
			return recovery_refuse_error(recovery, file->name, 0, -EIO);
	}
	return 0;
}

static int read_snapshot(struct recovery *recovery, struct file *file)
{
	struct storage *storage = recovery->storage;
	bool is_spare = recovery->snapshot_index > 0; /* a newer one is good */
	bool is_verified_later = storage->options.verifies_newest;
	struct snapshot_verdict verdict =
		verify(recovery, file, is_spare || is_verified_later ? SNAPSHOT_HEADER : SNAPSHOT_WHOLE);
	const struct snapshot_header *header = &verdict.parser.header;
	if (verdict.result == -ENOMEM || verdict.result == STORAGE_E_VERSION)
		return recovery_refuse(recovery, verdict.result, file->name, verdict.parser.chain.offset, "%s",
				       verdict.what);
	if (verdict.result == 0 && header->cluster_id != storage->options.cluster_id && !storage->options.accepts_any_owner)
		return recovery_refuse(
			recovery, STORAGE_E_WRONG_CLUSTER, file->name, 0,
			"belongs to a cluster with another name. Check the cluster's name in the configuration, and the data directory");
	if (verdict.result == 0) {
		int r = recovery_check_level(recovery, file->name, 0, header->level);
		if (r != 0)
			return r;
	}
	if (verdict.result == 0 && header->index != file->number) {
		verdict.result = STORAGE_E_CORRUPT;
		verdict.what = "contains a different snapshot than its name says";
		verdict.parser.chain.offset = 0;
	}
	if (verdict.result != 0 && is_verified_later)
		return recovery_refuse(recovery, STORAGE_E_CORRUPT, file->name, 0, "%s", verdict.what);
	bool is_refused = verdict.result == 0 && storage->options.unusable_from > 0 &&
			  file->number >= storage->options.unusable_from &&
			  file->number <= storage->options.unusable_until;
	if (verdict.result == 0 && recovery->whole_index == 0)
		recovery->whole_index = file->number;
	if (is_refused) {
		verdict.result = STORAGE_E_CORRUPT;
		verdict.what = "the file is intact, but the state machine rejects the state in it";
		verdict.parser.chain.offset = 0;
	}
	struct storage_snapshot snapshot = {.damaged = verdict.result != 0,
					    .distrusted = is_refused,
					    .info = {.index = file->number,
						     .term = header->term,
						     .config_index = header->config_index,
						     .config_size = header->config_size,
						     .level = header->level,
						     .payload_bytes = verdict.parser.chain.payload_bytes,
						     .file_bytes = file->size}};
	if (snapshots_reserve(storage) < 0)
		return recovery_refuse_error(recovery, file->name, 0, -ENOMEM);
	snapshots_add(storage, &snapshot);
	/* Of damage to the bytes, which may mean that something is lost, rather than that the owner refuses what they say. */
	if (snapshot.damaged && (!recovery->damaged || (recovery->damage_is_state && !is_refused && !is_spare))) {
		recovery->damaged = file;
		recovery->damage = verdict;
		recovery->damage_is_state = is_refused;
	}
	if (verdict.result < 0 && !is_spare && !recovery->unread) {
		recovery->unread = file;
		recovery->unread_verdict = verdict;
	}
	if (!snapshot.damaged && !is_spare)
		recovery->snapshot_index = snapshot.info.index;
	return 0;
}

int recovery_read_snapshots(struct recovery *recovery)
{
	const struct file *newest = NULL;
	int r = 0;
	for (size_t i = recovery->files.count; i-- > recovery->files.n_segments && r == 0;) {
		struct file *file = &recovery->files.items[i]; /* the newest first */
		if (file->kind != FILE_SNAPSHOT)
			continue;
		newest = newest ? newest : file;
		r = read_snapshot(recovery, file);
	}
	/* They are read all the same: it may be another cluster's, or a newer program's, and it says who the members are. */
	if (r == 0 && newest && recovery->files.n_segments == 0)
		return recovery_refuse(recovery, STORAGE_E_CORRUPT, newest->name, 0,
				       "exists without any segment: the log is lost, including the member's term, vote and acknowledged "
				       "entries");
	return r;
}

int recovery_refuse_unread(struct recovery *recovery)
{
	return recovery_refuse_error(recovery, recovery->unread->name, recovery->unread_verdict.parser.chain.offset,
				     recovery->unread_verdict.result);
}

/* Does the log lead to the snapshot, or over it? */
static bool log_holds(const struct storage *storage, const struct storage_snapshot_info *info)
{
	if (info->index > storage_last_index(storage))
		return false;
	uint64_t term =
		info->index == storage->base_index ? storage->base_term : log_index_term(&storage->index, info->index);
	return term == info->term;
}

int recovery_judge_snapshots(struct recovery *recovery)
{
	struct storage *storage = recovery->storage;
	struct storage_state *state = recovery->state;
	struct storage_snapshot_info newest = {.index = 0};
	bool found = storage_snapshot_newest(storage, &newest);
	bool passed_over = recovery->damaged && recovery->damaged->number > newest.index;
	bool is_needed = storage->base_index > newest.index;
	/* The log ends before it: either it was never told to begin anew behind that snapshot, or what told it so was its last record
	 * and was cut like a torn one. Then the member would forget what it acknowledged, and what it writes from now on would be
	 * replaced by that snapshot if it is ever read again. Not so if it is whole and the owner refuses it: the log begins anew only
	 * behind one that the owner has taken, so it never did behind this one. */
	bool is_beyond =
		passed_over && !recovery->damage_is_state && recovery->damaged->number > storage_last_index(storage);
	/* That it cannot be read now does not mean that it is damaged. */
	if ((is_needed || is_beyond) && recovery->unread)
		return recovery_refuse_unread(recovery);
	if (is_needed && recovery->damaged)
		return recovery_refuse(
			recovery, STORAGE_E_CORRUPT, recovery->damaged->name, recovery->damage.parser.chain.offset,
			"%s, and the log begins after entry %" PRIu64 ": earlier entries are lost" RECOVERY_ADVICE,
			recovery->damage.what, storage->base_index);
	if (is_beyond)
		return recovery_refuse(
			recovery, STORAGE_E_CORRUPT, recovery->damaged->name, recovery->damage.parser.chain.offset,
			"%s, and the log ends before it, at %" PRIu64 ": later entries may be lost" RECOVERY_ADVICE,
			recovery->damage.what, storage_last_index(storage));
	if (is_needed)
		return recovery_refuse(recovery, STORAGE_E_CORRUPT, recovery->files.items[0].name, 0,
				       "the log begins after entry %" PRIu64
				       ", but no snapshot reaches that entry",
				       storage->base_index);
	if (passed_over)
		(void)snprintf(state->snapshot_damage, sizeof(state->snapshot_damage), "%s offset %" PRIu64 ": %s",
			       recovery->damaged->name, recovery->damage.parser.chain.offset, recovery->damage.what);
	if (!found)
		return 0;
	state->snapshot_index = newest.index;
	state->snapshot_term = newest.term;
	state->snapshot_beyond_log = !log_holds(storage, &newest);
	/* What the log's end means depends on whether this snapshot is good. */
	if (state->snapshot_beyond_log && storage->options.verifies_newest)
		return recovery_refuse(recovery, STORAGE_E_CORRUPT, recovery->files.items[0].name, 0,
				       "the log ends before the newest snapshot");
	return 0;
}
