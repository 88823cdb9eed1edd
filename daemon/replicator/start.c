/* Opens and closes a replica. Before its first step the snapshot is loaded, and the core is told every later entry. */
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "daemon/replicator/entries/entries.h"
#include "daemon/replicator/members/members.h"
#include "daemon/replicator/recovery/message.h"
#include "daemon/replicator/snapshots/snapshots.h"
#include "daemon/replicator/turn.h"
#include "daemon/storage/promise.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define CHECKPOINT_ENTRIES 1024u
#define READ_BYTES_MAX (2u * 1024u * 1024u) /* bytes of the log that are read at once */

_Static_assert(STORAGE_MESSAGE_MAX <= REPLICATOR_MESSAGE_MAX, "the storage writes into the caller's message");

#define PROMISE_REMEDY                                                                                                 \
	"Remove the file when the member has been stopped for longer than the longest election_timeout_min_ms that "   \
	"it ever had"

static int begin_promises(struct replicator *replica, char *message)
{
	struct raft_options *options = &replica->options.raft;
	int r = promise_begin(replica->disk, options->promise_us, &options->promised_us);
	if (r == -EBADMSG)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "the file \"" PROMISE_FILE
			       "\" in the data directory is corrupt; it records how long this member must not vote after a start. " PROMISE_REMEDY);
	else if (r < 0)
		(void)snprintf(message, REPLICATOR_MESSAGE_MAX,
			       "cannot read or write the file \"" PROMISE_FILE "\" in the data directory: %s%s",
			       strerror(-r),
			       r == -EIO ? ". If the error persists, the file is corrupt. " PROMISE_REMEDY : "");
	if (r == 0 && options->promised_us > options->promise_us)
		replica->promises_end_us = replica->now_us + options->promised_us;
	return r;
}

void replica_end_promises(struct replicator *replica, uint64_t now_us)
{
	if (replica->promises_end_us != 0 && now_us >= replica->promises_end_us)
		(void)promise_end(replica->disk, replica->options.raft.promise_us);
}

/* A damaged directory may be given up if the cluster has, or is about to have, other voters. Otherwise this directory is the only copy,
 * and only a person may decide. If no configuration can be read, the configuration file counts. */
static bool may_give_up(void *arg, const uint8_t *bytes, uint32_t size, bool in_snapshot)
{
	const struct replicator *replica = arg;
	struct raft_config config = replica->options.file_config;
	uint64_t time_ms;
	if (bytes != NULL && in_snapshot && !snapshot_meta_decode(bytes, size, &time_ms, &config))
		return false;
	if (bytes != NULL && !in_snapshot && raft_config_decode(bytes, size, &config) != RAFT_CONFIG_OK)
		return false;
	for (unsigned k = 0; k < config.n_members; k++)
		if (config.members[k].id != replica->options.raft.id && config.members[k].role != RAFT_MEMBER_LEARNER)
			return true;
	return false;
}

/* Returns 0, -ENOMEM, STORAGE_E_VERSION, or another positive result: the log is damaged. */
static int recover_entry(struct replicator *replica, uint64_t index, const struct raft_entry *entry)
{
	struct raft_config config;
	int r = raft_recover_entries(replica->core, entry->term, &entry->size, 1);
	if (r != 0 || entry->type != RAFT_ENTRY_CONFIG)
		return r;
	r = raft_config_decode(entry->data, entry->size, &config);
	if (r == RAFT_CONFIG_E_VERSION || (r == RAFT_CONFIG_OK && config.level > replica->options.level_max))
		return STORAGE_E_VERSION;
	return r == RAFT_CONFIG_OK ? raft_recover_config(replica->core, index, &config) : STORAGE_E_CORRUPT;
}

/* Tells the core every entry's term and size, and the configurations among them. */
static int recover_entries(struct replicator *replica, const struct storage_state *state, char *message)
{
	uint64_t index = state->base_index + 1;
	while (index <= state->last_index) {
		uint32_t n = 0;
		int r = storage_read(replica->storage, index, WIRE_ENTRIES_MAX, READ_BYTES_MAX, replica->entries, &n);
		for (uint32_t k = 0; r == 0 && k < n; k++)
			r = recover_entry(replica, index + k, &replica->entries[k]);
		if (r != 0) {
			(void)snprintf(message, REPLICATOR_MESSAGE_MAX, "cannot read entry %ju of the log: %s", index,
				       r == STORAGE_E_VERSION ? "a newer version wrote it; install that version again"
				       : r > 0		      ? "it is corrupt"
							      : strerror(-r));
			return r > 0 && r != STORAGE_E_VERSION ? REPLICATOR_E_DAMAGED : replica_result_from_storage(r);
		}
		raft_assert(n > 0);
		replica_follow_core(replica);
		replica_clock_entries(replica, replica->entries, n);
		index += n;
	}
	return 0;
}

