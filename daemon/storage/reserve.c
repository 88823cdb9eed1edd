/*
 * Manages the reserve files, which are deleted to make space for the log when the disk is full.
 *
 * A copy-on-write file system needs free space for every record, every rename, and the first write after a start. The disk layer gets
 * that space by deleting these files (disk.h). Clients' entries are then rejected until all reserve files exist again. The remaining
 * space is for terms, votes, and an orderly stop and start.
 */
#include "daemon/storage/internal.h"

#include "common/base/assert.h"

#include <errno.h>
#include <stdio.h>

#define ALL_RESERVES ((1u << DISK_RESERVES) - 1u)

static unsigned lowest(unsigned files)
{
	raft_assert(files != 0);
	return (unsigned)__builtin_ctz(files);
}

void reserve_recover(struct storage *storage)
{
	struct disk *disk = storage->disk;
	storage->reserves = 0;
	for (unsigned k = 0; disk->copies_on_write && k < DISK_RESERVES; k++) {
		char name[DISK_NAME_MAX + 1];
		uint8_t byte;
		(void)snprintf(name, sizeof(name), DISK_RESERVE_NAME, k);
		if (disk->ops->read(disk, name, 0, &byte, sizeof(byte)) == sizeof(byte))
			storage->reserves |= 1u << k;
	}
}

void reserve_spent(struct storage *storage, unsigned n)
{
	for (; n > 0 && storage->reserves != 0; n--) /* The disk layer deletes the lowest-numbered reserve file first. */
		storage->reserves &= storage->reserves - 1;
	storage->short_of_room = true;
	storage->retry_full_us = storage->now_us + FULL_RETRY_US;
}

bool reserve_tend(struct storage *storage)
{
	if (!storage->disk->copies_on_write || storage->reserves == ALL_RESERVES)
		return false;
	for (unsigned i = 0; i < storage->n_background; i++)
		if (storage->background[i].kind == BACKGROUND_RESERVE)
			return true;
	if (storage->now_us < storage->retry_full_us)
		return storage->short_of_room;
	struct storage_background background = {.kind = BACKGROUND_RESERVE, .spare = lowest(~storage->reserves & ALL_RESERVES)};
	/* Each reserve file is large enough for the largest log record. */
	uint64_t size = storage_record_max(storage) / FORMAT_PAGE * FORMAT_PAGE;
	struct disk_job job = {.type = DISK_JOB_PREPARE, .size = size};
	(void)snprintf(job.name, sizeof(job.name), DISK_RESERVE_NAME, background.spare);
	if (background_submit(storage, &background, &job))
		storage->n_segment_jobs++;
	return true;
}

void reserve_done(struct storage *storage, const struct storage_background *done, int error)
{
	if (error == -ENOSPC) {
		storage->short_of_room = true;
		storage->retry_full_us = storage->now_us + FULL_RETRY_US;
		return;
	}
	storage->reserves |= 1u << done->spare;
	if (storage->reserves == ALL_RESERVES)
		storage->short_of_room = false;
}
