/*
 * The disk interface over POSIX files: one thread per lane, completions through an eventfd, and one that removes large files.
 *
 * The threads share with the owner only the two queues below, under one mutex; files and descriptors belong to
 * whoever opened them.  What this must not know: what the bytes mean.
 */
#include "daemon/storage/disk/disk_posix_internal.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/thread.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#define LOCK_NAME "lock"
#define STUB_SIZE 4096u
#define READ_PAUSES_MAX 10u
#define READ_PAUSE_NS 100000000

static struct posix_disk *posix_of(struct disk *disk);

void disk_posix_lock(struct posix_disk *disk)
{
	int r = pthread_mutex_lock(&disk->mutex);
	raft_assert(r == 0);
}

void disk_posix_unlock(struct posix_disk *disk)
{
	int r = pthread_mutex_unlock(&disk->mutex);
	raft_assert(r == 0);
}

/* A file that could not be made for lack of room, or since we are leaving, changes nothing for the others. */
static bool is_final(const struct disk_job *job, int error)
{
	bool makes_file = job->type == DISK_JOB_PREPARE || job->type == DISK_JOB_STREAM || job->type == DISK_JOB_SYNC;
	if (makes_file && error == -ENOSPC)
		return false;
	return error < 0 && !(job->type == DISK_JOB_PREPARE && error == -ECANCELED);
}

/* Executes a job unless the disk has failed, and remembers if it does now. Without the mutex held. */
static int execute_once(struct posix_disk *disk, struct lane *lane, const struct disk_job *job,
			unsigned *ret_n_reserves)
{
	disk_posix_lock(disk);
	int r = disk->error;
	disk_posix_unlock(disk);
	if (r < 0)
		return r;
	r = disk_posix_execute(disk, lane, job, ret_n_reserves);
	if (is_final(job, r)) {
		disk_posix_lock(disk);
		if (disk->error == 0)
			disk->error = r;
		disk_posix_unlock(disk);
	}
	return r;
}

/* Lanes --------------------------------------------------------------------------------------------- */

/* Without the mutex, which the owner takes as soon as it wakes up. With it, n_announced was raised before. */
static void announce(const struct posix_disk *disk)
{
	uint64_t one = 1;
	ssize_t n = 0;
	do {
		n = write(disk->event, &one, sizeof(one));
	} while (n < 0 && errno == EINTR);
	raft_assert(n == (ssize_t)sizeof(one)); /* the counter cannot overflow: take() resets it */
}

static void *lane_main(void *arg)
{
	struct lane *lane = arg;
	struct posix_disk *disk = lane->disk;
	bool is_background = lane == &disk->lanes[DISK_LANE_BACKGROUND];
	for (;;) {
		while (sem_wait(&lane->wake) < 0)
			raft_assert(errno == EINTR);
		disk_posix_lock(disk);
		bool stops = lane->done == lane->submitted;
		struct lane_job *slot = &lane->jobs[lane->done % DISK_JOBS_MAX];
		disk_posix_unlock(disk);
		if (stops)
			break;
		uint64_t start = clock_us(CLOCK_MONOTONIC);
		unsigned n_reserves = 0;
		int error = execute_once(disk, lane, &slot->job, &n_reserves);
		uint64_t duration = clock_us(CLOCK_MONOTONIC) - start;
		if (is_background && error == 0 && slot->job.type == DISK_JOB_RENAME)
			disk_posix_renew_reserve(disk, lane);
		disk_posix_lock(disk);
		slot->completion = (struct disk_completion){
			.ticket = slot->job.ticket, .error = error, .duration_us = duration, .n_reserves = n_reserves};
		lane->done++;
		disk->n_announced++;
		disk_posix_unlock(disk);
		announce(disk);
	}
	disk_posix_close_fd(&lane->fd);
	return NULL;
}

static int start_lane(struct lane *lane, const char *name)
{
	int r = thread_start(&lane->thread, name, lane_main, lane);
	lane->started = r == 0;
	return r;
}

static int posix_submit(struct disk *base, const struct disk_job *job)
{
	struct posix_disk *disk = posix_of(base);
	struct lane *lane = &disk->lanes[job->lane];
	raft_assert(job->lane < DISK_LANES);
	raft_assert(memchr(job->name, '\0', sizeof(job->name)) && memchr(job->new_name, '\0', sizeof(job->new_name)));
	if (disk->read_only)
		return -EROFS;
	disk_posix_lock(disk);
	int r = disk->error;
	uint64_t outstanding = 0;
	for (unsigned i = 0; i < DISK_LANES; i++)
		outstanding += disk->lanes[i].submitted - disk->lanes[i].taken;
	if (r == 0 && outstanding >= DISK_JOBS_MAX)
		r = -EAGAIN;
	if (r == 0) {
		lane->jobs[lane->submitted % DISK_JOBS_MAX] =
			(struct lane_job){.job = *job, .submitted_us = clock_us(CLOCK_MONOTONIC)};
		lane->submitted++;
	}
	disk_posix_unlock(disk);
	if (r == 0)
		(void)sem_post(&lane->wake); /* without the mutex, which the thread takes as soon as it wakes up */
	return r;
}

