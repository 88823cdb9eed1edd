#include "daemon/raftd/requests/stall.h"

bool stall_check(struct stall *stall, const struct replicator_status *status, uint64_t now_us)
{
	if (status->commit != stall->commit || status->commit == status->last_index)
		*stall = (struct stall){.commit = status->commit, .since_us = now_us};
	return now_us > stall->since_us + STALL_AFTER_US;
}
