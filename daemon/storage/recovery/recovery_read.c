/*
 * Reads the files at startup, and handles unreadable sectors.
 *
 * An unreadable sector is treated like any other corruption, because checksumming file systems and dm-integrity report all corruption as a
 * permanent EIO. But a disconnected disk also reports EIO, for every read, and has lost nothing. So a page counts as corrupted only if the
 * disk can still read another part of the file, or another file (a small file may be a single page). The page is then replaced by bytes
 * that fail every checksum.
 *
 * An error may also be transient. So unreadable pages are read again before any repair. If that read succeeds, startup fails, and the
 * next start reads the whole log.
 */
#include "daemon/storage/recovery/recovery.h"

#include "common/base/assert.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define WINDOW_BYTES ((size_t)256 * 1024)
/* To test whether the disk still works, recovery reads this many offsets per file, and this many other files. */
#define PROBES 8u
#define TRIES 3u	     /* A page counts as corrupted after this many failed reads. */
#define UNREADABLE_BYTE 0xee /* Unreadable pages are filled with this byte, because no valid header begins with it. */

static bool can_read(struct disk *disk, const char *name, uint64_t offset)
{
	uint8_t byte;
	return disk->ops->read(disk, name, offset, &byte, sizeof(byte)) == sizeof(byte);
}

static bool can_read_some(struct disk *disk, const struct file *file)
{
	for (uint64_t k = 0; k < PROBES; k++)
		if (can_read(disk, file->name, file->size / PROBES * k))
			return true;
	return false;
}

bool recovery_reads_elsewhere(const struct recovery *recovery, const struct file *file)
{
	struct disk *disk = recovery->storage->disk;
	const struct files *files = &recovery->files;
	if (can_read_some(disk, file))
		return true;
	for (size_t k = 0; k < PROBES && k < files->count; k++)
		if (can_read_some(disk, &files->items[files->count - 1 - k]))
			return true;
	return false;
}

bool recovery_cannot_read(const struct recovery *recovery, const struct file *file, uint64_t offset, uint64_t size)
{
	for (size_t k = 0; k < recovery->n_unreadable; k++) {
		const struct unreadable *range = &recovery->unreadable[k];
		if (range->file == file && range->offset < offset + size && offset < range->offset + range->size)
			return true;
	}
	return false;
}

static int record_unreadable(struct recovery *recovery, const struct file *file, uint64_t offset, size_t size)
{
	if (recovery->n_unreadable == recovery->unreadable_capacity) {
		size_t capacity = recovery->n_unreadable > 0 ? recovery->n_unreadable * 2 : 16;
		struct unreadable *grown = reallocarray(recovery->unreadable, capacity, sizeof(*grown));
		if (!grown)
			return -ENOMEM;
		recovery->unreadable = grown;
		recovery->unreadable_capacity = capacity;
	}
	recovery->unreadable[recovery->n_unreadable++] = (struct unreadable){.file = file, .offset = offset, .size = size};
	return 0;
}

int recovery_read_again(struct recovery *recovery)
{
	struct disk *disk = recovery->storage->disk;
	recovery->window_file = NULL;
	for (size_t k = 0; k < recovery->n_unreadable; k++) {
		const struct unreadable *range = &recovery->unreadable[k];
		int64_t got = -EIO;
		for (unsigned tries = 0; tries < TRIES && got == -EIO; tries++)
			got = disk->ops->read(disk, range->file->name, range->offset, recovery->window, range->size);
		if (got != -EIO)
			return recovery_refuse_error(recovery, range->file->name, range->offset, -EIO);
	}
	return 0;
}

/* Reads a range page by page after an EIO, and fills unreadable pages with UNREADABLE_BYTE. Returns the number of bytes read into
 * recovery->window, or a negative errno. */
static int64_t read_around(struct recovery *recovery, const struct file *file, uint64_t offset, size_t want)
{
	struct disk *disk = recovery->storage->disk;
	size_t done = 0;
	if (offset >= file->size || !recovery_reads_elsewhere(recovery, file))
		return -EIO;
	if (want > file->size - offset)
		want = (size_t)(file->size - offset);
	while (done < want) {
		size_t page = FORMAT_PAGE - (size_t)((offset + done) % FORMAT_PAGE);
		size_t n = page < want - done ? page : want - done;
		int64_t got = disk->ops->read(disk, file->name, offset + done, recovery->window + done, n);
		if (got == -EIO) {
			memset(recovery->window + done, UNREADABLE_BYTE, n);
			int r = record_unreadable(recovery, file, offset + done, n);
			got = r < 0 ? r : (int64_t)n;
		}
		if (got <= 0)
			return got < 0 ? got : (int64_t)done;
		done += (size_t)got;
	}
	return recovery_reads_elsewhere(recovery, file) ? (int64_t)done : -EIO; /* The disk may have been disconnected during the loop. */
}

static int fill_window(struct recovery *recovery, const struct file *file, uint64_t offset, size_t want)
{
	struct disk *disk = recovery->storage->disk;
	if (recovery->window_capacity < want) {
		free(recovery->window);
		recovery->window_capacity = 0;
		recovery->window = malloc(want);
		if (!recovery->window)
			return -ENOMEM;
		recovery->window_capacity = want;
	}
	recovery->window_file = NULL;
	int64_t got = disk->ops->read(disk, file->name, offset, recovery->window, want);
	if (got == -EIO)
		got = read_around(recovery, file, offset, want);
	if (got < 0)
		return (int)got;
	recovery->window_file = file;
	recovery->window_offset = offset;
	recovery->window_length = (size_t)got;
	return 0;
}

int recovery_look(struct recovery *recovery, const struct file *file, uint64_t offset, size_t len, const uint8_t **ret_buf, size_t *ret_len)
{
	bool inside = recovery->window_file == file && offset >= recovery->window_offset &&
		      offset + len <= recovery->window_offset + recovery->window_length;
	if (!inside) {
		int r = fill_window(recovery, file, offset, len > WINDOW_BYTES ? len : WINDOW_BYTES);
		if (r < 0)
			return recovery_refuse_error(recovery, file->name, offset, r);
	}
	size_t skip = (size_t)(offset - recovery->window_offset);
	size_t have = recovery->window_length - skip;
	*ret_buf = recovery->window + skip;
	*ret_len = have < len ? have : len;
	return 0;
}
