#include "daemon/storage/promise.h"

#include "common/base/bytes.h"
#include "common/base/hash.h"

#include <errno.h>

#define TEMPORARY_FILE PROMISE_FILE DISK_TEMPORARY_SUFFIX /* the next start removes what a crash leaves */
#define FILE_SIZE 32u
#define CHECKED_SIZE 24u

static const uint8_t head[16] = {'R', 'A', 'F', 'T', 'K', 'V', 'P', 'M', 1}; /* magic, version, zeros */

static void encode_promise(uint8_t bytes[FILE_SIZE], uint64_t promise_us)
{
	memcpy(bytes, head, sizeof head);
	put_le64(bytes + sizeof head, promise_us);
	put_le64(bytes + CHECKED_SIZE, hash_bytes(bytes, CHECKED_SIZE));
}

static bool decode_promise(const uint8_t bytes[FILE_SIZE], uint64_t *ret_promise_us)
{
	uint8_t expected[FILE_SIZE];
	uint64_t promise_us = get_le64(bytes + sizeof head);
	encode_promise(expected, promise_us);
	if (memcmp(bytes, expected, FILE_SIZE) != 0)
		return false;
	*ret_promise_us = promise_us;
	return true;
}

static int read_promise(struct disk *disk, uint64_t *ret_promise_us)
{
	uint8_t bytes[FILE_SIZE + 1];
	int64_t n = disk->ops->read(disk, PROMISE_FILE, 0, bytes, sizeof bytes);
	if (n == -ENOENT) {
		*ret_promise_us = 0;
		return 0;
	}
	if (n < 0)
		return (int)n;
	return n == FILE_SIZE && decode_promise(bytes, ret_promise_us) ? 0 : -EBADMSG;
}

/* The new file is synced before it replaces the old one. */
static int write_promise(struct disk *disk, uint64_t promise_us)
{
	uint8_t bytes[FILE_SIZE];
	struct disk_job job = {.type = DISK_JOB_STREAM,
			       .lane = DISK_LANE_BACKGROUND,
			       .name = TEMPORARY_FILE,
			       .new_name = PROMISE_FILE,
			       .size = sizeof bytes,
			       .buf = bytes};
	encode_promise(bytes, promise_us);
	int r = disk->ops->run(disk, &job);
	job.type = DISK_JOB_SYNC;
	if (r == 0)
		r = disk->ops->run(disk, &job);
	job.type = DISK_JOB_RENAME;
	if (r == 0)
		r = disk->ops->run(disk, &job);
	return r;
}

int promise_begin(struct disk *disk, uint64_t promise_us, uint64_t *ret_promised_us)
{
	uint64_t promised_us = 0;
	int r = read_promise(disk, &promised_us);
	if (r == 0 && promise_us > promised_us)
		r = write_promise(disk, promise_us);
	if (r == 0)
		*ret_promised_us = promised_us;
	return r;
}

int promise_end(struct disk *disk, uint64_t promise_us)
{
	uint64_t promised_us = 0;
	int r = read_promise(disk, &promised_us);
	return r == 0 && promised_us > promise_us ? write_promise(disk, promise_us) : r;
}
