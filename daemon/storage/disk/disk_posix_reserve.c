/*
 * Reserve files, which are deleted to free space when a write finds the disk full (see disk.h).
 *
 * Deleting a file frees nothing if a file system snapshot or `cp --reflink` shares its blocks. So reserve files with shared blocks are
 * recreated. This happens when the disk is opened, and after every rename that runs in the background.
 */
#include "daemon/storage/disk/disk_posix_internal.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* On a copy-on-write file system, a new file must leave this much space free, because even overwriting an existing file needs free
 * blocks there. */
#define MARGIN ((uint64_t)8 * 1024 * 1024)
/* The check for shared blocks examines only this many extents of a file. A reserve file has a few MiB, and seldom more extents. */
#define EXTENTS 16u

static void name_of(unsigned number, char ret_name[DISK_NAME_MAX + 1])
{
	(void)snprintf(ret_name, DISK_NAME_MAX + 1, DISK_RESERVE_NAME, number);
}

bool disk_posix_spend_reserve(struct posix_disk *disk)
{
	for (unsigned k = 0; k < DISK_RESERVES; k++) {
		char name[DISK_NAME_MAX + 1];
		name_of(k, name);
		int fd = openat(disk->directory, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
		if (fd < 0)
			continue;
		bool emptied = ftruncate(fd, 0) == 0; /* Truncate first, because XFS frees the blocks of an unlinked file only later. */
		(void)close(fd);
		bool removed = unlinkat(disk->directory, name, 0) == 0;
		if (!emptied && !removed)
			continue;
		/* btrfs frees the space only after a sync. A failed sync is ignored, because the retried write will show whether there
		 * is space. */
		(void)syncfs(disk->directory);
		return true;
	}
	return false;
}

bool disk_posix_has_room(const struct posix_disk *disk, uint64_t size)
{
	struct statvfs info;
	if (!disk->disk.copies_on_write || fstatvfs(disk->directory, &info) < 0)
		return true;
	return (uint64_t)info.f_bavail * info.f_frsize >= size + MARGIN;
}

/* Returns true if the file exists and shares blocks with another file. In that case *ret_size is the file's size. */
static bool is_shared(const struct posix_disk *disk, const char *name, uint64_t *ret_size)
{
	union {
		struct fiemap map;
		uint8_t buffer[sizeof(struct fiemap) + EXTENTS * sizeof(struct fiemap_extent)];
	} found = {.map = {.fm_length = FIEMAP_MAX_OFFSET, .fm_extent_count = EXTENTS}};
	struct stat info;
	bool shared = false;
	int fd = openat(disk->directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0)
		return false;
	if (fstat(fd, &info) == 0 && ioctl(fd, FS_IOC_FIEMAP, &found.map) == 0)
		for (unsigned k = 0; k < found.map.fm_mapped_extents; k++)
			shared |= (found.map.fm_extents[k].fe_flags & FIEMAP_EXTENT_SHARED) != 0;
	(void)close(fd);
	if (shared)
		*ret_size = (uint64_t)info.st_size;
	return shared;
}

void disk_posix_renew_reserve(struct posix_disk *disk, struct lane *lane)
{
	for (unsigned k = 0; disk->disk.copies_on_write && k < DISK_RESERVES; k++) {
		struct disk_job job = {.type = DISK_JOB_PREPARE};
		unsigned n_reserves;
		name_of(k, job.name);
		if (is_shared(disk, job.name, &job.size) && disk_posix_execute(disk, lane, &job, &n_reserves) < 0)
			return; /* The disk is too full to rewrite this reserve file. The next call tries again. */
	}
}
