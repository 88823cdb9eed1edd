#include "daemon/raftctl/offline/end_leases.h"

#include "common/base/minmax.h"
#include "daemon/raftctl/base/terminal.h"
#include "daemon/raftctl/cluster/ctl.h"
#include "kv/client/blocking/quoting.h"
#include "kv/store/inherited_leases.h"

#include <unistd.h>

/* A TTL can be two days, and a disaster recovery cannot wait for so long. */
#define WAIT_MS 60000U

struct lease_totals {
	unsigned n_timed, n_endless;
	uint64_t longest_ms;
};

/* Returns how long after its last renewal a client may still use its locks, or 0 for an endless lease. */
static uint64_t trusted_ms(const struct kv_inherited_lease *lease)
{
	return lease->ttl_ms > 0 ? (uint64_t)lease->ttl_ms + lease->delay_ms : 0;
}

static void count_lease(void *arg, const struct kv_inherited_lease *lease)
{
	struct lease_totals *totals = arg;
	if (lease->ttl_ms > 0)
		totals->n_timed++;
	else
		totals->n_endless++;
	totals->longest_ms = max_u64(totals->longest_ms, trusted_ms(lease));
}

static void print_if_endless(void *file, const struct kv_inherited_lease *lease)
{
	if (lease->ttl_ms > 0)
		return;
	(void)fputs("  ", file);
	ctl_print_word(file, lease->name, lease->name_size);
	(void)fputc('\n', file);
}

static void print_if_long(void *file, const struct kv_inherited_lease *lease)
{
	if (trusted_ms(lease) <= WAIT_MS)
		return;
	(void)fprintf(file, "  %-7s ", ctl_span(trusted_ms(lease)).text);
	ctl_print_word(file, lease->name, lease->name_size);
	(void)fputc('\n', file);
}

void warn_of_unseen_holders(void)
{
	ctl_note("clients may hold locks that these data do not show. Stop or fence them before the member starts, unless the old "
		 "cluster has been down for their whole TTL plus lock-delay. Otherwise a lock can have two holders; see \"Locks after a "
		 "restore or a recovery\" in raft-kv-recovery(7)");
}

/* Always waits the full time, because the old cluster may have granted leases that are newer than the restored data. */
static void wait_for_holders(void)
{
	unsigned seconds = WAIT_MS / 1000;
	ctl_note("waiting %u s, which is enough for the holders whose TTL plus lock-delay is not longer. If all holders are stopped, you "
		 "can interrupt this and add --no-wait",
		 seconds);
	while (seconds > 0)
		seconds = sleep(seconds);
}

void warn_of_lock_holders(const struct kv_store *store)
{
	struct lease_totals totals = {0};
	kv_store_visit_leases(store, count_lease, &totals);
	if (totals.n_endless > 0) {
		ctl_note("these leases and sessions have no TTL, so they keep their keys and locks. When the cluster runs, end the "
			 "outdated ones with 'raftctl lease revoke NAME':");
		kv_store_visit_leases(store, print_if_endless, stderr);
	}
	if (totals.n_timed > 0)
		ctl_note("ending %u %s with a TTL", totals.n_timed, totals.n_timed == 1 ? "lease or session" : "leases or sessions");
	if (totals.longest_ms > WAIT_MS) {
		ctl_note("the holders of these leases can rely on their locks for longer than a minute. Stop them before the member "
			 "starts:");
		kv_store_visit_leases(store, print_if_long, stderr);
	}
	warn_of_unseen_holders();
}

void end_inherited_leases(struct kv_store *store, uint64_t index, bool waits)
{
	if (waits)
		wait_for_holders();
	kv_store_end_timed_leases(store, index);
}
