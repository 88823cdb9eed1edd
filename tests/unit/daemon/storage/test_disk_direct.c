/*
 * Tests direct I/O (O_DIRECT): file contents and error handling must be the same as with buffered writes.
 *
 * This file replaces pwritev() to count direct writes and to inject failures. Only ext4 and XFS get direct writes, so on other file
 * systems only the contents are checked. KV_TEST_SEED=N repeats the random choices.
 */
#include "daemon/storage/disk/disk.h"
#include "tests/unit/daemon/storage/log_fixture.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#define DEADLINE_MS 10000
#define FILE_SIZE ((uint64_t)1024 * 1024)
#define PAGE 4096u
#define SECTOR 512u
#define WRITES 400u

enum failure { NONE, REFUSED, IN_PART, BROKEN };

static atomic_int next_failure;
static atomic_uint n_direct;

/* Replaces libc's pwritev(). Buffers that are not page-aligned fail, as they do on Linux 6.18 with dm-crypt and 4096-byte sectors. */
ssize_t pwritev(int fd, const struct iovec *parts, int n_parts, off_t offset)
{
	for (int i = 0; i < n_parts; i++)
		if ((uintptr_t)parts[i].iov_base % PAGE != 0)
			next_failure = BROKEN;
	enum failure failure = (enum failure)atomic_exchange(&next_failure, NONE);
	struct iovec part = {.iov_base = parts->iov_base, .iov_len = SECTOR};
	n_direct++;
	if (failure == REFUSED || failure == BROKEN) {
		errno = failure == REFUSED ? EINVAL : EIO;
		return -1;
	}
	if (failure == IN_PART)
		return syscall(SYS_pwritev, fd, &part, 1, offset, 0);
	return syscall(SYS_pwritev, fd, parts, n_parts, offset, 0);
}

struct fixture {
	char directory[256];
	struct disk *disk;
	bool is_direct;
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	const char *base = getenv("TMPDIR");
	struct statfs info;
	assert_non_null(f);
	(void)snprintf(f->directory, sizeof(f->directory), "%s/raft-direct-XXXXXX", base ? base : "/tmp");
	assert_non_null(mkdtemp(f->directory));
	assert_int_equal(statfs(f->directory, &info), 0);
	f->is_direct = info.f_type == EXT4_SUPER_MAGIC || info.f_type == XFS_SUPER_MAGIC;
	assert_int_equal(disk_posix_open(f->directory, &f->disk), 0);
	struct disk_job job = {.type = DISK_JOB_PREPARE, .lane = DISK_LANE_BACKGROUND, .name = "log", .size = FILE_SIZE};
	assert_int_equal(f->disk->ops->run(f->disk, &job), 0);
	next_failure = NONE;
	n_direct = 0;
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	f->disk->ops->close(f->disk);
	DIR *stream = opendir(f->directory);
	assert_non_null(stream);
	for (struct dirent *item = readdir(stream); item; item = readdir(stream))
		(void)unlinkat(dirfd(stream), item->d_name, 0); /* fails for . and .. */
	(void)closedir(stream);
	assert_int_equal(rmdir(f->directory), 0);
	free(f);
	return 0;
}

static int execute(struct fixture *f, const struct disk_job *job)
{
	struct disk_completion done;
	assert_int_equal(f->disk->ops->submit(f->disk, job), 0);
	while (f->disk->ops->take(f->disk, &done, 1) == 0) {
		struct pollfd ready = {.fd = f->disk->ops->fd(f->disk), .events = POLLIN};
		assert_int_equal(poll(&ready, 1, DEADLINE_MS), 1);
	}
	return done.error;
}

static int write_log(struct fixture *f, uint64_t offset, const uint8_t *buf, uint64_t size)
{
	struct disk_job job = {.type = DISK_JOB_WRITE, .lane = DISK_LANE_LOG, .name = "log", .offset = offset, .size = size, .buf = buf};
	return execute(f, &job);
}

