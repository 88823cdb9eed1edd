/* See history.h. */
#include "daemon/replicator/recovery/history.h"

#include "common/base/minmax.h"
#include "daemon/raft/snapshot_meta.h"

#define PAGE_BYTES ((uint64_t)256 * 1024)

void history_set_config(struct member_history *history, const struct raft_config *config)
{
	history->config = *config;
	history->config.keys = NULL;
	history->config.keys_size = 0;
}

int history_open(struct history_reader *ret, struct storage *storage, struct member_history *history)
{
	struct storage_snapshot_info info;
	struct raft_config config;
	const uint8_t *meta = NULL;

	ret->storage = storage;
	ret->snapshot = NULL;
	ret->next_index = history->snapshot_index + 1;
	ret->last_index = history->last_index;
	ret->has_ended = false;
	if (history->snapshot_index == 0)
		return 0;
	int r = snapshot_reader_new(storage, history->snapshot_index, &ret->snapshot, &info, &meta);
	if (r != 0)
		return r;
	if (!snapshot_meta_decode(meta, info.config_size, &history->snapshot_time_ms, &config))
		return STORAGE_E_CORRUPT;
	history_set_config(history, &config);
	return 0;
}

void history_close(struct history_reader *reader)
{
	reader->snapshot = snapshot_reader_free(reader->snapshot);
}

static int read_snapshot(struct history_reader *reader, history_visit *visit, void *arg)
{
	const uint8_t *bytes = NULL;
	size_t size = 0;
	int r = snapshot_reader_next(reader->snapshot, &bytes, &size);
	if (r != 0)
		return r;
	if (size > 0)
		return visit(arg, &(struct raft_entry){.type = BACKUP_PART_SNAPSHOT, .size = (uint32_t)size, .data = bytes});
	history_close(reader);
	return 0;
}

static int read_entries(struct history_reader *reader, history_visit *visit, void *arg)
{
	const uint32_t wanted = (uint32_t)min_u64(reader->last_index - reader->next_index + 1, HISTORY_PARTS_MAX);
	uint32_t n = 0;
	int r = storage_read(reader->storage, reader->next_index, wanted, PAGE_BYTES, reader->entries, &n);
	for (uint32_t k = 0; r == 0 && k < n; k++, reader->next_index++)
		r = visit(arg, &reader->entries[k]);
	return r;
}

int history_read(struct history_reader *reader, history_visit *visit, void *arg)
{
	if (reader->snapshot != NULL)
		return read_snapshot(reader, visit, arg);
	if (reader->next_index <= reader->last_index)
		return read_entries(reader, visit, arg);
	reader->has_ended = true;
	return visit(arg, &(struct raft_entry){.type = BACKUP_PART_END});
}
