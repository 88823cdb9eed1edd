/*
 * The client lease (kv/store/lease.h) to which all locks of a bridge are attached.
 *
 * A lease is never revoked or shortened, because a client may still rely on a key whose connection is gone. It can only expire. The bridge
 * renews the lease every second while it needs it. These times count from the submission of the last confirmed renewal:
 *
 *     up to 2.6 s  holders' reads of their keys are answered, so each reply guarantees the lock for another seven seconds
 *     at 8 s       holders are notified that they have lost their keys
 *     from 10 s    the members may remove the keys
 *
 * The last two seconds allow for clock drift.
 * chrony can slow this host's clock by a twelfth, so that it shows only 9.1 s when the lease ends. That leaves `raftctl lock` the 6.5 s
 * that it takes from the last answered read to killing its job.
 */
#ifndef RAFT_KV_KV_CLIENT_ENGINE_LOCKS_LEASE_H
#define RAFT_KV_KV_CLIENT_ENGINE_LOCKS_LEASE_H

#include "kv/client/engine/locks/own_write.h"

#define LEASE_MS 10000U
#define LEASE_RENEW_MS 1000U
#define LEASE_GUARANTEED_MS 7000U /* a key lasts at least this long after its holder has read it */
#define LEASE_READABLE_MS 2600U
#define LEASE_LOST_MS 8000U
#define LEASE_FORMER_MAX 4U

struct lease {
	struct engine *engine;
	uint64_t id;			   /* the lease's id, or 0 if there is no lease */
	uint64_t renewed_ms;		   /* the time at which the last confirmed renewal was submitted */
	uint64_t next_ms;		   /* when to renew the lease, or to open one */
	uint64_t former[LEASE_FORMER_MAX]; /* the leases under which this host may have left keys, newest first; unused elements are 0 */
	bool renews_former;		   /* the lease of the previous bridge has yet to get its one renewal */
	struct own_write opening;
	struct own_write renewals[LEASE_LOST_MS / LEASE_RENEW_MS];
};

/* Returns true if the lease lasts for at least LEASE_GUARANTEED_MS more. */
static inline bool lease_has_margin(const struct lease *lease, uint64_t now_ms)
{
	return lease->id != 0 && now_ms <= lease->renewed_ms + LEASE_READABLE_MS;
}

static inline bool lease_is_late(const struct lease *lease, uint64_t now_ms)
{
	return lease->id != 0 && now_ms >= lease->renewed_ms + LEASE_LOST_MS;
}

void lease_start(struct lease *lease, struct engine *engine);
/* Opens or renews the lease if that is due. `needed` says that a client holds or awaits a key. */
void lease_tick(struct lease *lease, bool needed);
uint64_t lease_due_ms(const struct lease *lease, bool needed);

enum lease_event {
	LEASE_UNCHANGED,
	LEASE_OPENED,
	LEASE_REJECTED, /* no lease could be opened */
	LEASE_ENDED,	/* the members no longer know the lease */
};
/* Handles the outcome of a write that opens or renews a lease. */
enum lease_event lease_written(struct lease *lease, const struct own_write *write, const struct own_outcome *outcome);

void lease_abandon(struct lease *lease); /* stops renewing the lease, so that it expires with its keys */
void lease_forget_former(struct lease *lease);
bool lease_is_former(const struct lease *lease, uint64_t id);
/* Renews the lease in the next event loop iteration, so that clients have a whole lease period to reconnect after the bridge restarts. */
void lease_stop(struct lease *lease);

#endif
