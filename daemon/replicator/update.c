/*
 * Carries out what the consensus core decides, in the only legal order (raft.h, "obligations of the caller"): queue the
 * write, send what rests on nothing that is not durable, note the commit index, mark reads. Applying comes later, in apply.c, so that no
 * callback of the state machine runs while an update is being carried out.
 */
#include "daemon/replicator/update.h"

#include "daemon/replicator/apply.h"
#include "daemon/replicator/level.h"
#include "daemon/replicator/membership.h"
#include "daemon/replicator/message.h"
#include "daemon/replicator/requests.h"
#include "daemon/replicator/snapshot_send.h"
#include "daemon/replicator/trace.h"
#include "daemon/replicator/writes.h"

#include "daemon/base/assert.h"

int replica_step(struct replica *replica, const struct raft_event *event, const struct raft_entry *entries,
		 uint64_t *ret_index)
{
	struct raft_update update;
	struct raft_event told = *event;

	told.no_room = !storage_takes(replica->storage, 1, raft_own_config_size_max(replica->core), true);
	int result = raft_step(replica->core, &told, &update);

	replica->core_deadline_us = update.deadline_us;
	if (result != RAFT_OK)
		return result;
	observer_note_step(&replica->observer, replica->core, &replica->options.raft, event, &update);
	if (update.level != replica->level)
		replica_adopt_level(replica, update.level);
	if (update.write.needed) {
		int r = replica_write(replica, &update, entries);
		if (r < 0) {
			replica->failed = r;
			return r;
		}
		raft_assert(r == 0);
	}
	replica_note_membership(replica, &update);
	for (size_t k = 0; k < update.n_messages; k++)
		replica_send(replica, &update.messages[k]);
	raft_assert(update.commit >= replica->applying->commit);
	replica->applying->commit = update.commit;
	replica_mark_reads(replica, &update);
	for (size_t k = 0; k < update.n_traces; k++)
		replica_trace(replica, &update.traces[k]);
	if (ret_index != NULL)
		*ret_index = update.first_index;
	replica_offer_snapshots(replica, update.snapshots, update.n_snapshots);
	return RAFT_OK;
}

int replica_tell_core(struct replica *replica, const struct raft_event *event)
{
	int r = replica_step(replica, event, NULL, NULL);
	return r < 0 ? r : 0;
}
