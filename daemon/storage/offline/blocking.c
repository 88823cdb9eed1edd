/* See blocking.h. */
#include "daemon/storage/offline/blocking.h"

#include "common/base/clock.h"

#include <errno.h>
#include <poll.h>

#define POLL_TIMEOUT_MS 100 /* poll returns at least this often, so that the storage can check its timers. */

/* Waits until the disk has finished some work. Returns 0 or a negative errno. */
static int await_disk(struct storage *storage)
{
	struct pollfd fd = {.fd = storage_fd(storage), .events = POLLIN};
	int r = storage_process(storage, clock_us(CLOCK_MONOTONIC));
	if (r < 0)
		return r;
	if (poll(&fd, 1, POLL_TIMEOUT_MS) < 0 && errno != EINTR)
		return -errno;
	return storage_process(storage, clock_us(CLOCK_MONOTONIC));
}

int blocking_write_snapshot(struct storage *storage, const uint8_t *bytes, size_t size)
{
	int r = 0;
	for (size_t at = 0; r == 0 && at < size;) {
		size_t taken = 0;
		r = storage_snapshot_write(storage, bytes + at, size - at, &taken);
		at += taken;
		if (r == 0 && taken == 0)
			r = await_disk(storage);
	}
	return r;
}

int blocking_finish_snapshot(struct storage *storage)
{
	struct storage_snapshot_progress progress;
	int r = storage_snapshot_finish(storage);
	storage_snapshot_written(storage, &progress);
	while (r == 0 && progress.phase != STORAGE_SNAPSHOT_IDLE) {
		r = await_disk(storage);
		storage_snapshot_written(storage, &progress);
	}
	return r == 0 ? progress.result : r;
}

int blocking_await_durable(struct storage *storage, uint64_t seq)
{
	int r = 0;
	while (r == 0 && storage_durable_seq(storage) < seq)
		r = await_disk(storage);
	return r;
}
