#include "daemon/raftd/requests/stall.h"

bool stall_check(struct stall *stall, const struct replicator_status *status, uint64_t now_us)
{
	bool is_awaited = status->term == stall->term && status->commit < stall->index && status->commit < status->last_index;

	if (!is_awaited)
		*stall = (struct stall){.term = status->term, .index = status->last_index + 1, .since_us = now_us};
	return now_us > stall->since_us + STALL_AFTER_US;
}
