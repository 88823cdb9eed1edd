/*
 * Implements SELECT. raft-kv has only database 0, and rejects the others. But some clients, such as redis-cli, continue after that error,
 * and their commands then reach database 0.
 *
 * A client that keeps all its keys in one other database still works, so it may continue. Two things would silently destroy data of
 * database 0, and are rejected: a flush that is meant for another database, and the writes of a connection that relies on databases to keep
 * its keys apart.
 */
#include "bridge/resp/internal.h"

void resp_select(struct resp_call *call)
{
	int64_t database = resp_integer(call, &call->words[1]);
	if (!resp_has_failed(call) && database >= 0)
		call->client->databases.selected = database;
	resp_check_database(call, &call->words[1]);
}

void resp_guard_database(struct resp_call *call, size_t first_step)
{
	const struct resp *resp = call->resp;
	struct resp_databases *databases = &call->client->databases;
	bool writes = call->request.kind == REQUEST_HOLD, flushes = false;
	bool uses_keys = resp->n_steps > first_step || (call->command->flags & (RESP_READ | RESP_WRITE)) != 0;
	if (!uses_keys || (call->command->flags & RESP_PUBSUB) != 0) /* Channels belong to no database. */
		return;
	databases->has_used_several |= databases->has_used_any && databases->last_used != databases->selected;
	databases->has_used_any = true;
	databases->last_used = databases->selected;
	if (databases->selected == 0)
		return;
	for (const struct kv_step *step = resp->steps + first_step; step < resp->steps + resp->n_steps; step++) {
		writes |= resp_step_writes(step);
		flushes |= kv_writes_prefix(kv_step_type(step->operation)) && step->key_size == 0;
	}
	if (flushes || (writes && databases->has_used_several))
		resp_fail(call,
			  "UNSUPPORTED this would %s database 0, because SELECT %lld was rejected; nothing was written. Send SELECT 0, or "
			  "see MOVING FROM REDIS in raft-redis(7)",
			  flushes ? "empty" : "write to", (long long)databases->selected);
}
