#include "common/service/memory.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/files/text_file.h"

#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>
#include <unistd.h>

/* Where a version of cgroups keeps its memory limits. A host may use both versions, and then only one has the memory controller. */
struct cgroup_version {
	const char *controller; /* as /proc/self/cgroup names it; it is also the folder below the hierarchy's root */
	const char *max;	/* the file with the limit above which the kernel kills */
	const char *high;	/* the file with the limit above which the kernel throttles, or NULL */
};

static const struct cgroup_version versions[] = {
	{.controller = "", .max = "memory.max", .high = "memory.high"},
	{.controller = "memory", .max = "memory.limit_in_bytes"},
};

/* Reads the process's cgroup path from the line "ID:CONTROLLER:PATH". Returns false if there is no line for the controller. */
static bool read_path(const char *file_name, const struct cgroup_version *version, char ret_path[PATH_MAX])
{
	char line[PATH_MAX];
	bool found = false;
	FILE *file = fopen(file_name, "re");

	while (file != NULL && !found && fgets(line, sizeof line, file) != NULL) {
		char *rest = line;
		(void)strsep(&rest, ":");
		const char *controller = strsep(&rest, ":");
		found = rest != NULL && rest[0] == '/' && strcmp(controller, version->controller) == 0;
		if (found)
			(void)snprintf(ret_path, PATH_MAX, "%.*s", (int)strcspn(rest, "\n"), rest);
	}
	if (file != NULL)
		(void)fclose(file);
	return found;
}

/* Reads the number in a cgroup's setting file. Returns UINT64_MAX if the cgroup has no such limit. */
static uint64_t read_limit(const char *hierarchy, const char *path, const char *setting)
{
	char name[2 * PATH_MAX], text[32], *end;

	if (snprintf(name, sizeof name, "%s%s/%s", hierarchy, path, setting) >= (int)sizeof name)
		return UINT64_MAX;
	(void)text_file_read(name, text, sizeof text);
	const uint64_t limit = strtoull(text, &end, 10);
	return end != text ? limit : UINT64_MAX; /* The root cgroup has no such file, and an unlimited one has "max" in it. */
}

static bool ends_with(const char *text, const char *end)
{
	size_t size = strlen(text);
	return size >= strlen(end) && strcmp(text + size - strlen(end), end) == 0;
}

/* Returns the smallest share of the limits of the process's cgroup and its ancestors. In a container, the path may name cgroups that are
 * not visible, and the root has the container's limit. */
static uint64_t cgroup_share(const struct service_memory_sources *sources, const struct cgroup_version *version, unsigned sharing,
			     enum service_memory_kind kind)
{
	char root[PATH_MAX], path[PATH_MAX];
	uint64_t share = UINT64_MAX;

	if (!read_path(sources->membership, version, path))
		return share;
	(void)snprintf(root, sizeof root, "%s/%s", sources->hierarchy, version->controller);
	for (bool own = ends_with(path, ".service");; own = false) {
		uint64_t limit = read_limit(root, path, version->max);
		if (kind == SERVICE_MEMORY_FAST && version->high != NULL)
			limit = min_u64(limit, read_limit(root, path, version->high));
		if (limit != UINT64_MAX)
			share = min_u64(share, limit / (own ? 1 : sharing));
		char *slash = strrchr(path, '/');
		if (slash == NULL)
			return share;
		*slash = '\0'; /* Continue with the parent cgroup. */
	}
}

uint64_t service_memory_from(const struct service_memory_sources *sources, unsigned sharing, enum service_memory_kind kind)
{
	raft_assert(sharing > 0);
	uint64_t memory = sources->machine_bytes / sharing;

	for (size_t k = 0; k < sizeof versions / sizeof versions[0]; k++)
		memory = min_u64(memory, cgroup_share(sources, &versions[k], sharing, kind));
	return memory;
}

uint64_t service_memory(unsigned sharing, enum service_memory_kind kind)
{
	struct sysinfo machine;
	int r = sysinfo(&machine);

	raft_assert(r == 0);
	uint64_t units = (uint64_t)machine.totalram + (kind == SERVICE_MEMORY_HARD ? machine.totalswap : 0);
	const struct service_memory_sources sources = {
		.membership = "/proc/self/cgroup", .hierarchy = "/sys/fs/cgroup", .machine_bytes = units * machine.mem_unit};
	return service_memory_from(&sources, sharing, kind);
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
