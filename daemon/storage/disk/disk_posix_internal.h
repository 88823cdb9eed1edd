/*
 * What the files of the POSIX disk share: disk_posix.c (threads, the interface), disk_posix_jobs.c (what a job
 * does), disk_posix_direct.c (writing past the page cache), disk_posix_graves.c (what becomes of removed files) and
 * disk_posix_reserve.c (what is given up on a full disk).
 *
 * The threads share with the owner only the lanes' queues and a few fields, under one mutex; files and descriptors
 * belong to whoever opened them.  What this must not know: what the bytes mean.
 */
#ifndef RAFT_KV_DISK_POSIX_INTERNAL_H
#define RAFT_KV_DISK_POSIX_INTERNAL_H

#include "daemon/storage/disk/disk.h"

#include <pthread.h>
#include <semaphore.h>

#define READ_FILES 4u /* descriptors kept open for reading */

struct lane_job {
	struct disk_job job;
	uint64_t submitted_us;
	struct disk_completion completion;
};

/* How a lane writes past the page cache. */
struct direct {
	uint8_t *page;	  /* the one in which the last write ended; NULL: this lane, or this disk, writes as usual */
	uint64_t page_at; /* where it is in the file; UINT64_MAX: not known */
};

/* Jobs in order of submission: [taken, done) wait to be taken back, [done, submitted) to be executed. */
struct lane {
	struct posix_disk *disk;
	pthread_t thread;
	bool started;
	sem_t wake; /* once for each job, and once to stop. A condition would make the thread pass the mutex on with a system call, before it writes */
	struct lane_job jobs[DISK_JOBS_MAX];
	uint64_t taken;
	uint64_t done;
	uint64_t submitted;

	/* The thread's own: the file that it wrote last. */
	int fd;
	uint64_t fd_generation;
	char fd_name[DISK_NAME_MAX + 1];
	struct direct direct;
};

struct read_file {
	int fd;
	uint64_t used; /* when, by the count of reads; 0: not in use */
	char name[DISK_NAME_MAX + 1];
};

struct posix_disk {
	struct disk disk; /* first, so that a struct disk is one of these */
	int directory;
	int lock;
	int event;
	bool read_only;

	pthread_mutex_t mutex; /* for what follows, and the lanes' queues */
	int error;	       /* the first failure: final */
	bool stopping;
	uint64_t generation; /* changes with every name: descriptors found by name before are stale */
	struct lane lanes[DISK_LANES];
	uint64_t n_announced; /* times that something was written to event, or is about to be */

	/* Large files that were removed, by number: from the first that is still there to `dug`. */
	struct {
		pthread_t thread;
		bool started;
		pthread_cond_t wake;
		bool ending;		 /* all of them go at once, and then the thread does */
		pthread_mutex_t digging; /* held by who adds one; taken before the mutex */
		uint64_t dug;		 /* changes with both held */
	} graves;

	/* The owner's own. */
	uint64_t n_heard; /* of n_announced: read from event */
	struct read_file read_files[READ_FILES];
	uint64_t read_generation;
	uint64_t n_reads;
	unsigned n_read_pauses;			/* after reads that failed */
	void (*watch)(void *arg, uint64_t bytes, uint64_t bytes_max); /* NULL: nobody watches */
	void *watch_arg;
	uint64_t watched_bytes, watched_bytes_max;
};

void disk_posix_lock(struct posix_disk *disk);
void disk_posix_unlock(struct posix_disk *disk);
void disk_posix_close_fd(int *fd);
uint64_t disk_posix_generation(struct posix_disk *disk);
void disk_posix_change_generation(struct posix_disk *disk); /* what is known of open files may be wrong from now on */

/* For a lane that is to write past the page cache, if the file system is one that does it well. */
int disk_posix_start_direct(struct posix_disk *disk, struct direct *direct) __attribute__((warn_unused_result));
void disk_posix_end_direct(struct direct *direct);
/* For opening the next file that the lane writes. */
int disk_posix_direct_flags(struct direct *direct);
/* Writes to the lane's file, and syncs. Returns 0, negative errno, or -EINVAL if it has to be done as usual, with another descriptor. */
int disk_posix_write_direct(struct lane *lane, const struct disk_job *job) __attribute__((warn_unused_result));

/* From now on there is nothing of this name, if there was; the caller syncs the directory. Returns 0 or negative errno. */
int disk_posix_remove(struct posix_disk *disk, const char *name) __attribute__((warn_unused_result));
int disk_posix_start_graves(struct posix_disk *disk) __attribute__((warn_unused_result));
void disk_posix_end_graves(struct posix_disk *disk); /* after the lanes have ended */

/* disk_posix_reserve.c: removes one of the files that are there for this; false: there is none. */
bool disk_posix_spend_reserve(struct posix_disk *disk);
/* Replaces those of which others share the blocks. */
void disk_posix_renew_reserve(struct posix_disk *disk, struct lane *lane);
/* For another file of this size. Always true where overwriting needs no room: there, making the file tells. */
bool disk_posix_has_room(const struct posix_disk *disk, uint64_t size);

/* Does what the job says, without the mutex held. *ret_n_reserves: files that were removed for it. Returns 0 or negative errno. */
int disk_posix_execute(struct posix_disk *disk, struct lane *lane, const struct disk_job *job, unsigned *ret_n_reserves)
	__attribute__((warn_unused_result));

#endif
