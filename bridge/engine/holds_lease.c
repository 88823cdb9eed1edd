/* See holds.h: the lease that all keys of this bridge hang on. */
#include "bridge/engine/holds_internal.h"

#include "daemon/base/assert.h"
#include "kv/command.h"

/* Writes of leases ------------------------------------------------------------------------------------- */

/* False: there is no room for it. */
static bool hand_over(struct holds *holds, enum holds_write_kind kind, uint64_t lease, uint32_t lasts_ms,
		      uint64_t now_ms)
{
	struct holds_write *write = holds->writes;
	while (write < holds->writes + HOLDS_LEASE_WRITES_MAX && write->busy)
		write++;
	if (write == holds->writes + HOLDS_LEASE_WRITES_MAX)
		return false;
	*write = (struct holds_write){.operation = KV_LEASE,
				      .lease = lease,
				      .lasts_ms = lasts_ms,
				      .handed_ms = now_ms,
				      .kind = (uint8_t)kind};
	write->busy = holds->options.events.write(holds->options.events.arg, write);
	return write->busy;
}

static void remember(struct holds *holds, uint64_t lease)
{
	holds->options.events.remember(holds->options.events.arg, lease);
}

/* Life ------------------------------------------------------------------------------------------------- */

bool holds_lease_is_former(const struct holds *holds, uint64_t lease)
{
	for (unsigned k = 0; k < HOLDS_FORMER_MAX; k++)
		if (lease != 0 && holds->former[k] == lease)
			return true;
	return false;
}

/* The lease ends `lasts_ms` after the members hear of this. */
static void leave_lease(struct holds *holds, uint32_t lasts_ms, uint64_t now_ms)
{
	for (unsigned k = HOLDS_FORMER_MAX - 1; k > 0; k--)
		holds->former[k] = holds->former[k - 1];
	holds->former[0] = holds->lease;
	/* If there is no room for this, the lease ends by itself: nobody renews it. */
	(void)hand_over(holds, WRITE_END, holds->lease, lasts_ms, now_ms);
	holds->lease = 0;
	holds->next_ms = now_ms;
}

void holds_lease_lose(struct holds *holds, const struct line_problem *why, uint64_t now_ms)
{
	raft_assert(holds->lease != 0);
	leave_lease(holds, HOLDS_LEASE_MS - HOLDS_LOST_MS, now_ms); /* clients need time to stop their work */
	holds_lose_all(holds, why);
}

/* Clients that held keys when the bridge before ended get the time of a whole lease to come back. */
static void renew_former(struct holds *holds, uint64_t now_ms)
{
	holds->renews_former = !hand_over(holds, WRITE_RENEW, holds->former[0], HOLDS_LEASE_MS, now_ms);
}

static void renew(struct holds *holds, uint64_t now_ms)
{
	if (TAILQ_EMPTY(&holds->keys)) {
		leave_lease(holds, 0, now_ms);
		remember(holds, 0);
		return;
	}
	(void)hand_over(holds, WRITE_RENEW, holds->lease, HOLDS_LEASE_MS, now_ms);
	holds->next_ms = now_ms + HOLDS_RENEW_MS;
}

void holds_lease_turn(struct holds *holds, uint64_t now_ms)
{
	static const struct line_problem late = {
		.error = LINE_E_LOST,
		.text = "the members have not confirmed for 8 s that the key is still held; another "
			"client may get it"};
	if (holds->lease != 0 && now_ms >= holds->renewed_ms + HOLDS_LOST_MS)
		holds_lease_lose(holds, &late, now_ms);
	if (holds->renews_former)
		renew_former(holds, now_ms);
	if (now_ms < holds->next_ms)
		return;
	if (holds->lease != 0)
		renew(holds, now_ms);
	else if (!TAILQ_EMPTY(&holds->keys) && !holds->opening && !holds->stopping)
		holds->opening = hand_over(holds, WRITE_OPEN, 0, HOLDS_LEASE_MS, now_ms);
}

uint64_t holds_lease_due_ms(const struct holds *holds)
{
	uint64_t lost_ms = holds->renewed_ms + HOLDS_LOST_MS;
	if (holds->lease == 0) /* there was no room to open one, if one is necessary */
		return holds->opening || holds->stopping || TAILQ_EMPTY(&holds->keys) ? UINT64_MAX
										      : holds->now_ms + HOLDS_AGAIN_MS;
	return lost_ms < holds->next_ms ? lost_ms : holds->next_ms;
}

/* Outcomes --------------------------------------------------------------------------------------------- */

static void take_opened(struct holds *holds, const struct holds_write *write, const struct holds_outcome *outcome,
			uint64_t now_ms)
{
	static const struct line_problem too_many = {
		.error = LINE_E_BUSY,
		.text = "clients of too many hosts hold keys; the key is not held, try again later"};
	holds->opening = false;
	if (outcome->fate == HOLDS_REFUSED || (outcome->fate == HOLDS_DONE && outcome->number == 0)) {
		holds_refuse_all(holds, outcome->fate == HOLDS_REFUSED ? &outcome->problem : &too_many);
		return;
	}
	if (outcome->fate == HOLDS_DONE) {
		holds->lease = outcome->number;
		holds->renewed_ms = write->handed_ms;
		holds->next_ms = write->handed_ms + HOLDS_RENEW_MS;
		remember(holds, holds->lease);
	}
	holds_lease_turn(holds, now_ms);
	holds_try_all(holds);
}

static void take_renewed(struct holds *holds, const struct holds_write *write, const struct holds_outcome *outcome,
			 uint64_t now_ms)
{
	static const struct line_problem ended = {
		.error = LINE_E_LOST,
		.text = "the members have not heard of this host for 10 s; another client may have the key"};
	if (write->lease != holds->lease || outcome->fate != HOLDS_DONE)
		return;
	if (outcome->number == 0)
		holds_lease_lose(holds, &ended, now_ms);
	else if (write->handed_ms > holds->renewed_ms)
		holds->renewed_ms = write->handed_ms;
}

void holds_lease_written(struct holds *holds, struct holds_write *write, const struct holds_outcome *outcome,
			 uint64_t now_ms)
{
	raft_assert(write->busy);
	write->busy = false;
	if (write->kind == WRITE_OPEN)
		take_opened(holds, write, outcome, now_ms);
	else if (write->kind == WRITE_RENEW)
		take_renewed(holds, write, outcome, now_ms);
}