static void log_healed(struct replicator *replica, const struct storage_state *state)
{
	if (state->healed[0] != '\0')
		replica_log(replica, LOG_CRIT, "damaged", "%s%s", state->healed,
			    state->gave_up ? ". This member rejoins as a new member once the others have a quorum. Keep the "
					     "quarantined files until then"
					   : "");
}

/* Repairs are reported at once, because the next opening does not find them again. */
static void log_repairs(struct replicator *replica, const struct storage_state *state)
{
	if (state->torn_bytes > 0)
		replica_log(replica, LOG_WARNING, "torn-tail", "truncated %ju bytes of an incomplete write: %s", state->torn_bytes,
			    state->torn_where);
	log_healed(replica, state);
}

static void log_recovery(struct replicator *replica, const struct storage_state *state)
{
	log_repairs(replica, state);
	if (state->snapshot_damage[0] != '\0')
		replica_log(replica, LOG_CRIT, "damaged", "skipped an unusable snapshot: %s", state->snapshot_damage);
	if (state->blank)
		replica_log(replica, LOG_NOTICE, "blank", "starting with an empty log");
	else if (state->base_index == state->last_index)
		replica_log(replica, LOG_INFO, "recovered", "recovered the state of entry %ju, term %ju; no entries follow",
			    state->last_index, state->term);
	else
		replica_log(replica, LOG_INFO, "recovered", "recovered entries %ju to %ju, term %ju", state->base_index + 1,
			    state->last_index, state->term);
}

/* Loading the newest snapshot applies all entries before it, so the core's log begins after it. */
static int recover_snapshot(struct replicator *replica, struct storage_state *state, struct raft_recovered *recovered,
			    char *message)
{
	if (state->snapshot_index == 0)
		return 0;
	int r = replica_result_from_storage(replica_load_snapshot(replica, state->snapshot_index, recovered, message));
	/* If the log does not contain the snapshot's last entry, reset the log to begin after the snapshot. */
	if (r == 0 && state->snapshot_beyond_log) {
		if (state->term < state->snapshot_term) {
			state->term = state->snapshot_term;
			state->vote = RAFT_NO_MEMBER;
		}
		state->last_index = state->snapshot_index;
		const struct storage_write reset = {.seq = 1,
						    .term = state->term,
						    .vote = state->vote,
						    .commit = state->snapshot_index,
						    .reset_index = state->snapshot_index,
						    .reset_term = state->snapshot_term};
		r = storage_append(replica->storage, &reset);
	}
	recovered->resetting = state->snapshot_beyond_log;
	state->base_index = state->snapshot_index;
	state->base_term = state->snapshot_term;
	state->commit = max_u64(state->commit, state->base_index);
	return r;
}

/* The newest snapshot is verified while it is loaded. If it is damaged, the directory is opened again, and verified completely first. If
 * the state machine refuses it, the directory is opened again without it. A snapshot that could not be read does not count as refused: it
 * may be readable in the next attempt. */
static int recover_state(struct replicator *replica, struct storage_state *ret_state,
			 struct raft_recovered *ret_recovered, char *message)
{
	struct storage_options options = replica->options.storage;
	const struct storage_heal heal = {.may_give_up = may_give_up, .arg = replica};
	options.level_max = replica->options.level_max;
	options.heal = replica->options.heal ? &heal : NULL;
	options.on_trial = true;
	for (options.verifies_newest = true;; options.verifies_newest = false) {
		*ret_recovered = (struct raft_recovered){0};
		int r = storage_open(replica->disk, &options, &replica->storage, ret_state, message);
		if (r != 0) {
			log_healed(replica, ret_state); /* a full disk, perhaps: the next start finds nothing to heal */
			return replica_result_from_storage(r);
		}
		r = recover_snapshot(replica, ret_state, ret_recovered, message);
		if (r == 0 || (r != REPLICA_E_REJECTED && !options.verifies_newest))
			return r;
		if (r == REPLICA_E_REJECTED) {
			uint64_t index = ret_state->snapshot_index;
			raft_assert(index < options.unusable_from || index > options.unusable_until);
			if (options.unusable_from == 0 || index < options.unusable_from)
				options.unusable_from = index;
			options.unusable_until = max_u64(options.unusable_until, index);
		}
		log_repairs(replica, ret_state);
		replica_close_snapshot(replica);
		struct disk *disk = storage_give_back(replica->storage);
		raft_assert(disk == replica->disk);
		replica->storage = NULL;
	}
}

