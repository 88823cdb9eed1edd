/*
 * Detects that the files of a running member were deleted.
 *
 * Writes to a deleted file succeed, but do not survive a restart. The member must not exit either, because its memory may hold the only
 * copy of the data. So the storage freezes: it rejects entries as on a full disk, and no job is started or completed any more.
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

void deletion_poll(struct storage *storage)
{
	if (storage->now_us < storage->deletion_check_us)
		return;
	storage->deletion_check_us = storage->now_us + CHECK_INTERVAL_US;
	(void)deletion_check(storage);
}

const char *storage_deleted_file(const struct storage *storage)
{
	return storage->deleted_file[0] != '\0' ? storage->deleted_file : NULL;
}
