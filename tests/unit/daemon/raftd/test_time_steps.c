/*
 * Counts the automatic steps of the cluster time on hosts whose clocks wander as they do under NTP. Each step delays writes for a moment
 * and moves absolute expiry times, so steps must be rare.
 *
 * A host measures its error with some noise at each poll, and the kernel then removes a quarter of the measured error in each second. That
 * is faster than chrony or ntpd would correct it, and so needs more steps.
 */
#include "daemon/raftd/requests/expiry.c"

#include "tests/unit/daemon/replicator/replica_cluster.h"
#include "tests/unit/kv/store/kv_steps.h"

#include <stdio.h>

#define HOSTS 3u
#define HOURS 8u
#define HEARTBEAT_MS 500u
#define AWAKE_MS 3u /* the members run this long per heartbeat interval, which suffices for a query, its reply and a step */

struct time_service {
	const char *name;
	int64_t noise_us;  /* a measurement is wrong by up to this, in either direction */
	int64_t drift_ppm; /* so is the frequency of a clock */
	unsigned poll_s;   /* 0: the hosts have no time service */
	unsigned steps_max;
};

struct host_clock {
	int64_t error_us, pending_us, drift_ppm;
};

static int64_t either_way(uint64_t *seed, int64_t most)
{
	*seed = (*seed * 6364136223846793005U) + 1442695040888963407U;
	return (int64_t)((*seed >> 33) % (uint64_t)((2 * most) + 1)) - most;
}

static void wander(struct host_clock *clock, const struct time_service *service, unsigned second, uint64_t *seed)
{
	if (service->poll_s != 0 && second % service->poll_s == 0)
		clock->pending_us = either_way(seed, service->noise_us) - clock->error_us;
	int64_t corrected_us = clock->pending_us / 4;
	clock->pending_us -= corrected_us;
	clock->error_us += corrected_us + clock->drift_ppm;
}

/* Runs for a second, and steps the time as raftd does. Returns the sum of the steps. */
static int64_t run_second(struct replica_cluster *cluster, unsigned leader, const struct kv_store *store)
{
	const struct replicator_command command = {(const uint8_t *)"step", 4};
	int64_t moved_ms = 0;
	for (unsigned ms = 0; ms < 1000; ms += HEARTBEAT_MS) {
		cluster->now_us += (uint64_t)(HEARTBEAT_MS - AWAKE_MS) * 1000;
		cluster_run_ms(cluster, AWAKE_MS);
		struct replicator_status status = cluster_status(cluster, leader);
		assert_int_equal(status.role, RAFT_LEADER);
		int64_t step_ms = expiry_step_ms(&(struct expiry){0}, &status, store);
		if (step_ms != 0)
			assert_int_equal(
				replicator_step_time(cluster_node(cluster, leader)->replica, step_ms, &command, cluster->next_ticket++), 0);
		moved_ms += step_ms;
	}
	return moved_ms;
}

static void check_service(const struct time_service *service, uint64_t seed)
{
	struct bench bench = bench_new();
	struct replica_cluster *cluster = cluster_new(HOSTS);
	struct host_clock clocks[HOSTS];
	int64_t moved_ms = 0;

	cluster->options.raft.heartbeat_us = (uint64_t)HEARTBEAT_MS * 1000;
	cluster->options.raft.election_timeout_min_us = 3 * cluster->options.raft.heartbeat_us;
	cluster->options.raft.election_timeout_max_us = 4 * cluster->options.raft.heartbeat_us;
	cluster_start_all(cluster);
	unsigned leader = cluster_elect(cluster);
	cluster_run_ms(cluster, 5000);
	assert_true(cluster_status(cluster, leader).majority_heard);
	for (unsigned k = 0; k < HOSTS; k++)
		clocks[k] = (struct host_clock){.drift_ppm = k + 1 == leader ? -service->drift_ppm : either_way(&seed, service->drift_ppm)};
	for (unsigned second = 0; second < HOURS * 3600; second++) {
		for (unsigned k = 0; k < HOSTS; k++)
			wander(&clocks[k], service, second + (k * 7), &seed);
		/* NTP also adjusts the monotonic clock, so the leader's wall clock keeps its distance from the clock that all nodes share.
		 */
		for (unsigned k = 0; k < HOSTS; k++)
			cluster_node(cluster, k + 1)->wall_offset_ms = (clocks[k].error_us - clocks[leader - 1].error_us) / 1000;
		moved_ms += run_second(cluster, leader, bench.store);
	}
	uint64_t n_steps = cluster_status(cluster, leader).time_steps;
	printf("# %s: %llu steps in %u hours, of %lld ms together\n", service->name, (unsigned long long)n_steps, HOURS,
	       (long long)moved_ms);
	assert_in_range(n_steps, 0, service->steps_max);
	cluster_free(cluster);
	bench_free(&bench);
}

static void wandering_clocks_cause_few_steps(void **state)
{
	static const struct time_service services[] = {
		{.name = "a local time server", .noise_us = 500, .drift_ppm = 5, .poll_s = 64, .steps_max = 0},
		{.name = "a public time server", .noise_us = 10000, .drift_ppm = 5, .poll_s = 64, .steps_max = HOURS},
		{.name = "a public time server that is seldom asked",
		 .noise_us = 10000,
		 .drift_ppm = 20,
		 .poll_s = 2048,
		 .steps_max = 5 * HOURS},
		{.name = "no time server", .drift_ppm = 100, .steps_max = 0},
	};

	(void)state;
	for (size_t k = 0; k < sizeof services / sizeof *services; k++)
		check_service(&services[k], k + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(wandering_clocks_cause_few_steps)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
