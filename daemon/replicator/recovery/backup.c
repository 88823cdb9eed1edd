/*
 * Backs up a running member: its newest snapshot, and the committed entries after it.
 *
 * Each event loop iteration reads one chunk from the storage, as it does when it sends a snapshot, and a thread writes that chunk. The
 * state machine takes no part.
 */
#include "daemon/replicator/recovery/backup_codec.h"
#include "daemon/replicator/recovery/backup_output.h"
#include "daemon/replicator/recovery/message.h"
#include "daemon/replicator/recovery/recovery.h"
#include "daemon/replicator/snapshots/snapshots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define CHUNK_BYTES ((size_t)1024 * 1024)
#define POLL_US 1000U /* The member checks at this interval whether the thread has written its chunk. */

struct running_backup {
	struct storage_pin pin; /* This is the first field, so the storage's pin is the member's backup. */
	void (*done)(void *arg, int result, const char *message);
	bool has_begun;
	struct member_history history;
	struct history_reader reader;
	struct backup_output output;
	uint64_t checksum;
	size_t filled;
	/* A chunk ends after the call of history_read that has filled CHUNK_BYTES. */
	uint8_t chunk[CHUNK_BYTES + RAFT_ENTRY_SIZE_MAX + ((size_t)HISTORY_PARTS_MAX * BACKUP_PART_HEADER_SIZE)];
};

static struct running_backup *backup_of(const struct replicator *replica)
{
	return (struct running_backup *)storage_get_pin(replica->storage);
}

/* Callbacks may call this function, because it only records the request. */
int replicator_backup(struct replicator *replica, const char *path, void (*done)(void *arg, int result, const char *message))
{
	int r = replica->is_in_call ? replica->failed : replica_enter(replica, false);
	if (r != 0)
		return r;
	if (path == NULL || path[0] == '\0' || done == NULL)
		return -EINVAL;
	if (backup_of(replica) != NULL)
		return REPLICATOR_E_BUSY;
	struct running_backup *backup = calloc(1, sizeof *backup);
	if (backup == NULL)
		return -ENOMEM;
	backup->done = done;
	backup_output_init(&backup->output, path, replica->options.raft.id);
	storage_set_pin(replica->storage, &backup->pin);
	replica_wake(replica);
	return 0;
}

void replica_backup_fini(struct replicator *replica)
{
	struct running_backup *backup = backup_of(replica);
	if (backup == NULL)
		return;
	backup_output_close(&backup->output);
	history_close(&backup->reader);
	storage_set_pin(replica->storage, NULL);
	free(backup);
}

static int report_unreadable(int result, char *message)
{
	if (result == STORAGE_E_COMPACTED)
		return recovery_report(message, REPLICATOR_E_BUSY,
				       "this member has replaced its log by a snapshot, because it lagged behind or its disk is nearly "
				       "full. Repeat the backup");
	result = replica_result_from_storage(result);
	return recovery_report(message, result, "cannot read the data of this member: %s. Back up another member",
			       replicator_result_name(result));
}

static int begin(struct replicator *replica, struct running_backup *backup, char *message)
{
	struct member_history *history = &backup->history;
	uint64_t config_index = 0;
	*history = (struct member_history){.cluster = replica->options.storage.cluster_id,
					   .term = replica_term(replica),
					   .snapshot_index = replica_newest_snapshot(replica).index,
					   .last_index = replica->status.commit};
	/* The state machine may still reject a snapshot that it has not loaded. */
	if (history->snapshot_index > replica->applied)
		return recovery_report(message, REPLICATOR_E_BUSY,
				       "this member is installing a snapshot. Repeat the backup when it has caught up");
	const struct raft_config *config = raft_config_at(replica->core, history->last_index, &config_index);
	if (config == NULL)
		return recovery_report(message, REPLICATOR_E_NOT_READY, "this member has no data yet, so there is nothing to back up");
	int r = history_open(&backup->reader, replica->storage, history);
	if (r != 0)
		return report_unreadable(r, message);
	history_set_config(history, config);
	backup->filled = backup_encode_beginning(history, &backup->checksum, backup->chunk);
	backup->has_begun = true;
	return 0;
}

static int add_part(void *arg, const struct raft_entry *part)
{
	struct running_backup *backup = arg;
	backup->filled += backup_encode_part(part, &backup->checksum, backup->chunk + backup->filled);
	return 0;
}

static int write_chunk(struct running_backup *backup, char *message)
{
	while (backup->filled < CHUNK_BYTES && !backup->reader.has_ended) {
		int r = history_read(&backup->reader, add_part, backup);
		if (r != 0)
			return report_unreadable(r, message);
	}
	backup->pin.index = backup->reader.next_index - 1;
	backup_output_write(&backup->output, backup->chunk, backup->filled, backup->reader.has_ended);
	backup->filled = 0;
	return 0;
}

/* Returns REPLICATOR_E_PENDING until the backup has ended. */
static int advance(struct replicator *replica, struct running_backup *backup, char *message)
{
	const struct backup_output *output = &backup->output;
	if (!backup_output_poll(&backup->output))
		return REPLICATOR_E_PENDING;
	if (output->result != 0)
		return recovery_report(message, output->result, "cannot write the backup %s: %s", output->path.text,
				       output->result == -EINVAL   ? "it is not a regular file"
				       : output->result == -EEXIST ? "that is the name of a file of a member"
								   : strerror(-output->result));
	if (backup->reader.has_ended)
		return recovery_report(message, 0, "%s has the commands up to entry %ju", output->path.text, backup->history.last_index);
	int r = backup->has_begun ? 0 : begin(replica, backup, message);
	if (r == 0)
		r = write_chunk(backup, message);
	return r == 0 ? REPLICATOR_E_PENDING : r;
}

uint64_t replica_tick_backup(struct replicator *replica)
{
	char message[REPLICATOR_MESSAGE_MAX];
	struct running_backup *backup = backup_of(replica);
	if (backup == NULL)
		return UINT64_MAX;
	int r = advance(replica, backup, message);
	if (r == REPLICATOR_E_PENDING)
		return replica->now_us + POLL_US;
	void (*done)(void *arg, int result, const char *message) = backup->done;
	replica_backup_fini(replica); /* This comes first, so that the callback can begin the next backup. */
	replica->is_in_call = true;
	done(replica->machine_arg, r, message);
	replica->is_in_call = false;
	return UINT64_MAX;
}