static void check_contents(struct fixture *f, const uint8_t *expected)
{
	uint8_t *found = malloc(FILE_SIZE + 1);
	assert_non_null(found);
	assert_int_equal(f->disk->ops->read(f->disk, "log", 0, found, FILE_SIZE + 1), FILE_SIZE);
	for (uint64_t i = 0; i < FILE_SIZE; i++)
		if (found[i] != expected[i])
			fail_msg("byte %llu is %u, not %u", (unsigned long long)i, found[i], expected[i]);
	free(found);
}

static unsigned below(unsigned n)
{
	return (unsigned)(lrand48() % n);
}

static void start_choices(void)
{
	const char *given = getenv("KV_TEST_SEED");
	long seed = given ? strtol(given, NULL, 10) : (long)time(NULL);
	print_message("KV_TEST_SEED=%ld\n", seed);
	srand48(seed);
}

/* Writes as the log does: each write starts where the last record ended, and is padded to a page boundary. Some writes are synchronous,
 * as after a restart, and some use unaligned buffers. */
static void write_like_a_log(struct fixture *f, uint8_t *expected, unsigned n_writes)
{
	uint8_t *memory = aligned_alloc(PAGE, 16 * PAGE);
	assert_non_null(memory);
	uint64_t offset = 0;
	for (unsigned i = 0; i < n_writes; i++) {
		uint64_t length = SECTOR * (1 + below(below(2) ? 4 : 100));
		uint64_t size = length + (uint64_t)(-(offset + length) % PAGE);
		if (offset + size > FILE_SIZE)
			offset = 0;
		size = length + (uint64_t)(-(offset + length) % PAGE);
		uint8_t *buf = memory + offset % PAGE + (below(10) == 0 && size <= PAGE ? 8 : 0);
		memset(buf, 0, size);
		memset(buf, (int)(1 + i % 255), length);
		memcpy(expected + offset, buf, size);
		if (below(20) == 0) {
			struct disk_job job = {.type = DISK_JOB_WRITE, .lane = DISK_LANE_LOG, .name = "log", .offset = offset};
			job.size = size;
			job.buf = buf;
			assert_int_equal(f->disk->ops->run(f->disk, &job), 0);
		} else {
			assert_int_equal(write_log(f, offset, buf, size), 0);
		}
		if (below(20) == 0)
			check_contents(f, expected); /* also fills the page cache */
		offset += length;
	}
	free(memory);
}

static void files_hold_what_was_written(void **state)
{
	struct fixture *f = *state;
	uint8_t *expected = calloc(1, FILE_SIZE);
	assert_non_null(expected);
	start_choices();
	write_like_a_log(f, expected, WRITES);
	check_contents(f, expected);
	if (f->is_direct)
		assert_true(n_direct > WRITES / 2);
	else
		assert_int_equal(n_direct, 0);
	f->disk->ops->close(f->disk);
	assert_int_equal(disk_posix_open(f->directory, &f->disk), 0);
	check_contents(f, expected);
	free(expected);
}

/* After EINVAL or a short direct write, the disk falls back to buffered writes for good. */
static void a_rejected_direct_write_is_no_failure(void **state)
{
	struct fixture *f = *state;
	uint8_t *expected = calloc(1, FILE_SIZE);
	assert_non_null(expected);
	start_choices();
	for (enum failure failure = REFUSED; failure <= IN_PART; failure++) {
		write_like_a_log(f, expected, 5);
		next_failure = (int)failure;
		n_direct = 0;
		write_like_a_log(f, expected, 40);
		check_contents(f, expected);
		assert_int_equal(n_direct, f->is_direct ? 1 : 0);
		f->disk->ops->close(f->disk);
		assert_int_equal(disk_posix_open(f->directory, &f->disk), 0);
	}
	free(expected);
}

