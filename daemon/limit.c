/*
 * The limit on the memory of the store. All members hold the same state: without a limit, one client that writes in a loop lets all of
 * them run out of memory together. The leader accepts only writes that fit (admission.h); this file knows the limit, raises
 * the alarms, and tells the journal. It also packs a heap with many holes, and notices a state that the host cannot hold.
 * This file must not know clients.
 */
#include "daemon/heap.h"
#include "daemon/server.h"

#include "daemon/service/memory.h"
#include "daemon/service/service.h"

#include <string.h>

/* The default limit. The rest is for the second copy of the state while a snapshot is installed, for what snapshots and dumps
 * keep of earlier states, for the log's cache and for the system. */
#define DEFAULT_PERCENT 40u
#define MIB (UINT64_C(1) << 20)
/* What a member needs besides its store at the least: a quarter of its memory, or this much. */
#define REST_MAX (256 * MIB)
/* One turn can add its share of work and one transaction, whose values are also kept for watchers. */
#define TURN_GROWTH_MAX (2 * (uint64_t)KV_TOUCHED_SIZE_MAX + 16 * MIB)
/* The store is packed when the free part of the heap has grown by this fraction of store_max. */
#define PACK_PARTS 8u
#define LOG_ENTRIES_AT_ONCE 256u
#define NEARLY_FULL_PERCENT 90u
/* The journal says that there is room again when there is this much: a store that stays at its limit must not fill the journal. */
#define ROOM_AGAIN_PERCENT 95u

/* Members whose endpoints name the same host share its memory. */
static unsigned count_neighbours(const struct config *config, const struct config_member *member)
{
	const char *colon = strrchr(member->peer, ':');
	size_t host = colon != NULL ? (size_t)(colon - member->peer) + 1 : 0;
	bool local = strncmp(member->peer, "ipc:", 4) == 0;
	unsigned n = 0;

	for (unsigned k = 0; k < config->n_members; k++)
		n += local ? strncmp(config->members[k].peer, "ipc:", 4) == 0
			   : strncmp(config->members[k].peer, member->peer, host) == 0;
	return n;
}

void server_set_store_max(struct server *server)
{
	const struct config *config = server->config;
	unsigned sharing = count_neighbours(config, server->member);
	uint64_t memory = service_memory(sharing, SERVICE_MEMORY_HARD);

	server->store_bearable = memory - (memory / 4 < REST_MAX ? memory / 4 : REST_MAX);
	server->store_max = config->store_max;
	if (config->store_max == 0)
		server->store_max = service_memory(sharing, SERVICE_MEMORY_FAST) / 100u * DEFAULT_PERCENT;
}

/* All that the rest of the log can add to the store, as far as the log can be read. */
static uint64_t expect_growth(struct server *server)
{
	struct raft_entry entries[LOG_ENTRIES_AT_ONCE];
	struct kv_command command;
	uint64_t bytes = 0;
	uint32_t n = 0;

	for (uint64_t index = server->status.applied + 1;
	     replicator_read_log(server->replicator, index, entries, LOG_ENTRIES_AT_ONCE, MIB, &n) == 0 && n > 0;
	     index += n)
		for (uint32_t k = 0; k < n; k++)
			if (entries[k].type == RAFT_ENTRY_COMMAND &&
			    kv_command_decode(entries[k].data, entries[k].size, &command) == KV_DECODE_OK)
				bytes += kv_command_growth(NULL, &command, NULL, 0).most.memory;
	return bytes;
}

bool server_lacks_memory(struct server *server)
{
	uint64_t bytes = kv_store_memory(server->store);

	/* A leader with the same store_max lets a store pass it only by the results that it keeps. */
	if (bytes <= server->store_max || bytes < server->store_checked + MIB ||
	    kv_store_kept_memory(server->store) >= bytes - server->store_max)
		return false;
	server->store_checked = bytes;
	if (bytes <= server->store_bearable && service_memory_can_map(TURN_GROWTH_MAX))
		return false;
	uint64_t mapped = service_memory_mapped();
	uint64_t needed = (mapped > bytes ? mapped : bytes) + expect_growth(server) + REST_MAX;
	service_log(2, "too-little-memory",
		    "stopped: the data take %llu MiB, more than store_max, and this member has no memory for more. With the "
		    "rest of its log it needs up to %llu MiB. Give it that memory (the host's, MemoryMax=, LimitAS=) and "
		    "start it again; then delete keys",
		    (unsigned long long)(bytes / MIB), (unsigned long long)(needed / MIB));
	return true;
}

bool server_tend_heap(struct server *server)
{
	if (server->garbage.n > 0) {
		server->work += kv_garbage_collect(&server->garbage, SERVER_WORK_SHARE);
		return true;
	}
	uint64_t heap = heap_size();
	if (!server->packs && heap < server->store_max / 2)
		return false;
	/* What a snapshot holds looks like free blocks, and cannot be moved. */
	if (server->status.snapshotting || server->loader != NULL || kv_pins_any(&server->pins))
		return false;
	uint64_t bytes = kv_store_memory(server->store);
	uint64_t unused = heap > bytes ? heap - bytes : 0;
	if (unused < server->heap_unused)
		server->heap_unused = unused;
	if (!server->packs && unused - server->heap_unused > server->store_max / PACK_PARTS) {
		server->pack = (struct kv_pack){.tree = 0};
		server->heap_unused = unused;
		server->packs = true;
	}
	if (server->packs)
		server->packs = kv_store_pack(server->store, &server->pack);
	return server->packs;
}

uint64_t server_store_alarms(const struct server *server)
{
	uint64_t bytes = kv_store_memory(server->store);

	if (bytes >= admission_full_from(server->store_max))
		return KV_ALARM_STORE_FULL;
	return bytes / NEARLY_FULL_PERCENT >= server->store_max / 100u ? KV_ALARM_STORE_NEARLY_FULL : 0;
}

/* Returns whether the state has changed. Called in every turn: cheap. */
static bool note_state(struct server *server, uint64_t bytes)
{
	uint64_t full_from = admission_full_from(server->store_max);
	bool full = server->store_was_full ? bytes / ROOM_AGAIN_PERCENT >= full_from / 100u : bytes >= full_from;
	bool changed = full != server->store_was_full;
	server->store_was_full = full;
	return changed;
}

void server_watch_store(struct server *server)
{
	uint64_t bytes = kv_store_memory(server->store);
	const struct replicator_status *status = &server->status;
	uint64_t term = status->role == RAFT_LEADER ? status->term : 0;

	admission_update(&server->admission, term, status->last_index, status->applied);
	applications_update(&server->applications, term, status->last_index, status->applied);
	if (!note_state(server, bytes))
		return;
	struct service_fields fields = server_log_fields(server);
	if (server->store_was_full)
		service_log_fields(3, "store-full", &fields,
				   "the store has reached its memory limit of %llu MiB: the leader refuses writes that "
				   "add to it. Delete keys, or raise store_max in raft.conf on all hosts and reload",
				   (unsigned long long)(server->store_max / MIB));
	else
		service_log_fields(5, "store-has-room", &fields,
				   "the store is below its memory limit again: %llu of %llu MiB",
				   (unsigned long long)(bytes / MIB), (unsigned long long)(server->store_max / MIB));
}
