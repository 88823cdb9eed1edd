/*
 * An optimization of ReadIndex that chooses which voters get a read's heartbeat. It cannot affect safety, because read.c counts the
 * replies.
 *
 * The dissertation sends the heartbeat to all followers. A quorum's replies are enough, so we send it only to the voters that replied first
 * the last time, which saves messages and wake-ups. The others get it when a reply is late. Once in each heartbeat interval it goes to all
 * voters, to find the quickest ones again.
 */
#include "daemon/raft/internal.h"

#define LATE_PER_QUICK 10U /* a reply is late after two round trips plus raft_quick_us divided by this */

static void ask_all(struct raft *core)
{
	core->read_quorum.asked_all_us = core->now_us;
	core->read_quorum.ask_rest_us = UINT64_MAX;
	for (unsigned i = 0; i < core->n_peers; i++)
		if (core->peers[i].voter && core->peers[i].round < core->reads.round_wanted)
			core->peers[i].heartbeat_due = true;
}

/* Schedules heartbeats with the sequence number that the waiting reads need. */
void raft_read_quorum_ask(struct raft *core)
{
	unsigned n_asked = core->self_voter;
	uint64_t rtt_us = 0;

	for (unsigned i = 0; i < core->n_peers; i++) {
		struct raft_peer *peer = &core->peers[i];

		if (!peer->voter || !peer->confirmed_reads)
			continue;
		peer->heartbeat_due = true;
		n_asked++;
		rtt_us = max_u64(rtt_us, peer->rtt.us);
	}
	core->read_quorum.ask_rest_us = core->now_us + (2 * rtt_us) + (raft_quick_us(core) / LATE_PER_QUICK);
	if (n_asked < raft_quorum(core) || core->now_us >= core->read_quorum.asked_all_us + core->options.heartbeat_us)
		ask_all(core);
}

/* A quorum has just confirmed the reads in flight. Its members are asked first the next time. */
void raft_read_quorum_confirmed(struct raft *core)
{
	for (unsigned i = 0; i < core->n_peers; i++)
		core->peers[i].confirmed_reads = core->peers[i].round >= core->reads.round_wanted;
}

/* Returns the time at which the remaining voters are asked. */
uint64_t raft_reads_deadline(const struct raft *core)
{
	return core->reads.n_in_flight > 0 ? core->read_quorum.ask_rest_us : UINT64_MAX;
}

void raft_reads_tick(struct raft *core)
{
	if (core->now_us >= raft_reads_deadline(core))
		ask_all(core);
}
