/*
 * Detects that commits take long, as when the disks of a quorum are full or hang, or a backlog fills a slow link. The leader still appends
 * entries then, and each would later age the leases, although their holders got no replies and so could not renew. The leader therefore
 * marks these entries as stalled (kv_command_mark). Rejecting the writes instead would also reject renewals on disks that are merely slow.
 *
 * One proposal at a time is timed until it commits. Leases therefore age by one or two seconds for each such commit, however long it
 * takes. Going by the age of the oldest pending entry instead would stop them for ever under steady load.
 *
 * A stall costs a lease at most three seconds: one for its first entry, STALL_AFTER_US, and one for the first entry after it. The
 * simulator's members use this module too.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_STALL_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_STALL_H

#include "daemon/replicator/replicator.h"

#define STALL_AFTER_US 1000000U

struct stall {
	uint64_t term, index; /* the entry that is being timed */
	uint64_t since_us;    /* when that entry was proposed */
	bool was_provisional;
	uint64_t jump_ends_us;
};

/* Call this before each proposal. Returns true if the entry that is being timed has been pending for STALL_AFTER_US. It also returns
 * true for that long after a provisional cluster time has jumped to the clocks, because the jump would age the leases. */
bool stall_check(struct stall *stall, const struct replicator_status *status, uint64_t now_us);

#endif
