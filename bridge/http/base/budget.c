#include "bridge/http/base/budget.h"

#include "common/base/minmax.h"
#include "common/service/memory.h"
#include "common/base/allocator.h"

#include <malloc.h>
#include <stdio.h>
#include <sys/resource.h>

#define TOTAL_MAX (768u * 1024u * 1024u)
#define MAPPED_SIZE_MIN (2 * 1024 * 1024)

const struct http_problem budget_memory_problem = {429, "raft-http has reached its memory limit; try again later"};

static size_t total;

void budget_init(void)
{
	struct rlimit limit;
	uint64_t available = service_memory(1, SERVICE_MEMORY_FAST);
	if (getrlimit(RLIMIT_AS, &limit) == 0)
		available = min_u64(available, limit.rlim_cur - min_u64(service_memory_mapped(), limit.rlim_cur));
	if (getrlimit(RLIMIT_DATA, &limit) == 0)
		available = min_u64(available, limit.rlim_cur);
	/* The other half is for the reply that is being encoded, the allocator's overhead, and the kernel's socket buffers. */
	total = min_u64(available / 2, TOTAL_MAX);
	/* The allocator keeps some freed memory, or each long list would have the kernel map and clear its pages again. */
	(void)mallopt(M_MMAP_THRESHOLD, MAPPED_SIZE_MIN);
	(void)mallopt(M_TRIM_THRESHOLD, (int)(total / 32));
}

size_t budget_total(void)
{
	return total;
}

size_t budget_unauthenticated_max(void)
{
	return total / 16;
}

size_t budget_list_max(void)
{
	return total / 3;
}

size_t budget_kept_lists_max(void)
{
	return total / 16;
}

struct http_problem budget_list_problem(void)
{
	static char text[128];
	(void)snprintf(text, sizeof text, "the list is too large: the limit is %zu MiB; use a longer prefix, or ?keys with a separator",
		       budget_list_max() >> 20);
	return (struct http_problem){413, text};
}

bool budget_is_short(size_t size)
{
	return size > SMALL_SIZE_MAX ? memory_used() > total / 3 * 2 || size > total / 3 : memory_used() > total;
}

bool budget_is_ample(void)
{
	return memory_used() < total / 8;
}
