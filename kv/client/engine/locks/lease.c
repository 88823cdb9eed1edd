/* See lease.h. */
#include "kv/client/engine/locks/lease.h"

#include "common/base/bytes.h"
#include "kv/client/engine/internal.h"

void lease_start(struct lease *lease, struct engine *engine)
{
	uint64_t former = engine->options.former_lease;
	*lease = (struct lease){.engine = engine, .former = {former}, .renews_former = former != 0};
}

/* Passes the id of a lease, or 0, to the engine's owner, which saves it for the next start of the bridge. */
static void save_lease(const struct lease *lease, uint64_t id)
{
	const struct engine_events *events = &lease->engine->options.events;
	if (events->leased != NULL)
		events->leased(events->arg, id);
}

/* Opens a lease if `id` is 0, and otherwise renews that lease. Returns false if the session has no capacity. */
static bool submit(struct lease *lease, struct own_write *write, uint64_t id)
{
	uint8_t lasts[KV_LEASE_VALUE_SIZE];
	put_le32(lasts, LEASE_MS);
	const struct request_call call = {.kind = REQUEST_WRITE, .operation = KV_LEASE, .expected = id, .value = {lasts, sizeof lasts}};
	*write = (struct own_write){.kind = id != 0 ? OWN_RENEW_LEASE : OWN_OPEN_LEASE, .lease = id};
	return own_write_submit(lease->engine, write, &call);
}

/* Renewals do not wait for each other, so that slow commits do not reduce their rate. Returns false if too many are in flight. */
static bool renew(struct lease *lease, uint64_t id)
{
	for (size_t k = 0; k < sizeof lease->renewals / sizeof *lease->renewals; k++)
		if (lease->renewals[k].request == NULL)
			return submit(lease, &lease->renewals[k], id);
	return false;
}

static bool may_open(const struct lease *lease)
{
	return lease->opening.request == NULL && !lease->engine->stopping;
}

void lease_tick(struct lease *lease, bool needed)
{
	const struct engine *engine = lease->engine;
	/* The previous bridge's lease is renewed once, so that its clients have a whole lease period to reconnect. */
	if (lease->renews_former)
		lease->renews_former = !renew(lease, lease->former[0]);
	if (!needed) {
		/* An idle lease is reused for the next lock while lease_has_margin holds, so that short locks do not each open a lease. A
		 * stopping bridge keeps its lease's id saved, because the keys of the closed connections are attached to it. */
		if (lease->id != 0 && !lease_has_margin(lease, engine->now_ms)) {
			lease->id = 0;
			if (!engine->stopping)
				save_lease(lease, 0);
		}
	} else if (lease->id != 0 && engine->now_ms >= lease->next_ms) {
		(void)renew(lease, lease->id);
		lease->next_ms = engine->now_ms + LEASE_RENEW_MS;
	} else if (lease->id == 0 && may_open(lease) && !submit(lease, &lease->opening, 0)) {
		lease->next_ms = engine->now_ms + OWN_RETRY_MS;
	}
}

uint64_t lease_due_ms(const struct lease *lease, bool needed)
{
	uint64_t due_ms = lease->renews_former ? lease->engine->now_ms + OWN_RETRY_MS : UINT64_MAX;
	if (needed && (lease->id != 0 || may_open(lease)))
		due_ms = min_u64(due_ms, lease->next_ms);
	if (lease->id != 0)
		due_ms = min_u64(due_ms, lease->renewed_ms + (needed ? LEASE_LOST_MS : LEASE_READABLE_MS + 1));
	return due_ms;
}

static enum lease_event handle_opened(struct lease *lease, const struct own_write *write, const struct own_outcome *outcome)
{
	if (outcome->status == OWN_UNKNOWN)
		return LEASE_UNCHANGED; /* the next lease_tick opens another lease */
	if (outcome->status == OWN_REJECTED || outcome->number == 0)
		return LEASE_REJECTED;
	lease->id = outcome->number;
	lease->renewed_ms = write->submitted_ms;
	lease->next_ms = write->submitted_ms + LEASE_RENEW_MS;
	save_lease(lease, lease->id);
	return LEASE_OPENED;
}

enum lease_event lease_written(struct lease *lease, const struct own_write *write, const struct own_outcome *outcome)
{
	if (write->kind == OWN_OPEN_LEASE)
		return handle_opened(lease, write, outcome);
	if (write->lease != lease->id || outcome->status != OWN_DONE)
		return LEASE_UNCHANGED;
	if (outcome->number == 0)
		return LEASE_ENDED;
	lease->renewed_ms = max_u64(lease->renewed_ms, write->submitted_ms);
	return LEASE_UNCHANGED;
}

void lease_abandon(struct lease *lease)
{
	raft_assert(lease->id != 0);
	memmove(lease->former + 1, lease->former, sizeof lease->former - sizeof *lease->former);
	lease->former[0] = lease->id;
	lease->id = 0;
	lease->next_ms = lease->engine->now_ms;
}

void lease_forget_former(struct lease *lease)
{
	memset(lease->former, 0, sizeof lease->former);
	lease->renews_former = false;
	save_lease(lease, 0);
}

bool lease_is_former(const struct lease *lease, uint64_t id)
{
	for (unsigned k = 0; k < LEASE_FORMER_MAX; k++)
		if (id != 0 && lease->former[k] == id)
			return true;
	return false;
}

void lease_stop(struct lease *lease)
{
	lease->next_ms = lease->engine->now_ms;
}
