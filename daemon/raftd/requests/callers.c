#include "daemon/raftd/requests/callers.h"

#include <stddef.h>

#define PRESENT_US 11000000U /* A client counts as present for two of a bridge's intervals between membership queries. */
#define LOST_US 2000000U     /* A client that keeps asking for the leader for this long cannot reach it. */
#define PAUSE_US 2000000U    /* After such a pause between its queries, a client is assumed to have reached the leader. */

void callers_init(struct callers *callers)
{
	TAILQ_INIT(&callers->present);
	TAILQ_INIT(&callers->asking);
}

static void end_series(struct callers *callers, struct caller *caller)
{
	TAILQ_REMOVE(&callers->asking, caller, asking_link);
	callers->n_lost -= caller->is_lost;
	caller->is_asking = caller->is_lost = false;
}

static void extend_series(struct callers *callers, struct caller *caller, uint64_t now_us)
{
	if (caller->is_asking)
		end_series(callers, caller);
	else
		caller->asks_since_us = now_us;
	caller->asked_us = now_us;
	caller->is_asking = true;
	caller->is_lost = now_us >= caller->asks_since_us + LOST_US;
	callers->n_lost += caller->is_lost;
	TAILQ_INSERT_TAIL(&callers->asking, caller, asking_link);
}

static void forget(struct callers *callers, struct caller *caller)
{
	if (caller->is_asking)
		end_series(callers, caller);
	TAILQ_REMOVE(&callers->present, caller, link);
	LIST_REMOVE(caller, bucket_link);
	LIST_INSERT_HEAD(&callers->unused, caller, bucket_link);
	callers->n_present--;
}

/* In a full table, the new caller replaces the one that has been silent longest. */
static struct caller *add(struct callers *callers, uint64_t connection)
{
	if (callers->n_present == CLIENTS_MAX)
		forget(callers, TAILQ_FIRST(&callers->present));
	struct caller *caller = LIST_FIRST(&callers->unused);
	if (caller != NULL)
		LIST_REMOVE(caller, bucket_link);
	else
		caller = &callers->slots[callers->n_slots++];
	*caller = (struct caller){.connection = connection};
	LIST_INSERT_HEAD(&callers->buckets[client_bucket(connection)], caller, bucket_link);
	callers->n_present++;
	return caller;
}

static void expire(struct callers *callers, uint64_t leader, uint64_t now_us)
{
	/* A client cannot have failed to reach a leader of which it has not been told yet. */
	bool is_new = leader == 0 || leader != callers->leader;
	struct caller *oldest;

	callers->leader = leader;
	while ((oldest = TAILQ_FIRST(&callers->asking)) != NULL && (is_new || now_us >= oldest->asked_us + PAUSE_US))
		end_series(callers, oldest);
	while ((oldest = TAILQ_FIRST(&callers->present)) != NULL && now_us >= oldest->last_us + PRESENT_US)
		forget(callers, oldest);
}

void callers_record(struct callers *callers, uint64_t connection, bool asks_leader, uint64_t leader, uint64_t now_us)
{
	expire(callers, leader, now_us);
	struct caller *caller = LIST_FIRST(&callers->buckets[client_bucket(connection)]);
	while (caller != NULL && caller->connection != connection)
		caller = LIST_NEXT(caller, bucket_link);
	if (caller != NULL)
		TAILQ_REMOVE(&callers->present, caller, link);
	else
		caller = add(callers, connection);
	TAILQ_INSERT_TAIL(&callers->present, caller, link);
	caller->last_us = now_us;
	if (asks_leader)
		extend_series(callers, caller, now_us);
}
