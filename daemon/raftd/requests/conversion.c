#include "daemon/raftd/requests/conversion.h"

#include "common/base/minmax.h"
#include "kv/format/limits.h"

#include <syslog.h>

#define REJECTED_US                                                                                                                        \
	100000U /* A proposal that the replicator has rejected is repeated in each iteration, and after this time at the latest. */
#define WAITS_TEXT "HTTP requests and imports fail until the leader has converted the HTTP sessions of release 0.6. "

static bool is_converted(const struct kv_store *store)
{
	struct kv_stats stats;
	kv_store_stats(store, &stats);
	return stats.http_converted != 0;
}

uint8_t conversion_due(struct conversion_state *conversion, const struct member *member, uint64_t now_us, uint64_t *ret_wait_us)
{
	const struct replicator_status *status = &member->status;
	const uint64_t term = status->role == RAFT_LEADER ? status->term : 0;

	*ret_wait_us = NO_TIMER;
	if (term != conversion->term)
		*conversion = (struct conversion_state){.term = term, .index = status->last_index};
	conversion->is_done = conversion->is_done || (term != 0 && is_converted(member->store));
	if (term == 0 || conversion->is_done || conversion->is_proposed)
		return 0;
	if (conversion->cluster == NEW_CLUSTER_UNKNOWN)
		conversion->cluster = new_cluster_check(member);
	*ret_wait_us = now_us < conversion->retry_us ? conversion->retry_us - now_us : REJECTED_US;
	if (conversion->cluster == NEW_CLUSTER_UNKNOWN || now_us < conversion->retry_us)
		return 0;
	if (conversion->cluster == NEW_CLUSTER_NEEDS_START)
		return KV_START_CLUSTER;
	return status->applied >= conversion->index ? KV_CONVERT_HTTP : 0;
}

void conversion_proposed(struct conversion_state *conversion, int result)
{
	conversion->is_proposed = result == 0;
	if (result != REPLICATOR_E_DISK_FULL || conversion->has_logged_full_disk)
		return;
	conversion->has_logged_full_disk = true;
	service_log(LOG_WARNING, "http-conversion", WAITS_TEXT "It tries again when its disk has free space");
}

void conversion_finished(struct conversion_state *conversion, const struct kv_reply *reply, uint64_t now_us)
{
	conversion->is_proposed = false;
	if (reply == NULL)
		return;
	if (reply->status == KV_OK) {
		if (reply->revision > 0 || !conversion_is_imminent(conversion))
			service_log(LOG_NOTICE, "http-conversion", "converted the HTTP sessions, locks and flags of release 0.6");
		return;
	}
	if (conversion->pause_us == 0)
		service_log(LOG_WARNING, "http-conversion",
			    WAITS_TEXT "The sessions, running lock-delays and client leases together exceed the limit of %u leases. "
				       "The leader keeps trying, so end some leases, or let the sessions expire",
			    KV_CLIENT_LEASES_MAX);
	conversion->pause_us = min_u64(max_u64(2 * conversion->pause_us, CONVERSION_PAUSE_MIN_US), CONVERSION_PAUSE_MAX_US);
	conversion->retry_us = now_us + conversion->pause_us;
}
