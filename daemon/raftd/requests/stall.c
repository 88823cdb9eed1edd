#include "daemon/raftd/requests/stall.h"

bool stall_check(struct stall *stall, const struct replicator_status *status, uint64_t now_us)
{
	bool is_awaited = status->term == stall->term && status->commit < stall->index && status->commit < status->last_index;

	if (stall->was_provisional && !status->time_provisional)
		stall->jump_ends_us = now_us + STALL_AFTER_US;
	stall->was_provisional = status->time_provisional;
	if (!is_awaited) {
		stall->term = status->term;
		stall->index = status->last_index + 1;
		stall->since_us = now_us;
	}
	return now_us > stall->since_us + STALL_AFTER_US || now_us < stall->jump_ends_us;
}
