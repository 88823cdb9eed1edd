/*
 * The narrow interface between the log and a disk, with two implementations: disk_posix.c (here) and the
 * simulated disk of tests/sim.
 *
 * All paths are plain file names within ONE directory, the member's data directory.  Synchronous calls are
 * for opening, recovery and reading; everything that must not block the loop is a job: submitted, executed in
 * order within its lane, completed later.  A failed write or sync is final: the disk reports the same
 * error for every later job of both lanes, and the member stops (a failed fsync is never retried: the kernel may have dropped the data).
 * The exception is -ENOSPC from PREPARE, STREAM and SYNC, which leaves the disk usable: the file they were about is
 * not, and its owner removes it.
 *
 * Where the file system copies what is overwritten, WRITE, RENAME and REMOVE need room as well. When there is none, the disk removes
 * one of the files DISK_RESERVE_NAME, the first that is there, and does the job once more.
 *
 * The owner thread makes all calls; completions are taken on it too.
 */
#ifndef RAFT_KV_DISK_H
#define RAFT_KV_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define DISK_NAME_MAX 63u
#define DISK_TEMPORARY_SUFFIX                                                                                          \
	".tmp" /* of files that are not finished, or removed; left behind by a crash, to be removed */
#define DISK_RESERVE_NAME "reserve-%u"
#define DISK_RESERVES 4u  /* numbered from 0 */
#define DISK_JOBS_MAX 22u /* submitted and not yet taken back, both lanes together */

enum disk_lane {
	DISK_LANE_LOG,	      /* the synced log writes: nothing else may wait in this lane */
	DISK_LANE_BACKGROUND, /* preparing and recycling segment files; snapshots */
	DISK_LANES,
};

enum disk_job_type {
	DISK_JOB_WRITE,	  /* write all of buf at offset of an existing file, and sync it (LOG lane) */
	DISK_JOB_PREPARE, /* make name a file of exactly `size` bytes of zeros, synced, directory synced: written
			   * out, not only allocated, so that later syncs change no metadata (BACKGROUND lane).
			   * Under a temporary name first: name exists only when it is complete.  -ENOSPC: cleaned up */
	DISK_JOB_RENAME,  /* rename name to new_name (replacing it), directory synced (either lane); onto itself: only
			   * the directory is synced */
	DISK_JOB_REMOVE, /* unlink name if it is there, directory synced (either lane); the room of a large file comes back
			   * a little later */
	DISK_JOB_STREAM, /* cut name at offset and add all of buf there; offset 0 creates it.  Not synced, but no more
			   * than `unwritten_max` bytes of the file have yet to reach the disk afterwards, so that the
			   * log's syncs do not wait for them (BACKGROUND lane).  -ENOSPC: the file stays, with part of buf or none,
			   * and pieces that were to follow fail alike */
	DISK_JOB_SYNC,	 /* fsync of name (BACKGROUND lane); the directory is not synced */
};

struct disk_job {
	enum disk_job_type type;
	enum disk_lane lane;
	uint64_t ticket; /* the caller's; comes back with the completion */
	char name[DISK_NAME_MAX + 1];
	char new_name[DISK_NAME_MAX + 1];
	uint64_t offset;
	uint64_t size;		/* PREPARE: of the file; WRITE, STREAM: bytes in buf */
	const uint8_t *buf;	/* WRITE, STREAM: unchanged and alive until the completion was taken */
	uint64_t unwritten_max; /* STREAM */
	bool is_empty;		/* RENAME: the file has no contents, so it is created again if somebody has deleted it */
	bool drops_cache;	/* STREAM: the file's full pages leave the page cache, up to the end of this piece */
};

struct disk_completion {
	uint64_t ticket;
	int error;	      /* 0 or negative errno */
	uint64_t duration_us; /* of the job's execution, for the sync latency metric */
	unsigned n_reserves;  /* files that were removed to make room for it */
};

#define DISK_NO_FILE UINT64_MAX /* size of what is no regular file: a folder, a symbolic link … */

struct disk;

struct disk_ops {
	void (*close)(struct disk *disk); /* waits for jobs under way; frees */

	/* Names of all regular files, and of what is none with DISK_NO_FILE for its size; calls visit for each. 0 or negative
	 * errno. */
	int (*list)(struct disk *disk, void (*visit)(void *arg, const char *name, uint64_t size), void *arg);
	/* Reads up to len bytes at offset. Returns the count (short at the end of the file) or negative errno. */
	int64_t (*read)(struct disk *disk, const char *name, uint64_t offset, uint8_t *buf, size_t len);
	/* Synchronous twin of every job type, for opening, recovery and closing, when no job is under way that is about the
	 * same file. */
	int (*run)(struct disk *disk, const struct disk_job *job);

	/* Copies the job (not buf). Returns 0, -EAGAIN when DISK_JOBS_MAX are outstanding, or the disk's final
	 * error. */
	int (*submit)(struct disk *disk, const struct disk_job *job);
	/* Takes up to max completions, per lane in order of submission. Never blocks. Returns the count. */
	size_t (*take)(struct disk *disk, struct disk_completion *ret, size_t max);
	/* A descriptor that is readable while completions may be waiting, or -1 (simulated disk). take() resets it. */
	int (*fd)(struct disk *disk);
	/* Age in microseconds of the oldest unfinished LOG-lane job, 0 when idle. */
	uint64_t (*oldest_job_age_us)(struct disk *disk);
	/* Bytes that are free for new files; UINT64_MAX: not known. NULL: never known. */
	uint64_t (*free_bytes)(struct disk *disk);
	/* True if the file certainly does not exist. NULL: nobody else can delete files on this disk. */
	bool (*is_missing)(struct disk *disk, const char *name);
	/* Creates and fsyncs a small file of zeros under the name of a deleted file. This works even after an I/O error has disabled all
	 * jobs, because the deletion may have caused that error. Returns 0 or a negative errno. The pointer is NULL if is_missing is. */
	int (*leave_stub)(struct disk *disk, const char *name);
};

struct disk {
	const struct disk_ops *ops; /* first member of every implementation */
	bool copies_on_write;	    /* overwriting may need room */
};

/* The POSIX disk: opens directory (which must exist: this never creates one), locks it against a second
 * process with flock on its file "lock" (created if missing), starts the lane threads. Returns 0;
 * -EWOULDBLOCK when another process holds the directory; any other negative errno. */
int disk_posix_open(const char *directory, struct disk **ret_disk) __attribute__((warn_unused_result));

/* From now on `read` is followed by a call, on the same thread, with the bytes read so far and the most that a start reads; NULL: no
 * longer. For a process that has to show while it starts that it does not hang. */
void disk_posix_watch_reads(struct disk *disk, void (*watch)(void *arg, uint64_t bytes, uint64_t bytes_max), void *arg);

/* Returns true if the directory or a file in it belongs to another user. ret_text then names the path, its owner, and the chown command
 * that repairs it. */
bool disk_posix_explain_owner(const char *directory, char *ret_text, size_t size);

/* disk_posix_open without lock and threads and for reading only (raftctl log, raftctl check): submit and run refuse with
 * -EROFS. */
int disk_posix_open_readonly(const char *directory, struct disk **ret_disk) __attribute__((warn_unused_result));

#endif
