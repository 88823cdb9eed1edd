/*
 * How much memory this process may use, as far as the kernel tells.
 */
#ifndef RAFT_KV_SERVICE_MEMORY_H
#define RAFT_KV_SERVICE_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

/* Files to look at, so that tests can bring their own. */
struct service_memory_places {
	const char *membership; /* /proc/self/cgroup */
	const char *hierarchy;	/* /sys/fs/cgroup */
	uint64_t machine_bytes; /* memory of the machine */
};

enum service_memory_kind {
	SERVICE_MEMORY_FAST, /* above it the kernel slows the process down (MemoryHigh=), or ends it */
	SERVICE_MEMORY_HARD, /* above it the kernel ends the process (MemoryMax=) */
};

/* The memory of the machine, or less where a control group (version 2) has a limit: that of the unit or of its slice, or the
 * container's. What `sharing` processes like this one share is divided by their number; the control group of a unit is its own. */
uint64_t service_memory_from(const struct service_memory_places *places, unsigned sharing, enum service_memory_kind kind);
uint64_t service_memory(unsigned sharing, enum service_memory_kind kind); /* of this process */

/* Bytes of address space that this process has; 0: not known. */
uint64_t service_memory_mapped(void);
/* Whether the kernel gives this process so much more address space. It does not at LimitAS=, or without overcommitment. */
bool service_memory_can_map(uint64_t bytes);

#endif
