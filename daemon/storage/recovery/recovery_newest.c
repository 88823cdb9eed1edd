/*
 * Detects that the newest segments were deleted. A segment refers only to its predecessor, so the rest would look like a complete log.
 *
 * The evidence is the name of an empty file, the marker. It has the directory's incarnation and the sequence of the newest segment, and
 * changes after that segment has its name and before it gets a record. Releases up to 0.6 ignore the marker, so it is only a lower bound,
 * and means nothing if such a release has given the directory another incarnation.
 */
#include "daemon/storage/recovery/recovery.h"

#include <errno.h>
#include <string.h>

/* Returns the marker that applies to this log, or NULL. Without any segment the incarnation is unknown, and every marker applies. */
static const struct file *find_marker(const struct files *files, uint64_t incarnation)
{
	for (size_t k = files->count; k-- > 0;) {
		const struct file *file = &files->items[k];
		if (file->kind == FILE_MARKER && (files->n_segments == 0 || file->incarnation == incarnation))
			return file;
	}
	return NULL;
}

bool recovery_lacks_newest(const struct files *files, uint64_t incarnation, char *ret_name)
{
	const struct file *marker = find_marker(files, incarnation);
	if (marker == NULL || (files->n_segments > 0 && marker->number <= files->items[files->n_segments - 1].number))
		return false;
	segments_name(ret_name, marker->number);
	return true;
}

int recovery_check_newest(struct recovery *recovery)
{
	char name[DISK_NAME_MAX + 1];
	if (!recovery_lacks_newest(&recovery->files, recovery->storage->identity.incarnation, name))
		return 0;
	return recovery_refuse(recovery, STORAGE_E_CORRUPT, name, 0, RECOVERY_LACKS_NEWEST RECOVERY_ADVICE);
}

static int remove_other_markers(struct recovery *recovery, const struct file *kept)
{
	int r = 0;
	for (size_t k = 0; k < recovery->files.count && r == 0; k++) {
		const struct file *file = &recovery->files.items[k];
		struct disk_job job = {.type = DISK_JOB_REMOVE, .lane = DISK_LANE_BACKGROUND};
		memcpy(job.name, file->name, sizeof job.name);
		if (file->kind == FILE_MARKER && file != kept)
			r = recovery_run_job(recovery, &job);
	}
	return r;
}

int recovery_mark_newest(struct recovery *recovery)
{
	struct storage *storage = recovery->storage;
	const struct file *marker = find_marker(&recovery->files, storage->identity.incarnation);
	uint64_t newest = storage_newest_segment(storage)->sequence;
	struct disk_job job = {.type = DISK_JOB_STREAM, .lane = DISK_LANE_BACKGROUND, .buf = (const uint8_t *)""};
	segments_marker_name(job.name, storage->identity.incarnation, marker != NULL ? marker->number : newest);
	segments_marker_name(job.new_name, storage->identity.incarnation, newest);

	int r = marker == NULL ? storage->disk->ops->run(storage->disk, &job) : 0;
	if (r == -ENOSPC)
		return 0; /* A member must start on a disk without a free inode. Its next start tries again. */
	if (r < 0)
		return recovery_refuse_error(recovery, job.name, 0, r);
	storage->has_marker = true;
	job.type = DISK_JOB_RENAME;
	if (marker == NULL || marker->number != newest)
		r = recovery_run_job(recovery, &job);
	return r != 0 ? r : remove_other_markers(recovery, marker);
}
