/* See rewrite.h. */
#include "daemon/replicator/recovery/rewrite.h"

#include "daemon/raft/snapshot_meta.h"
#include "daemon/replicator/recovery/origin.h"
#include "daemon/storage/offline/blocking.h"

#define QUEUED_BYTES_MAX ((uint64_t)8 * 1024 * 1024)

uint64_t rewrite_term(const struct member_history *history)
{
	return history->term + ORIGIN_TERM_GAP;
}

/* The new snapshot has no submitter epochs, because no process of the old cluster waits for an outcome in the new one. */
static int begin_snapshot(const struct rewrite *rewrite)
{
	uint8_t meta[SNAPSHOT_META_SIZE_MAX];
	const struct member_history *history = rewrite->history;
	const struct storage_snapshot_begin begin = {.index = history->snapshot_index,
						     .term = rewrite_term(history),
						     .config_index = history->snapshot_index,
						     .config = meta,
						     .config_size = snapshot_meta_encode(history->snapshot_time_ms, &rewrite->config, meta),
						     .level = rewrite->config.level};
	return storage_snapshot_begin(rewrite->storage, &begin);
}

int rewrite_open(struct rewrite *rewrite, const char *directory, const struct storage_options *options)
{
	char ignored[STORAGE_MESSAGE_MAX];
	struct storage_state state;
	struct disk *disk = NULL;
	int r = disk_posix_open(directory, &disk);
	if (r == 0 && (r = storage_open(disk, options, &rewrite->storage, &state, ignored)) != 0)
		disk->ops->close(disk);
	if (r == 0)
		storage_raise_level(rewrite->storage, rewrite->config.level);
	if (r == 0 && rewrite->history->snapshot_index > 0)
		r = begin_snapshot(rewrite);
	return rewrite->result = r;
}

void rewrite_close(struct rewrite *rewrite)
{
	rewrite->storage = storage_free(rewrite->storage);
}

/* Queues a write whose entries end at rewrite->index. All of them count as committed. */
static int append(struct rewrite *rewrite, struct storage_write write)
{
	struct storage_stats stats;
	write.seq = ++rewrite->seq;
	write.term = rewrite_term(rewrite->history);
	write.commit = rewrite->index;
	int r = storage_append(rewrite->storage, &write);
	storage_get_stats(rewrite->storage, &stats);
	return r == 0 && stats.queued_bytes > QUEUED_BYTES_MAX ? blocking_await_durable(rewrite->storage, write.seq) : r;
}

static int finish_snapshot(struct rewrite *rewrite)
{
	int r = blocking_finish_snapshot(rewrite->storage);
	rewrite->index = rewrite->history->snapshot_index;
	return r == 0 ? append(rewrite, (struct storage_write){.reset_index = rewrite->index, .reset_term = rewrite_term(rewrite->history)})
		      : r;
}

/* A log without a snapshot begins with the configuration of its bootstrap, so the new configuration takes that entry's place. */
static int append_entry(struct rewrite *rewrite, struct raft_entry entry)
{
	uint8_t config[RAFT_CONFIG_SIZE_MAX];
	entry.term = rewrite_term(rewrite->history);
	if (rewrite->index == 0) {
		entry.type = RAFT_ENTRY_CONFIG;
		entry.size = (uint32_t)raft_config_encode(&rewrite->config, config);
		entry.data = config;
	} else if (entry.type == RAFT_ENTRY_CONFIG) {
		entry = (struct raft_entry){.term = entry.term, .time_ms = entry.time_ms, .type = RAFT_ENTRY_NOOP};
	}
	rewrite->index++;
	return append(rewrite, (struct storage_write){.first_index = rewrite->index, .entries = &entry, .n_entries = 1});
}

static int write_part(struct rewrite *rewrite, const struct raft_entry *part)
{
	if (part->type == BACKUP_PART_SNAPSHOT)
		return blocking_write_snapshot(rewrite->storage, part->data, part->size);
	int r = rewrite->index < rewrite->history->snapshot_index ? finish_snapshot(rewrite) : 0;
	if (r != 0)
		return r;
	return part->type == BACKUP_PART_END ? blocking_await_durable(rewrite->storage, rewrite->seq) : append_entry(rewrite, *part);
}

int rewrite_part(void *arg, const struct raft_entry *part)
{
	struct rewrite *rewrite = arg;
	return rewrite->result = write_part(rewrite, part);
}
