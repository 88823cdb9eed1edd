/* Compares the members' values of store_max. */
#include "daemon/raftctl/verbs/health/store_limits.h"

#include "common/base/minmax.h"

/* Equal hosts report slightly different amounts of memory, so their defaults of store_max count as equal down to this share. */
#define SIMILAR_PERCENT 90U

uint64_t store_limit_of(const struct status_member *member)
{
	return member->has_status ? member->status.store_max_bytes : 0;
}

/* Hosts of different sizes have different defaults without any error of the operator. That matters only once the data get large. */
bool store_limits_differ(const struct survey *survey)
{
	uint64_t smallest = UINT64_MAX, largest = 0, used = 0;
	bool is_configured = false;
	for (const struct status_member *member = survey->members; member < survey->members + survey->n_members; member++) {
		if (store_limit_of(member) == 0)
			continue;
		smallest = min_u64(smallest, store_limit_of(member));
		largest = max_u64(largest, store_limit_of(member));
		used = max_u64(used, member->status.store_bytes);
		is_configured |= member->status.store_max_configured != 0;
	}
	if (is_configured)
		return smallest < largest;
	return smallest < largest / 100 * SIMILAR_PERCENT && used > smallest / 2;
}