static int start_core(struct replicator *replica, struct storage_state *state, struct raft_recovered *recovered,
		      char *message)
{
	recovered->hard_state = (struct raft_hard_state){.term = state->term, .vote = state->vote};
	recovered->base_index = state->base_index;
	recovered->base_term = state->base_term;
	recovered->commit = state->commit;
	replica->options.raft.incarnation = replica->incarnation = state->incarnation;
	replica->core = raft_new(&replica->options.raft, recovered, replica->now_us);
	replica_close_snapshot(replica);
	if (replica->core == NULL)
		return -ENOMEM;
	int r = recover_entries(replica, state, message);
	if (r != 0)
		return r;
	raft_start(replica->core, replica->now_us);
	replica_follow_core(replica);
	replica->has_quarantined = state->aside;
	replica->applied = state->base_index;
	replica->core_deadline_us = replica->now_us; /* the first tick brings the real deadline */
	return 0;
}

static int start(struct replicator *replica, char *message)
{
	struct storage_state state;
	struct raft_recovered recovered;

	int r = begin_promises(replica, message);
	if (r == 0)
		r = recover_state(replica, &state, &recovered, message);
	if (r == 0)
		r = start_core(replica, &state, &recovered, message);
	if (r == 0)
		r = replica_fence_start(replica, message);
	if (r == 0)
		r = replica_conflict_start(replica, message);
	if (r != 0)
		return r;
	log_recovery(replica, &state);
	if (replica->machine.restore_begin != NULL)
		storage_watch_received(replica->storage, replica_on_received_block, replica);
	const struct raft_config_member *self = replica_find_member(replica, replica->options.raft.id);
	replica->steps.logged_role = self != NULL ? (unsigned)self->role : 0;
	replica_membership_start(replica);
	return 0;
}

int replica_open(const struct replica_options *options, struct disk *disk, struct transport *transport,
		 const struct replicator_machine *machine, void *arg, struct replicator **ret_replica, char *message)
{
	struct replicator *replica = malloc(sizeof *replica);

	message[0] = '\0';
	if (replica == NULL) {
		disk->ops->close(disk);
		transport->ops->close(transport);
		return -ENOMEM;
	}
	memset(replica, 0, offsetof(struct replicator, entries));
	replica->options = *options;
	if (replica->options.level_max == 0)
		replica->options.level_max = RAFT_LEVEL_MAX;
	if (replica->options.checkpoint_entries == 0)
		replica->options.checkpoint_entries = CHECKPOINT_ENTRIES;
	replica->level = RAFT_LEVEL_MIN;
	replica->disk = disk;
	replica->transport = transport;
	replica->machine = *machine;
	replica->machine_arg = arg;
	replica_read_now(replica);
	replica->forks = replica_n_forks;
	replica->epoll_fd = replica->timer_fd = -1;
	replica->armed_us = UINT64_MAX;
	replica->keys.due_us = UINT64_MAX;
	replica->requests.proposals.element_size = sizeof(struct pending_range);
	replica->requests.reads.element_size = sizeof(struct pending_read);
	replica_submitted_start(replica);
	int r = start(replica, message);
	char *page = options->is_embedded ? strstr(message, "raft-kv-recovery(7)") : NULL;
	if (page != NULL) /* The storage ends its advice with this name. */
		(void)snprintf(page, REPLICATOR_MESSAGE_MAX - (size_t)(page - message), "replicator-recovery(7)");
	if (r == 0)
		*ret_replica = replica;
	else
		replica_free(replica);
	return r;
}

struct replicator *replica_free(struct replicator *replica)
{
	if (replica == NULL)
		return NULL;
	if (replica->storage == NULL)
		replica->disk->ops->close(replica->disk);
	replica->transport->ops->close(replica->transport);
	replica_keys_fini(replica);
	replica_taking_fini(replica);
	(void)snapshot_reader_free(replica->installing.restoring.reader);
	storage_free(replica->storage);
	raft_free(replica->core);
	pending_free(&replica->requests.proposals);
	pending_free(&replica->requests.reads);
	replica_submitted_fini(replica);
	free(replica->every_entry);
	free(replica);
	return NULL;
}