static void close_read_files(struct posix_disk *disk)
{
	for (unsigned i = 0; i < READ_FILES; i++) {
		disk_posix_close_fd(&disk->read_files[i].fd);
		disk->read_files[i].used = 0;
	}
}

/* Resets the descriptor, unless everything announced was heard: most turns find nothing. An announcement may come a moment after its
 * completion was taken. Then the descriptor is reset by the call after that. */
static void hear(struct posix_disk *disk)
{
	uint64_t count = 0;
	if (disk->n_heard == disk->n_announced)
		return;
	ssize_t got = read(disk->event, &count, sizeof(count));
	raft_assert(got == (ssize_t)sizeof(count) || errno == EAGAIN || errno == EINTR);
	if (got > 0)
		disk->n_heard += count;
}

static size_t posix_take(struct disk *base, struct disk_completion *ret, size_t max)
{
	struct posix_disk *disk = posix_of(base);
	if (disk->read_only)
		return 0;
	size_t n = 0;
	bool more = false;
	disk_posix_lock(disk);
	hear(disk); /* first: whatever completes from here on announces itself again */
	for (unsigned i = 0; i < DISK_LANES; i++) {
		struct lane *lane = &disk->lanes[i];
		raft_assert(lane->taken <= lane->done && lane->done <= lane->submitted);
		for (; n < max && lane->taken < lane->done; lane->taken++)
			ret[n++] = lane->jobs[lane->taken % DISK_JOBS_MAX].completion;
		more = more || lane->taken < lane->done;
	}
	disk->n_announced += more;
	bool stale = disk->read_generation != disk->generation;
	disk->read_generation = disk->generation;
	disk_posix_unlock(disk);
	if (stale)
		close_read_files(disk); /* one of them may be the last thing that holds a removed file's room */
	if (more)
		announce(disk);
	return n;
}

static int posix_fd(struct disk *base)
{
	return posix_of(base)->event;
}

static uint64_t posix_free_bytes(struct disk *base)
{
	struct statfs info;
	if (fstatfs(posix_of(base)->directory, &info) < 0 || info.f_blocks == 0) /* 0: it has no limit, or names none */
		return UINT64_MAX;
	return (uint64_t)info.f_bavail * (uint64_t)info.f_frsize;
}

static bool posix_is_missing(struct disk *base, const char *name)
{
	struct stat info;
	return fstatat(posix_of(base)->directory, name, &info, AT_SYMLINK_NOFOLLOW) < 0 && errno == ENOENT;
}

static int posix_leave_stub(struct disk *base, const char *name)
{
	struct lane here = {.disk = posix_of(base), .fd = -1};
	struct disk_job job = {.type = DISK_JOB_PREPARE, .lane = DISK_LANE_BACKGROUND, .size = STUB_SIZE};
	unsigned n_reserves = 0;
	if (here.disk->read_only)
		return -EROFS;
	(void)snprintf(job.name, sizeof(job.name), "%s", name);
	return disk_posix_execute(here.disk, &here, &job, &n_reserves);
}

static uint64_t posix_oldest_job_age_us(struct disk *base)
{
	struct posix_disk *disk = posix_of(base);
	const struct lane *lane = &disk->lanes[DISK_LANE_LOG];
	uint64_t age = 0;
	disk_posix_lock(disk);
	if (lane->done < lane->submitted) {
		age = clock_us(CLOCK_MONOTONIC) - lane->jobs[lane->done % DISK_JOBS_MAX].submitted_us;
		age += age == 0; /* 0 means idle */
	}
	disk_posix_unlock(disk);
	return age;
}

/* Synchronous calls --------------------------------------------------------------------------------- */

static int posix_run(struct disk *base, const struct disk_job *job)
{
	struct posix_disk *disk = posix_of(base);
	struct lane here = {.disk = disk, .fd = -1};
	if (disk->read_only)
		return -EROFS;
	unsigned n_reserves = 0; /* the owner looks which are left */
	int r = execute_once(disk, &here, job, &n_reserves);
	disk_posix_close_fd(&here.fd);
	disk_posix_change_generation(disk); /* a lane may know the page that this wrote */
	return r;
}

