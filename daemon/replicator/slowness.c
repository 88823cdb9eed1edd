/*
 * Reports the cause when this member is slower than its election timeout: its disk, its CPU or its links. The journal gets one line for
 * each episode, and status.c reports the causes while the episode lasts. No decision depends on them.
 */
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/turn.h"

#include <syslog.h>

#define EPISODE_US 30000000U /* an episode ends when its cause has not been seen for this long */

bool replica_is_slow(const struct replicator *replica, enum replica_slow_cause cause)
{
	return replica->now_us < replica->slowness.until_us[cause];
}

/* Returns true if this begins an episode. */
static bool record_cause(struct replicator *replica, enum replica_slow_cause cause)
{
	bool is_new = !replica_is_slow(replica, cause);
	replica->slowness.until_us[cause] = replica->now_us + EPISODE_US;
	return is_new;
}

static void check_disk(struct replicator *replica)
{
	uint64_t timeout_us = replica->options.raft.election_timeout_min_us;
	if (replica->steps.reported_age_us > timeout_us && record_cause(replica, REPLICA_SLOW_DISK))
		replica_log(replica, LOG_WARNING, "disk-stalled",
			    "the disk is slow: a write is taking longer than election_timeout_min_ms = %ju, so this member extends its "
			    "election timeouts. Use a faster disk, or raise request_timeout_ms above two syncs",
			    timeout_us / 1000U);
}

static void check_cpu(struct replicator *replica)
{
	uint64_t timeout_us = replica->options.raft.election_timeout_min_us;
	uint64_t late_us = span_us(replica->slowness.due_us, replica->now_us);
	if (replica->slowness.due_us != 0 && late_us > timeout_us && record_cause(replica, REPLICA_SLOW_CPU))
		replica_log(replica, LOG_WARNING, "slow-cpu",
			    "this member did not run for at least %ju ms, which is longer than election_timeout_min_ms = %ju: its host "
			    "lacks CPU time, swaps, or was paused. Reduce the load, or raise the election timeouts on all members",
			    late_us / 1000U, timeout_us / 1000U);
}

/* Returns true if the leader has waited an election timeout for a quorum to store bulk data that its own disk has. */
static bool waits_for_links(struct replicator *replica)
{
	struct replica_slowness *slowness = &replica->slowness;
	const struct raft_status *status = &replica->status;
	if (!replica_leads(replica) || status->commit != slowness->commit || status->durable_index <= status->commit ||
	    status->uncommitted_bytes <= replica->options.raft.bulk_bytes) {
		slowness->commit = status->commit;
		slowness->waits_since_us = replica->now_us;
	}
	/* Without replies to its heartbeats the leader would have stepped down by now. */
	return replica->now_us - slowness->waits_since_us > status->election_timeout_max_us + replica->options.raft.heartbeat_us;
}

static void check_links(struct replicator *replica)
{
	uint64_t timeout_us = replica->status.election_timeout_min_us;
	bool has_backed_off = replica->slowness.timeout_us != 0 && timeout_us > replica->slowness.timeout_us;
	bool waits = waits_for_links(replica);

	replica->slowness.timeout_us = timeout_us;
	if ((!waits && !has_backed_off) || replica_is_slow(replica, REPLICA_SLOW_DISK) || replica_is_slow(replica, REPLICA_SLOW_CPU) ||
	    !record_cause(replica, REPLICA_SLOW_LINK))
		return;
	if (waits)
		replica_log(replica, LOG_WARNING, "slow-link",
			    "the links to the other members are slow: they reply to heartbeats, but %ju KiB of entries have not reached "
			    "their disks after %ju ms. Write smaller values, or raise request_timeout_ms",
			    replica->status.uncommitted_bytes / 1024U, (replica->now_us - replica->slowness.waits_since_us) / 1000U);
	else
		replica_log(
			replica, LOG_WARNING, "slow-link",
			"an election failed although a quorum is reachable: the links or the other members are slow. The election "
			"timeout is now %ju ms. If this recurs, raise election_timeout_min_ms and election_timeout_max_ms on all members",
			timeout_us / 1000U);
}

void replica_tick_slowness(struct replicator *replica)
{
	check_disk(replica);
	check_cpu(replica);
	check_links(replica);
	uint64_t due_us = replica_tick_deadline_us(replica);
	replica->slowness.due_us = due_us > replica->now_us ? due_us : 0;
}
