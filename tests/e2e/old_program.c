/*
 * A program that uses libreplicator. test_library.py compiles it with the replicator.h of the previous release.
 * It runs a single-member cluster, reads 18 times, adds two learners, takes a snapshot, and prints the library's events and status.
 */
#include "daemon/replicator/replicator.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static unsigned n_reads, n_restored;

static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	(void)arg, (void)index, (void)time_ms, (void)data, (void)size, (void)ticket;
}

static void refused(void *arg, uint64_t ticket, int why)
{
	(void)arg, (void)ticket, (void)why;
	abort();
}

static void readable(void *arg, uint64_t ticket)
{
	(void)arg, (void)ticket;
	n_reads++;
}

static void say(void *arg, const struct replicator_event *event)
{
	printf("%s %d %s: %s\n", (const char *)arg, event->level, event->name, event->text);
}

static int restore_begin(void *arg, uint64_t index)
{
	(void)arg, (void)index;
	return 0;
}

static void *snapshot_take(void *arg)
{
	(void)arg;
	return calloc(1, sizeof(bool));
}

/* Returns a one-byte snapshot: the first call gives that byte, and later calls return 0. */
static size_t snapshot_read(void *arg, void *snapshot, uint8_t *buf, size_t capacity)
{
	bool *is_read = snapshot;
	size_t n = *is_read ? 0 : 1;
	(void)arg, (void)capacity;
	buf[0] = 1;
	*is_read = true;
	return n;
}

static void snapshot_free(void *arg, void *snapshot)
{
	(void)arg;
	free(snapshot);
}

static int restore_feed(void *arg, const uint8_t *buf, size_t len)
{
	(void)arg, (void)buf, (void)len;
	return 0;
}

static int restore_end(void *arg, bool success)
{
	(void)arg;
	n_restored += success;
	return 0;
}

static struct {
	struct replicator_status status;
	char guard[8];
} seen = {.guard = "intact"};

static void turn(struct replicator *replicator)
{
	(void)poll(&(struct pollfd){.fd = replicator_fd(replicator), .events = POLLIN}, 1, 10);
	if (replicator_process(replicator) != 0)
		abort();
	replicator_get_status(replicator, &seen.status, sizeof seen.status);
}

static void work(struct replicator *replicator)
{
	for (unsigned k = 0; k < 18; k++) {
		while (replicator_read(replicator, 1) != 0)
			turn(replicator);
		while (n_reads == k)
			turn(replicator);
	}
	for (uint64_t id = 2; id <= 3; id++) {
		char peer[64];
		uint64_t index;
		(void)snprintf(peer, sizeof peer, "ipc:///nonexistent/%" PRIu64, id);
		const struct replicator_change change = {
			.type = REPLICATOR_ADD, .id = id, .stay_learner = true, .peer = peer, .client = ""};
		while (replicator_change(replicator, &change, &index) != 0)
			turn(replicator);
	}
	if (replicator_snapshot(replicator) != 0)
		abort();
	while (seen.status.snapshots == 0)
		turn(replicator);
	printf("status: id %" PRIu64 " role %u blank %d peers %u: %" PRIu64 " %" PRIu64 " guard %s\n", seen.status.id, seen.status.role,
	       seen.status.blank, seen.status.n_peers, seen.status.peers[0].id, seen.status.peers[1].id, seen.guard);
	struct replicator_metrics metrics;
	replicator_get_metrics(replicator, &metrics, sizeof metrics);
	printf("voters %u leased_reads %" PRIu64 " last peer %" PRIu64 "\n", seen.status.n_voters, seen.status.leased_reads,
	       metrics.peers[1].id);
}

int main(int argc, char **argv)
{
	const struct replicator_machine machine = {
		.size = sizeof machine,
		.apply = apply,
		.dropped = refused,
		.readable = readable,
		.unreadable = refused,
		.log = say,
		.snapshot_take = snapshot_take,
		.snapshot_read = snapshot_read,
		.snapshot_free = snapshot_free,
		.restore_begin = restore_begin,
		.restore_feed = restore_feed,
		.restore_end = restore_end,
	};
	static char arg[] = "log", message[REPLICATOR_MESSAGE_MAX];
	for (unsigned start = 0; start < 2; start++) {
		struct replicator *replicator = NULL;
		if (argc != 2 || replicator_new(1, argv[1], &machine, arg, &replicator, message) != 0) {
			printf("no start: %s\n", message);
			return 1;
		}
		if (start == 0)
			work(replicator);
		replicator_free(replicator);
	}
	printf("restored %u\n", n_restored);
	return 0;
}