static int posix_list(struct disk *base, void (*visit)(void *arg, const char *name, uint64_t size), void *arg)
{
	struct posix_disk *disk = posix_of(base);
	int fd = openat(disk->directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	DIR *stream = fdopendir(fd);
	if (!stream) {
		int r = -errno;
		(void)close(fd);
		return r;
	}
	int r = 0;
	for (;;) {
		struct stat info;
		errno = 0;
		const struct dirent *item = readdir(stream);
		if (!item) {
			r = -errno;
			break;
		}
		if (strlen(item->d_name) > DISK_NAME_MAX)
			continue;
		if (fstatat(dirfd(stream), item->d_name, &info, AT_SYMLINK_NOFOLLOW) < 0) {
			if (errno == ENOENT)
				continue; /* removed meanwhile */
			r = -errno;	  /* to pass over it would be to forget what is in it */
			break;
		}
		visit(arg, item->d_name, S_ISREG(info.st_mode) ? (uint64_t)info.st_size : DISK_NO_FILE);
	}
	(void)closedir(stream);
	return r;
}

/* A descriptor for reading, kept among the few that were used last. */
static int open_for_reading(struct posix_disk *disk, const char *name)
{
	uint64_t generation = disk_posix_generation(disk);
	if (disk->read_generation != generation)
		close_read_files(disk);
	disk->read_generation = generation;
	struct read_file *oldest = &disk->read_files[0];
	for (unsigned i = 0; i < READ_FILES; i++) {
		struct read_file *file = &disk->read_files[i];
		if (file->fd >= 0 && strcmp(file->name, name) == 0) {
			file->used = ++disk->n_reads;
			return file->fd;
		}
		if (file->used < oldest->used)
			oldest = file;
	}
	disk_posix_close_fd(&oldest->fd);
	oldest->used = 0;
	oldest->fd = openat(disk->directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (oldest->fd < 0)
		return -errno;
	oldest->used = ++disk->n_reads;
	(void)snprintf(oldest->name, sizeof(oldest->name), "%s", name);
	return oldest->fd;
}

static int64_t read_once(int fd, uint64_t offset, uint8_t *buf, size_t len)
{
	size_t done = 0;
	while (done < len) {
		ssize_t n = pread(fd, buf + done, len - done, (off_t)(offset + done));
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		if (n == 0)
			break;
		done += (size_t)n;
	}
	return (int64_t)done;
}

/* An error may pass, as when a disk is reached by another path. There are few pauses in all: they hold the owner up. */
static int64_t posix_read(struct disk *base, const char *name, uint64_t offset, uint8_t *buf, size_t len)
{
	static const struct timespec pause = {.tv_nsec = READ_PAUSE_NS};
	struct posix_disk *disk = posix_of(base);
	int fd = open_for_reading(disk, name);
	if (fd < 0)
		return fd;
	if (len > INT64_MAX || offset > INT64_MAX - len)
		return -EINVAL;
	int64_t got = read_once(fd, offset, buf, len);
	for (; got == -EIO && disk->n_read_pauses < READ_PAUSES_MAX; disk->n_read_pauses++) {
		(void)nanosleep(&pause, NULL);			    /* too short a pause does no harm */
		(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* so that the disk itself is asked */
		got = read_once(fd, offset, buf, len);
	}
	if (disk->watch && got >= 0) {
		disk->watched_bytes += (uint64_t)got;
		disk->watch(disk->watch_arg, disk->watched_bytes, disk->watched_bytes_max);
	}
	return got;
}

static void expect_reads(void *disk, const char *name, uint64_t size)
{
	(void)name;
	if (size != DISK_NO_FILE) /* each file is read once to verify it, and once to load it */
		posix_of(disk)->watched_bytes_max += 2 * size;
}

void disk_posix_watch_reads(struct disk *base, void (*watch)(void *arg, uint64_t bytes, uint64_t bytes_max), void *arg)
{
	if (watch != NULL && base->ops->list(base, expect_reads, base) != 0)
		return;
	posix_of(base)->watch = watch;
	posix_of(base)->watch_arg = arg;
}

/* Opening and closing ------------------------------------------------------------------------------- */

/* What was submitted to the LOG lane is still executed; a file under preparation is given up. */
static void posix_close(struct disk *base)
{
	struct posix_disk *disk = posix_of(base);
	disk_posix_lock(disk);
	disk->stopping = true;
	for (unsigned i = 0; i < DISK_LANES; i++)
		(void)sem_post(&disk->lanes[i].wake);
	disk_posix_unlock(disk);
	for (unsigned i = 0; i < DISK_LANES; i++) {
		struct lane *lane = &disk->lanes[i];
		if (lane->started)
			(void)pthread_join(lane->thread, NULL);
		raft_assert(!lane->started || lane->done == lane->submitted);
		(void)sem_destroy(&lane->wake);
		disk_posix_end_direct(&lane->direct);
	}
	disk_posix_end_graves(disk);
	(void)pthread_mutex_destroy(&disk->mutex);
	close_read_files(disk);
	disk_posix_close_fd(&disk->event);
	disk_posix_close_fd(&disk->directory);
	disk_posix_close_fd(&disk->lock); /* last: from here on another process may come in */
	free(disk);
}

static const struct disk_ops posix_ops = {
	.close = posix_close,
	.list = posix_list,
	.read = posix_read,
	.run = posix_run,
	.submit = posix_submit,
	.take = posix_take,
	.fd = posix_fd,
	.oldest_job_age_us = posix_oldest_job_age_us,
	.free_bytes = posix_free_bytes,
	.is_missing = posix_is_missing,
	.leave_stub = posix_leave_stub,
};

static struct posix_disk *posix_of(struct disk *disk)
{
	raft_assert(disk->ops == &posix_ops);
	return (struct posix_disk *)disk;
}

static int open_directory(const char *directory, bool read_only, struct posix_disk **ret_disk)
{
	struct posix_disk *disk = calloc(1, sizeof(*disk));
	if (!disk)
		return -ENOMEM;
	disk->disk.ops = &posix_ops;
	disk->read_only = read_only;
	disk->lock = -1;
	disk->event = -1;
	for (unsigned i = 0; i < READ_FILES; i++)
		disk->read_files[i].fd = -1;
	int r = pthread_mutex_init(&disk->mutex, NULL);
	raft_assert(r == 0); /* cannot fail for a plain mutex on Linux */
	for (unsigned i = 0; i < DISK_LANES; i++) {
		disk->lanes[i].disk = disk;
		disk->lanes[i].fd = -1;
		r = sem_init(&disk->lanes[i].wake, 0, 0);
		raft_assert(r == 0);
	}
	r = pthread_cond_init(&disk->graves.wake, NULL);
	raft_assert(r == 0);
	r = pthread_mutex_init(&disk->graves.digging, NULL);
	raft_assert(r == 0);
	disk->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (disk->directory < 0) {
		r = -errno;
		posix_close(&disk->disk);
		return r;
	}
	*ret_disk = disk;
	return 0;
}

static void note_file(void *arg, const char *name, uint64_t size)
{
	bool *blank = arg;
	*blank &= size == DISK_NO_FILE || strcmp(name, LOCK_NAME) == 0;
}

/* Where files are copied on write, overwriting needs room: XFS does so after `cp --reflink`. btrfs has a flag against it. New files
 * inherit the flag of their directory. Only a new directory gets it: an operator may have taken it away from an older one, and
 * files that have bytes keep what they are. */
static int know_file_system(struct posix_disk *disk)
{
	struct statfs info;
	bool blank = true;
	int flags = 0;
	if (fstatfs(disk->directory, &info) < 0)
		return -errno;
	unsigned long type = (unsigned long)info.f_type;
	disk->disk.copies_on_write = type == BTRFS_SUPER_MAGIC || type == XFS_SUPER_MAGIC;
	if (type != BTRFS_SUPER_MAGIC)
		return 0;
	int r = posix_list(&disk->disk, note_file, &blank);
	if (r < 0 || !blank || ioctl(disk->directory, FS_IOC_GETFLAGS, &flags) < 0)
		return r;
	flags |= FS_NOCOW_FL;
	(void)ioctl(disk->directory, FS_IOC_SETFLAGS, &flags); /* refused: the log works all the same */
	return 0;
}

static int start(struct posix_disk *disk)
{
	disk->lock = openat(disk->directory, LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (disk->lock < 0 || flock(disk->lock, LOCK_EX | LOCK_NB) < 0)
		return -errno;
	struct lane here = {.disk = disk, .fd = -1};
	int r = know_file_system(disk);
	if (r < 0)
		return r;
	disk_posix_renew_reserve(disk, &here);
	r = disk_posix_start_direct(disk, &disk->lanes[DISK_LANE_LOG].direct);
	if (r < 0)
		return r;
	disk->event = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (disk->event < 0)
		return -errno;
	r = start_lane(&disk->lanes[DISK_LANE_LOG], "disk-log");
	if (r == 0)
		r = start_lane(&disk->lanes[DISK_LANE_BACKGROUND], "disk-spare");
	if (r == 0)
		r = disk_posix_start_graves(disk);
	return r;
}

int disk_posix_open(const char *directory, struct disk **ret_disk)
{
	struct posix_disk *disk = NULL;
	int r = open_directory(directory, false, &disk);
	if (r < 0)
		return r;
	r = start(disk);
	if (r < 0) {
		posix_close(&disk->disk);
		return r;
	}
	*ret_disk = &disk->disk;
	return 0;
}

int disk_posix_open_readonly(const char *directory, struct disk **ret_disk)
{
	struct posix_disk *disk = NULL;
	int r = open_directory(directory, true, &disk);
	if (r < 0)
		return r;
	*ret_disk = &disk->disk;
	return 0;
}
