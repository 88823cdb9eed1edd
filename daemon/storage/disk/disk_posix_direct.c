/*
 * Writes the log with O_DIRECT and O_DSYNC. A single system call writes and syncs a record, and the kernel copies nothing.
 *
 * Only whole pages are written, because a disk with 4096-byte sectors would have to read the sector before a smaller write. So the last
 * page of each write is kept in memory, and rewritten by the next write.
 *
 * If direct I/O does not work, the caller falls back to buffered writes, so correctness must not depend on this file.
 */
#include "daemon/storage/disk/disk_posix_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#define PAGE 4096u
#define NO_PAGE UINT64_MAX

/* Enables direct I/O only on ext4 and XFS. Other file systems may give weaker guarantees, or may not sync at all. */
int disk_posix_start_direct(struct posix_disk *disk, struct direct *direct)
{
	struct statfs info;
	if (fstatfs(disk->directory, &info) < 0)
		return -errno;
	unsigned long type = (unsigned long)info.f_type;
	if (type != EXT4_SUPER_MAGIC && type != XFS_SUPER_MAGIC)
		return 0;
	direct->page = aligned_alloc(PAGE, PAGE);
	return direct->page ? 0 : -ENOMEM;
}

void disk_posix_end_direct(struct direct *direct)
{
	free(direct->page);
	direct->page = NULL;
}

int disk_posix_direct_flags(struct direct *direct)
{
	direct->page_at = NO_PAGE;
	return direct->page ? O_RDWR | O_DIRECT | O_DSYNC : O_WRONLY;
}

/*
 * Reads the existing contents of the page in which a write starts. Uses the open write descriptor, because the process may have no free
 * descriptors.
 */
static int read_page(struct lane *lane, uint64_t at)
{
	ssize_t n = pread(lane->fd, lane->direct.page, PAGE, (off_t)at);
	return n == (ssize_t)PAGE ? 0 : -EINVAL;
}

static int write_parts(int fd, const struct iovec *parts, int n_parts, uint64_t at, uint64_t size)
{
	ssize_t n = pwritev(fd, parts, n_parts, (off_t)at);
	if (n < 0 && errno != EINTR)
		return -errno;
	return n == (ssize_t)size ? 0 : -EINVAL; /* After a short write, the caller writes all the data again. */
}

int disk_posix_write_direct(struct lane *lane, const struct disk_job *job)
{
	struct direct *direct = &lane->direct;
	uint64_t before = job->offset % PAGE;
	uint64_t at = job->offset - before;
	uint64_t end = job->offset + job->size;
	if (job->size == 0 || end % PAGE != 0)
		return -EINVAL;
	/* The first `head` bytes are copied to an aligned buffer, because they complete a partly written page or are an unaligned
	 * header. The other bytes are written in place, so they must be page-aligned in memory. Some disks reject unaligned addresses,
	 * and some kernels report that as a failed write. */
	uint64_t head = before > 0 || (uintptr_t)job->buf % PAGE != 0 ? PAGE - before : 0;
	if (job->size > head && (uintptr_t)(job->buf + head) % PAGE != 0)
		return -EINVAL;
	int r = before > 0 && direct->page_at != at ? read_page(lane, at) : 0;
	if (r < 0)
		return r;
	memcpy(direct->page + before, job->buf, head);
	direct->page_at = NO_PAGE;
	struct iovec parts[2] = {{.iov_base = direct->page, .iov_len = PAGE},
				 {.iov_base = (void *)(uintptr_t)(job->buf + head), .iov_len = job->size - head}};
	int first = head == 0;
	int n_parts = (job->size > head) + (head > 0);
	r = write_parts(lane->fd, parts + first, n_parts, at, end - at);
	if (r < 0)
		return r;
	if (job->size > head)
		memcpy(direct->page, job->buf + job->size - PAGE, PAGE);
	direct->page_at = end - PAGE;
	return 0;
}
