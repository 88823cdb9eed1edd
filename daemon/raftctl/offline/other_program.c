/* Recognises the data of another program that uses libreplicator by its snapshot or its log entries. */
#include "daemon/raftctl/offline/other_program.h"

#include "daemon/raftctl/offline/data_directory.h"
#include "daemon/storage/snapshots/snapshots.h"
#include "kv/store/snapshots/snapshot_format.h"

#include <string.h>

/* raft.conf requires a client endpoint for each member, but the library does not. */
static bool lacks_client_endpoint(const struct raft_config *config)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (config->members[k].client_endpoint[0] == '\0')
			return true;
	return false;
}

/* raftd never submits a command, and proposes only commands that it has decoded. */
static int check_entry(void *is_other, uint64_t index, const struct raft_entry *entry)
{
	struct kv_command command;
	struct raft_config config;
	bool *found = is_other;
	(void)index;
	if (entry->type == RAFT_ENTRY_COMMAND)
		*found |= kv_command_decode(entry->data, entry->size, &command) != KV_DECODE_OK;
	else if (entry->type == RAFT_ENTRY_CONFIG)
		*found |= raft_config_decode(entry->data, entry->size, &config) == RAFT_CONFIG_OK && lacks_client_endpoint(&config);
	else
		*found |= entry->type == RAFT_ENTRY_SUBMITTED;
	return CTL_OK;
}

static int check_snapshot(struct storage *storage, uint64_t index, bool *ret)
{
	struct snapshot_reader *reader;
	struct raft_config config;
	uint64_t time_ms;
	const uint8_t *bytes = NULL;
	size_t size = 0;
	int code = ctl_data_open_snapshot(storage, index, &reader, &time_ms, &config);
	int r = code == CTL_OK ? snapshot_reader_next(reader, &bytes, &size) : 0;
	if (r != 0)
		code = ctl_fail(CTL_FAILED, "cannot read the snapshot: %s", ctl_data_error(r));
	if (code == CTL_OK)
		*ret = size < strlen(KV_SNAPSHOT_MAGIC) || memcmp(bytes, KV_SNAPSHOT_MAGIC, strlen(KV_SNAPSHOT_MAGIC)) != 0;
	(void)snapshot_reader_free(reader);
	return code;
}

int other_program_detect(struct storage *storage, const struct storage_state *state, bool *ret)
{
	*ret = false;
	if (state->snapshot_index > 0)
		return check_snapshot(storage, state->snapshot_index, ret);
	return ctl_data_walk(storage, state->base_index + 1, state->last_index, check_entry, ret);
}

int other_program_reject(const char *directory)
{
	return ctl_fail(CTL_FAILED,
			"%s has the data of another program that uses libreplicator, and not those of the key-value store, so nothing was "
			"changed. Only that program can restore or recover its cluster; see replicator-recovery(7)",
			directory);
}
