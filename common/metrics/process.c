/* See process.h. */
#include "common/metrics/process.h"

#include "common/base/assert.h"
#include "common/base/clock.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

uint64_t metrics_resident_bytes(void)
{
	unsigned long long total = 0;
	unsigned long long resident = 0;
	FILE *file = fopen("/proc/self/statm", "re");
	if (file == NULL)
		return 0; /* /proc may be hidden by the sandbox: unknown is reported as 0 */
	if (fscanf(file, "%llu %llu", &total, &resident) != 2)
		resident = 0;
	(void)fclose(file); /* only read */
	return resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t metrics_cpu_us(void)
{
	struct rusage usage;
	if (getrusage(RUSAGE_SELF, &usage) < 0)
		return 0;
	return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000u +
	       (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

/* The kernel appends " (deleted)" to /proc/self/exe once the file is unlinked. Testing st_nlink for 0 instead would miss a file with
 * another hard link, or one on overlayfs. */
static bool executable_is_replaced(void)
{
	static const char suffix[] = " (deleted)";
	char path[PATH_MAX];
	const ssize_t size = readlink("/proc/self/exe", path, sizeof path), suffix_size = sizeof suffix - 1;
	return size > suffix_size && memcmp(path + size - suffix_size, suffix, sizeof suffix - 1) == 0;
}

void metrics_process(struct metrics_text *text, uint64_t started_us)
{
	static const struct metrics_family cpu = {"process_cpu_seconds_total", METRICS_COUNTER,
						  "User and system CPU time of the process."};
	static const struct metrics_family memory = {"process_resident_memory_bytes", METRICS_GAUGE,
						     "Resident memory of the process, 0 where /proc is hidden."};
	static const struct metrics_family start = {"process_start_time_seconds", METRICS_GAUGE,
						    "When the process started, in seconds since 1970."};
	static const struct metrics_family replaced = {"raftkv_executable_replaced", METRICS_GAUGE,
						       "1 if the program's file was replaced or deleted after its start."};
	uint64_t age_us = clock_us(CLOCK_MONOTONIC) - started_us;
	/* By today's wall clock: an hour that was set meanwhile moves it. In whole seconds: nobody reads two clocks at the
	 * same moment, and who watches for restarts takes every change for one. */
	uint64_t wall_us = clock_us(CLOCK_REALTIME);
	metrics_single_seconds(text, &cpu, metrics_cpu_us());
	metrics_single(text, &memory, metrics_resident_bytes());
	metrics_single(text, &start, (wall_us - age_us + 500000u) / 1000000u);
	metrics_single(text, &replaced, executable_is_replaced());
}
