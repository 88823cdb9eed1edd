/* See callers.h. */
#include "daemon/callers.h"

#define HERE_US 11000000u /* twice the time between two questions of a bridge for the membership */
#define LOST_US 2000000u  /* a client that still asks after this time does not reach the leader */
#define AGAIN_US 2000000u /* a client that asks again later than this has had a leader meanwhile */

/* Its slot, or the one of the client that was silent for longest. */
static struct caller *find_caller(struct callers *callers, uint64_t connection)
{
	struct caller *oldest = &callers->slots[0];
	for (unsigned k = 0; k < CALLERS_MAX; k++) {
		struct caller *caller = &callers->slots[k];
		if (caller->last_us != 0 && caller->connection == connection)
			return caller;
		if (caller->last_us < oldest->last_us)
			oldest = caller;
	}
	*oldest = (struct caller){.connection = connection};
	return oldest;
}

void callers_note(struct callers *callers, uint64_t connection, bool asks_leader, uint64_t now_us)
{
	struct caller *caller = find_caller(callers, connection);
	caller->last_us = now_us;
	if (!asks_leader)
		return;
	if (caller->asks_since_us == 0 || now_us > caller->asked_us + AGAIN_US)
		caller->asks_since_us = now_us;
	caller->asked_us = now_us;
}

void callers_forget_questions(struct callers *callers)
{
	for (unsigned k = 0; k < CALLERS_MAX; k++)
		callers->slots[k].asks_since_us = 0;
}

unsigned callers_count(const struct callers *callers, uint64_t now_us)
{
	unsigned n = 0;
	for (unsigned k = 0; k < CALLERS_MAX; k++)
		n += callers->slots[k].last_us != 0 && now_us < callers->slots[k].last_us + HERE_US;
	return n;
}

unsigned callers_count_lost(const struct callers *callers, uint64_t now_us)
{
	unsigned n = 0;
	for (unsigned k = 0; k < CALLERS_MAX; k++) {
		const struct caller *caller = &callers->slots[k];
		n += caller->asks_since_us != 0 && now_us < caller->asked_us + AGAIN_US &&
		     now_us >= caller->asks_since_us + LOST_US;
	}
	return n;
}
