/*
 * Is this member well? One list of checks, for /healthz and /readyz and for `raftctl health`. What this must not know: who
 * asks.
 */
#include "daemon/server.h"

#include "kv/protocol/admin.h"

#define SAME_BIT(name)                                                                                                 \
	_Static_assert((int)KV_CHECK_##name == (int)REPLICATOR_CHECK_##name, "clients get the library's bits")
SAME_BIT(DISK);
SAME_BIT(RECOVERED);
SAME_BIT(MEMBER);
SAME_BIT(LEADER);
SAME_BIT(APPLIED);
SAME_BIT(FOUNDING);
SAME_BIT(ROOM);
SAME_BIT(HEARD);

uint64_t server_failed_checks(const struct server *server)
{
	return replicator_failed_checks(server->replicator);
}

uint64_t server_alarms(const struct server *server, const struct replicator_metrics *metrics)
{
	uint64_t stalled_us = (uint64_t)server->config->election_timeout_max_ms * 1000u;

	return (metrics->disk_full ? KV_ALARM_DISK_FULL : 0) |
	       (metrics->write_age_us > stalled_us ? KV_ALARM_DISK_STALLED : 0) | server_store_alarms(server) |
	       server_time_alarms(server) | (server->status.duplicate != 0 ? KV_ALARM_DUPLICATE_MEMBER : 0) |
	       (server->cannot_start_again ? KV_ALARM_NEXT_START : 0) |
	       (server->n_open_endpoints > 0 ? KV_ALARM_OPEN_TO_NETWORK : 0) |
	       (metrics->snapshot_no_room ? KV_ALARM_SNAPSHOT_NO_ROOM : 0);
}

bool server_check(void *arg, bool ready, struct metrics_text *text)
{
	struct server *server = arg;
	replicator_get_status(server->replicator, &server->status, sizeof server->status);
	const struct replicator_status *status = &server->status;
	uint64_t checks = ready ? KV_CHECKS_READY : KV_CHECKS_LIVE;
	uint64_t failed = server_failed_checks(server) & checks;

	metrics_line(text, "[+]event loop: running");
	for (uint64_t check = 1; check <= KV_CHECKS_READY; check <<= 1) {
		if ((check & checks) != 0)
			metrics_line(text, "[%c]%s", (check & failed) != 0 ? '-' : '+',
				     kv_check_text(check, (check & failed) != 0));
	}
	metrics_line(text, "member %llu, term %llu, leader %llu, commit %llu, applied %llu",
		     (unsigned long long)status->id, (unsigned long long)status->term,
		     (unsigned long long)status->leader, (unsigned long long)status->commit,
		     (unsigned long long)status->applied);
	return failed == 0;
}

/* The leader adds a new directory to the membership first, and makes it a voter when it has caught up. So a voter has the data, and any
 * other member has them when it has applied the entry that names its directory. After a start the log has to be applied first. Later the
 * member may be late, but nothing is missing. */
static bool has_data(const struct server *server)
{
	struct replicator_membership membership;
	if (server->status.applied < server->status.commit)
		return false;
	replicator_get_membership(server->replicator, &membership);
	for (unsigned k = 0; k < membership.n_members; k++) {
		const struct replicator_member *member = &membership.members[k];
		if (member->id != server->status.id)
			continue;
		bool is_named = member->incarnation == server->status.incarnation;
		return (is_named && member->role == REPLICATOR_VOTER) ||
		       ((is_named || member->incarnation == 0) && server->status.applied >= membership.index);
	}
	return false;
}

bool server_has_data(struct server *server)
{
	server->has_data = server->has_data || has_data(server);
	return server->has_data;
}
