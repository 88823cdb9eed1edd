/* Committed entries into the state machine, a bounded number in each turn of the loop. */
#include "daemon/replicator/apply.h"

#include "daemon/replicator/damage.h"
#include "daemon/replicator/divergence.h"
#include "daemon/replicator/every_entry.h"
#include "daemon/replicator/journal.h"
#include "daemon/replicator/requests.h"
#include "daemon/replicator/snapshot_ahead.h"
#include "daemon/replicator/snapshot_install.h"
#include "daemon/replicator/submit.h"

#include "daemon/base/assert.h"
#include "daemon/base/untagged.h"

/* Entries taken from the log to be applied in one go: bounds the time between two looks at the network. */
#define APPLY_ENTRIES_MAX 1024u
#define APPLY_BYTES_MAX (2u * 1024u * 1024u)
#define APPLY_ROUNDS_MAX 8u

static void replica_look_ahead(const struct replica *replica, const struct raft_entry *entries, uint32_t n)
{
	struct replicator_command commands[REPLICATOR_AHEAD_MAX];
	uint32_t n_commands = 0;
	if (replica->machine->ahead == NULL || n < 2) /* it helps only with several commands at once */
		return;
	for (uint32_t k = 0; k < n && k < REPLICATOR_AHEAD_MAX; k++) {
		struct raft_entry entry = raft_entry_untagged(entries[k]);
		if (entry.type == RAFT_ENTRY_COMMAND)
			commands[n_commands++] = (struct replicator_command){entry.data, entry.size};
	}
	if (n_commands > 0)
		replica->machine->ahead(replica->machine_arg, commands, n_commands);
}

static void apply_submitted(struct replica *replica, uint64_t index, const struct raft_entry *entry)
{
	struct raft_entry command = raft_entry_untagged(*entry);
	if (command.type == RAFT_ENTRY_COMMAND)
		replica->machine->apply(replica->machine_arg, index, command.time_ms, command.data, command.size,
					replica_take_submitted_ticket(replica, index, entry));
}

/* Applies some of the committed entries. *ret_over: the machine has applied enough for this turn. */
static int replica_apply_some(struct replica *replica, uint64_t stop, bool *ret_over)
{
	uint64_t left = stop - replica->applying->applied;
	uint32_t wanted = left < APPLY_ENTRIES_MAX ? (uint32_t)left : APPLY_ENTRIES_MAX;
	uint32_t n = 0;
	int r = storage_read(replica->storage, replica->applying->applied + 1, wanted, APPLY_BYTES_MAX,
			     replica->entries, &n);
	if (r != 0) {
		replica_on_unreadable(replica, replica->applying->applied + 1, r);
		replica->applying->retry_us = replica->now_us + REPLICA_RETRY_US;
		return replica->failed;
	}
	raft_assert(n > 0);
	for (uint32_t k = 0; k < n && !*ret_over; k++) {
		const struct raft_entry *entry = &replica->entries[k];
		if (k % REPLICATOR_AHEAD_MAX == 0)
			replica_look_ahead(replica, entry, n - k);
		uint64_t index = replica->applying->applied + 1;
		uint64_t ticket = replica_take_ticket(replica, index, entry->term);
		if (entry->type == RAFT_ENTRY_COMMAND)
			replica->machine->apply(replica->machine_arg, index, entry->time_ms, entry->data, entry->size,
						ticket);
		else if (entry->type == RAFT_ENTRY_SUBMITTED)
			apply_submitted(replica, index, entry);
		replica->applying->applied = index;
		replica->applying->applied_ms = entry->time_ms;
		replica_note_checkpoint(replica);
		if (replica->every_entry != NULL)
			replica_note_hash(replica);
		*ret_over = replica->machine->turn_over != NULL && replica->machine->turn_over(replica->machine_arg);
	}
	return 0;
}

int replica_apply(struct replica *replica)
{
	if (replica_is_restoring(replica))
		return 0; /* what comes next lies behind the snapshot */
	if (replica->now_us < replica->applying->retry_us)
		return 0;
	if (replica->applying->applied < replica->applying->commit)
		replica_ahead_drop(replica);
	uint32_t most = replica->options.apply_entries_max;
	uint64_t stop = most > 0 && replica->applying->commit - replica->applying->applied > most
				? replica->applying->applied + most
				: replica->applying->commit;
	uint64_t before = replica->applying->applied;
	bool over = false;
	for (unsigned k = 0; k < APPLY_ROUNDS_MAX && replica->applying->applied < stop && !over; k++) {
		int r = replica_apply_some(replica, stop, &over);
		replica->applying->n_in_turn = replica->applying->applied - before;
		if (r != 0 || replica->now_us < replica->applying->retry_us)
			return r;
	}
	if (replica->applying->applied < replica->applying->commit)
		replica->work_left = true;
	return 0;
}

void replica_note_slow_turn(const struct replica *replica, uint64_t took_us)
{
	static const char advice[] = "Other members hear nothing meanwhile, and may elect another leader";
	unsigned long long tenths = (took_us + 50000) / 100000, last = replica->applying->applied;
	if (replica->applying->n_in_turn > 0)
		replica_log_lasting(
			replica, (struct replica_about){.index = last}, 4, "slow-turn",
			"apply took %llu.%llu s for entries %llu to %llu, together with the rest of one call "
			"of replicator_process. %s",
			tenths / 10, tenths % 10, last - replica->applying->n_in_turn + 1, last, advice);
	else
		replica_log_lasting(replica, (struct replica_about){0}, 4, "slow-turn",
				    "one call of replicator_process took %llu.%llu s, and applied nothing. %s",
				    tenths / 10, tenths % 10, advice);
}
