/*
 * The limit on the memory of the store. All members hold the same state: without a limit, one client that writes in a loop lets all of
 * them run out of memory together. The leader accepts only writes that fit (admission.h); this file knows the limit, raises
 * the alarms, and tells the journal. This file must not know clients.
 */
#include "server.h"

#include "daemon/service/memory.h"
#include "daemon/service/service.h"

#include <string.h>

/* The default limit. The rest is for the second copy of the state while a snapshot is installed, for what snapshots and dumps
 * keep of earlier states, for the log's cache and for the system. */
#define DEFAULT_PERCENT 40u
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

	server->store_max = config->store_max;
	if (config->store_max == 0)
		server->store_max = service_memory(count_neighbours(config, server->member)) / 100u * DEFAULT_PERCENT;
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
	static const uint64_t mib = 1024 * 1024;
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
				   (unsigned long long)(server->store_max / mib));
	else
		service_log_fields(5, "store-has-room", &fields,
				   "the store is below its memory limit again: %llu of %llu MiB",
				   (unsigned long long)(bytes / mib), (unsigned long long)(server->store_max / mib));
}
