/*
 * The writes of the core. It is told when they are durable, because only then it may let others rely on them.
 */
#include "daemon/replicator/writes.h"

#include "daemon/replicator/clock.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/room.h"
#include "daemon/replicator/update.h"

#include "daemon/base/assert.h"

/* The entries that an update writes. The core's own entry, a no-op or a configuration, is put together in *own; others come with the event. */
static const struct raft_entry *update_entries(struct replica *replica, const struct raft_update *update,
					       const struct raft_entry *entries, struct raft_entry *own)
{
	if (!update->write.noop && update->write.config == NULL) {
		raft_assert(entries != NULL);
		return entries + update->write.skip;
	}
	raft_assert(update->write.first_index == update->write.last_index);
	*own = (struct raft_entry){.term = update->write.term, .type = RAFT_ENTRY_NOOP};
	if (update->write.config != NULL) {
		own->type = RAFT_ENTRY_CONFIG;
		own->data = update->write.config;
		own->size = update->write.config_size;
	}
	own->time_ms = replica_clock_stamp(replica, update->write.first_index, own);
	return own;
}

int replica_write(struct replica *replica, const struct raft_update *update, const struct raft_entry *entries)
{
	struct raft_entry own;
	struct storage_write write = {
		.seq = update->write.seq,
		.term = update->write.hard_state.term,
		.vote = update->write.hard_state.vote,
		.commit = update->commit,
		.truncate_from = update->write.truncate_from,
		.reset_index = update->write.reset_index,
		.reset_term = update->write.reset_term,
		.own = update->write.noop || update->write.config != NULL,
	};

	if (update->write.truncate_from > 0)
		replica_clock_truncate(replica, update->write.truncate_from);
	if (update->write.first_index > 0) {
		raft_assert(update->write.last_index >= update->write.first_index);
		raft_assert(update->write.reset_index == 0);
		write.first_index = update->write.first_index;
		write.n_entries = (uint32_t)(update->write.last_index - update->write.first_index + 1);
		write.entries = update_entries(replica, update, entries, &own);
		replica_clock_entries(replica, write.first_index, write.entries, write.n_entries);
	}
	int r = storage_append(replica->storage, &write);
	raft_assert(r != STORAGE_E_FULL); /* room was asked for before the step */
	return r;
}

int replica_note_durable(struct replica *replica)
{
	uint64_t durable = storage_durable_seq(replica->storage);
	struct raft_event event = {.type = RAFT_EVENT_PERSISTED, .now_us = replica->now_us, .persisted_seq = durable};
	if (durable == replica->writes->durable_seq)
		return 0;
	raft_assert(durable > replica->writes->durable_seq);
	replica->writes->is_stall_reported = false;
	replica->writes->is_held = !replica_has_room(replica, &event);
	if (replica->writes->is_held)
		return 0; /* the core is told when there is room */
	replica->writes->durable_seq = durable;
	return replica_tell_core(replica, &event);
}

/* A leader whose disk does not answer must step down, though its heartbeats would still arrive. */
int replica_watch_disk(struct replica *replica)
{
	uint64_t age = storage_oldest_write_age_us(replica->storage);
	if (age <= replica->options.raft.election_timeout_max_us || replica->writes->is_stall_reported)
		return 0;
	replica->writes->is_stall_reported = true;
	replica_log(replica, 4, "disk-stalled", "the disk has not answered for %llu ms",
		    (unsigned long long)(age / 1000));
	struct raft_event stalled = {.type = RAFT_EVENT_DISK_STALLED, .now_us = replica->now_us};
	return replica_tell_core(replica, &stalled);
}

bool replica_has_durable_news(const struct replica *replica)
{
	const struct replica_writes *writes = replica->writes;
	return storage_durable_seq(replica->storage) != writes->durable_seq && !writes->is_held;
}
