/*
 * Measures the round-trip time from the leader to each follower. Replication does not depend on the result.
 *
 * A follower replies at once to the first AppendEntries with a new heartbeat sequence number, without waiting for its disk. A sample is the
 * time from the start of that number to the reply. A busy host can still delay a reply, so the result is the minimum of several samples.
 */
#include "daemon/raft/internal.h"

#define SAMPLES 8U

/* The peer has just echoed peer->round for the first time. Returns true if there is a new result. */
bool raft_rtt_sample(const struct raft *core, struct raft_peer *peer)
{
	struct raft_rtt *rtt = &peer->rtt;
	uint64_t sample_us = core->now_us - core->lease.began_us[peer->round % RAFT_ROUNDS_KEPT];

	if (core->reads.round - peer->round >= RAFT_ROUNDS_KEPT)
		return false;
	rtt->min_us = rtt->n_samples == 0 ? sample_us : min_u64(rtt->min_us, sample_us);
	if (++rtt->n_samples < SAMPLES)
		return false;
	*rtt = (struct raft_rtt){.us = rtt->min_us};
	return true;
}
