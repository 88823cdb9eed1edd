/*
 * Determines how much memory this process may use, from the machine's size and cgroup limits.
 */
#ifndef RAFT_KV_COMMON_SERVICE_MEMORY_H
#define RAFT_KV_COMMON_SERVICE_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

/* The inputs for computing the memory limit. Tests substitute their own files. */
struct service_memory_sources {
	const char *membership; /* normally /proc/self/cgroup */
	const char *hierarchy;	/* normally /sys/fs/cgroup */
	uint64_t machine_bytes; /* the machine's total RAM, plus its swap space for SERVICE_MEMORY_HARD */
};

enum service_memory_kind {
	SERVICE_MEMORY_FAST, /* the limit above which the kernel throttles (MemoryHigh=) or kills the process */
	SERVICE_MEMORY_HARD, /* the limit above which the kernel kills the process (MemoryMax=) */
};

/* Returns the memory that this process may use: the minimum of the machine's RAM and the cgroup limits (v1 or v2) of the unit, its slice
 * and the container. Each of these is first divided by `sharing`, the number of processes that share it. The limit of the process's own
 * service unit is not divided. */
uint64_t service_memory_from(const struct service_memory_sources *sources, unsigned sharing, enum service_memory_kind kind);
/* Returns the memory that this process may use, from the machine's real memory size and cgroup files. service_memory_from describes the
 * computation. */
uint64_t service_memory(unsigned sharing, enum service_memory_kind kind);

/* Returns the size of this process's address space in bytes, or 0 if it is unknown. */
uint64_t service_memory_mapped(void);
/* Tests whether the process can map `bytes` more memory. LimitAS= or disabled overcommit can prevent that. */
bool service_memory_can_map(uint64_t bytes);

#endif
