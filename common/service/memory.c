#include "common/service/memory.h"

#include "common/base/assert.h"

#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>
#include <unistd.h>

/* Reads the process's cgroup path from the line "0::PATH". Returns false if the kernel does not use cgroup v2. */
static bool read_path(const char *file_name, char ret_path[PATH_MAX])
{
	static const char prefix[] = "0::/";
	char line[PATH_MAX];
	bool found = false;
	FILE *file = fopen(file_name, "re");

	while (file != NULL && !found && fgets(line, sizeof line, file) != NULL) {
		found = strncmp(line, prefix, sizeof prefix - 1) == 0;
		if (found)
			memcpy(ret_path, line + sizeof prefix - 2, sizeof line - (sizeof prefix - 2));
	}
	if (file != NULL)
		(void)fclose(file);
	if (found)
		ret_path[strcspn(ret_path, "\n")] = '\0';
	return found;
}

/* Reads the number in a cgroup's setting file. Returns UINT64_MAX if the cgroup has no such limit. */
static uint64_t read_limit(const char *hierarchy, const char *path, const char *setting)
{
	char name[2 * PATH_MAX];
	uint64_t limit = UINT64_MAX;

	if (snprintf(name, sizeof name, "%s%s/%s", hierarchy, path, setting) >= (int)sizeof name)
		return UINT64_MAX;
	FILE *file = fopen(name, "re");
	if (file == NULL)
		return UINT64_MAX; /* The root cgroup has no limit files. */
	if (fscanf(file, "%" SCNu64, &limit) != 1)
		limit = UINT64_MAX; /* The cgroup's setting file contains "max", which means unlimited. */
	(void)fclose(file);
	return limit;
}

static bool ends_with(const char *text, const char *end)
{
	size_t size = strlen(text);
	return size >= strlen(end) && strcmp(text + size - strlen(end), end) == 0;
}

uint64_t service_memory_from(const struct service_memory_places *places, unsigned sharing, enum service_memory_kind kind)
{
	char path[PATH_MAX];
	uint64_t memory = places->machine_bytes / sharing;

	raft_assert(sharing > 0);
	if (!read_path(places->membership, path))
		return memory;
	bool own = ends_with(path, ".service");
	for (;;) {
		uint64_t limit = read_limit(places->hierarchy, path, "memory.max");
		uint64_t high = kind == SERVICE_MEMORY_FAST ? read_limit(places->hierarchy, path, "memory.high") : limit;
		limit = high < limit ? high : limit;
		if (limit != UINT64_MAX && limit / (own ? 1 : sharing) < memory)
			memory = limit / (own ? 1 : sharing);
		char *slash = strrchr(path, '/');
		if (slash == NULL)
			return memory;
		*slash = '\0'; /* Continue with the parent cgroup. */
		own = false;
	}
}

uint64_t service_memory(unsigned sharing, enum service_memory_kind kind)
{
	struct sysinfo machine;
	int r = sysinfo(&machine);

	raft_assert(r == 0);
	uint64_t units = (uint64_t)machine.totalram + (kind == SERVICE_MEMORY_HARD ? machine.totalswap : 0);
	const struct service_memory_places places = {
		.membership = "/proc/self/cgroup", .hierarchy = "/sys/fs/cgroup", .machine_bytes = units * machine.mem_unit};
	return service_memory_from(&places, sharing, kind);
}

uint64_t service_memory_mapped(void)
{
	uint64_t pages = read_limit("/proc", "/self", "statm"); /* The first number in statm is the total size in pages. */

	return pages != UINT64_MAX ? pages * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
}

bool service_memory_can_map(uint64_t bytes)
{
	void *area = mmap(NULL, (size_t)bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (area == MAP_FAILED)
		return false;
	(void)munmap(area, (size_t)bytes);
	return true;
}
