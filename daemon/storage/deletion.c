/*
 * Detects that the files of a running member were deleted.
 *
 * Writes to a deleted file succeed, but do not survive a restart. The member must not exit either, because its memory may hold the only
 * copy of the data. So the storage freezes: it rejects entries as on a full disk, and no job is started or completed any more.
 * Files without data are simply created again.
 */
#include "daemon/storage/internal.h"

#include <string.h>

#define CHECK_INTERVAL_US 1000000u

/* Returns true and sets ret_name if a segment is missing. The newest segments are checked first. */
static bool find_missing_segment(const struct storage *storage, char *ret_name)
{
	for (size_t k = storage->n_segments; k-- > 0;) {
		segments_name(ret_name, storage->segments[k].sequence);
		if (storage->segments[k].named && storage->disk->ops->is_missing(storage->disk, ret_name))
			return true;
	}
	return false;
}

/* Returns true if a restart would find no snapshot for the entries that the log has compacted. */
static bool lacks_snapshots(const struct storage *storage, char *ret_name)
{
	for (size_t k = storage->n_snapshots; k-- > 0;) {
		snapshots_name(ret_name, storage->snapshots[k].info.index, "");
		if (!storage->disk->ops->is_missing(storage->disk, ret_name))
			return false;
	}
	return storage->n_snapshots > 0 && storage->base_index > 0;
}

bool deletion_check(struct storage *storage)
{
	char name[DISK_NAME_MAX + 1];
	if (storage_deleted_file(storage) != NULL)
		return true;
	if (storage->disk->ops->is_missing == NULL)
		return false;
	/* The marker of the newest segment may have been deleted too. A file of zeros under the segment's name still makes the next
	 * start treat the directory as corrupt. If it cannot be created, the directory itself is most likely gone. */
	if (find_missing_segment(storage, name))
		(void)storage->disk->ops->leave_stub(storage->disk, name);
	else if (!lacks_snapshots(storage, name))
		return false;
	memcpy(storage->deleted_file, name, sizeof name);
	return true;
}

static bool is_missing(const struct storage *storage, const char *name)
{
	return storage->disk->ops->is_missing != NULL && storage->disk->ops->is_missing(storage->disk, name);
}

void deletion_forget_spares(struct storage *storage)
{
	char name[DISK_NAME_MAX + 1];
	unsigned n_kept = 0;
	for (unsigned k = 0; k < storage->n_spares; k++) {
		segments_spare_name(name, storage->spares[k]);
		if (!is_missing(storage, name))
			storage->spares[n_kept++] = storage->spares[k];
	}
	storage->n_spares = n_kept;
}

/* A job in flight may be about to rename the marker. A log that is never idle gets its marker back with the next segment. */
static void restore_marker(struct storage *storage)
{
	struct disk_job job = {.type = DISK_JOB_STREAM, .lane = DISK_LANE_BACKGROUND, .buf = (const uint8_t *)""};
	segments_marker_name(job.name, storage->identity.incarnation, storage_newest_segment(storage)->sequence);
	if (storage->has_marker && storage->n_flights == 0 && storage->error == 0 && is_missing(storage, job.name))
		(void)storage->disk->ops->run(storage->disk, &job); /* The next poll tries again. */
}

void deletion_poll(struct storage *storage)
{
	if (storage->now_us < storage->deletion_check_us)
		return;
	storage->deletion_check_us = storage->now_us + CHECK_INTERVAL_US;
	if (!deletion_check(storage))
		restore_marker(storage);
}

const char *storage_deleted_file(const struct storage *storage)
{
	return storage->deleted_file[0] != '\0' ? storage->deleted_file : NULL;
}