static void a_failure_is_final(void **state)
{
	struct fixture *f = *state;
	static uint8_t buf[PAGE];
	if (!f->is_direct)
		skip();
	assert_int_equal(write_log(f, 0, buf, sizeof(buf)), 0);
	next_failure = BROKEN;
	assert_int_equal(write_log(f, PAGE, buf, sizeof(buf)), -EIO);
	struct disk_job job = {.type = DISK_JOB_WRITE, .lane = DISK_LANE_LOG, .name = "log", .size = sizeof(buf), .buf = buf};
	assert_int_equal(f->disk->ops->submit(f->disk, &job), -EIO);
	assert_int_equal(n_direct, 2);
}

/* The writer must reopen its file after a rename. That must work even when the process has no spare file descriptors. */
static void a_write_needs_one_descriptor(void **state)
{
	struct fixture *f = *state;
	static uint8_t buf[PAGE];
	struct disk_job rename = {.type = DISK_JOB_RENAME, .lane = DISK_LANE_BACKGROUND, .name = "log", .new_name = "log"};
	struct disk_job write = {.type = DISK_JOB_WRITE, .lane = DISK_LANE_LOG, .name = "log", .buf = buf};
	struct rlimit old;
	int taken[64], n = 0;
	assert_int_equal(write_log(f, 0, buf, PAGE), 0);
	assert_int_equal(execute(f, &rename), 0);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &old), 0);
	struct rlimit few = {.rlim_cur = 64, .rlim_max = old.rlim_max};
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
	while (n < 64 && (taken[n] = dup(0)) >= 0)
		n++;
	write.offset = SECTOR;
	write.size = PAGE - SECTOR;
	int submitted = f->disk->ops->submit(f->disk, &write);
	struct pollfd done = {.fd = f->disk->ops->fd(f->disk), .events = POLLIN};
	int ended = poll(&done, 1, DEADLINE_MS);
	while (n > 0)
		(void)close(taken[--n]);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &old), 0);
	assert_int_equal(submitted, 0);
	assert_int_equal(ended, 1);
}

/* For records of any length, the log's buffer has the same page alignment as the file offset. */
static void the_log_gives_whole_pages_of_memory(void **state)
{
	struct fixture *f = *state;
	struct storage_options options = log_fixture_options(STORAGE_SEGMENT_SIZE_MIN);
	struct storage_state found;
	struct storage *storage = NULL;
	char message[STORAGE_MESSAGE_MAX];
	struct log_model *model = calloc(1, sizeof(*model));
	assert_non_null(model);
	assert_int_equal(storage_open(f->disk, &options, &storage, &found, message), 0);
	for (uint64_t seq = 1; seq <= 40; seq++) {
		struct log_write write = {.seq = seq, .term = 1, .n_entries = 1, .size = (uint32_t)seq * 500};
		assert_int_equal(log_fixture_append(storage, model, &write), 0);
		while (storage_durable_seq(storage) < seq) {
			struct pollfd ready = {.fd = storage_fd(storage), .events = POLLIN};
			assert_int_equal(storage_process(storage, 0), 0);
			assert_true(storage_durable_seq(storage) == seq || poll(&ready, 1, DEADLINE_MS) == 1);
		}
	}
	assert_true(!f->is_direct || n_direct >= 40);
	storage_free(storage); /* also closes the disk */
	free(model);
	assert_int_equal(disk_posix_open(f->directory, &f->disk), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(files_hold_what_was_written, setup, teardown),
		cmocka_unit_test_setup_teardown(a_rejected_direct_write_is_no_failure, setup, teardown),
		cmocka_unit_test_setup_teardown(a_failure_is_final, setup, teardown),
		cmocka_unit_test_setup_teardown(a_write_needs_one_descriptor, setup, teardown),
		cmocka_unit_test_setup_teardown(the_log_gives_whole_pages_of_memory, setup, teardown),
	};
	return cmocka_run_group_tests_name("disk_direct", tests, NULL, NULL);
}
