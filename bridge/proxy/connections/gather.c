/*
 * An optimisation: a busy bridge collects the requests of several event loop iterations in one frame.
 *
 * A frame wakes a dozen threads on its way, however few requests it has. So after an iteration that did work for clients, the bridge polls
 * for more requests before it sends. It never sleeps meanwhile. It sends in the first iteration without work, or when the iterations have
 * spent a sixteenth of one iteration's budget, which is about 500 small requests with their replies. A single connection shares its frames
 * with no other, so its requests are sent at once.
 */
#include "bridge/proxy/connections/internal.h"

#define ITERATION_WORK 32u /* charged for each iteration that sends nothing, to bound their number */

void gather_decide(struct bridge_clients *clients, uint32_t work)
{
	uint32_t work_max = clients->options.work_budget / 16;
	clients->gathered_work += work + ITERATION_WORK;
	if (work == 0 || clients->gathered_work >= work_max || clients->n < 2 || clients->stopping)
		clients->gathered_work = 0;
	engine_gather(clients->options.engine, gather_pending(clients));
}

void gather_add_reply_work(struct bridge_clients *clients)
{
	if (gather_pending(clients))
		clients->gathered_work += clients->work;
}

bool gather_pending(const struct bridge_clients *clients)
{
	return clients->gathered_work > 0;
}
