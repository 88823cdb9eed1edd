#include "daemon/raftd/requests/new_cluster.h"

#include "daemon/raft/config_codec.h"

/* The conversion is normally the first command. If it comes later, a new leader may propose a second one, which changes nothing. */
#define ENTRIES_MAX 16U
#define BYTES_MAX 65536U

static bool is_conversion(const struct raft_entry *entry)
{
	struct kv_command command;
	return entry->type == RAFT_ENTRY_COMMAND && kv_command_decode(entry->data, entry->size, &command) == KV_DECODE_OK &&
	       command.operation == KV_CONVERT_HTTP;
}

bool new_cluster_needs_conversion(const struct member *member)
{
	struct raft_entry entries[ENTRIES_MAX];
	struct kv_stats stats;
	uint32_t n = 0;
	kv_store_stats(member->store, &stats);
	/* A restored or recovered cluster begins with a snapshot, and has no entry 1. */
	if (stats.http_converted != 0 || member->status.first_index != 1 ||
	    replicator_read_log(member->replicator, 1, entries, ENTRIES_MAX, BYTES_MAX, &n) != 0 || n == 0)
		return false;
	for (uint32_t k = 0; k < n; k++)
		if (is_conversion(&entries[k]))
			return false;
	return entries[0].type == RAFT_ENTRY_CONFIG && raft_config_level(entries[0].data, entries[0].size) >= KV_COMMAND_LEVEL_ATTRIBUTES;
}
