#include "bridge/agent/store/publisher_link.h"

#include "bridge/agent/base/loop.h"

#define SILENCE_MAX_MS 10000u

static struct evbuffer *request(void *arg, link_reply_handler handler, void *context)
{
	struct publisher_link *link = arg;
	return link_queue_request(&link->queue, handler, context);
}

static void schedule(void *arg, uint64_t delay_ms)
{
	const struct publisher_link *link = arg;
	timer_set(link->timer, delay_ms);
}

static void on_timer(EVENT_ARGUMENTS)
{
	publisher_send_batch(arg);
}

void publisher_link_init(struct publisher_link *link, const struct bridge_address *bridge, const struct agent_host *host, const char *token)
{
	const struct publisher_port port = {.request = request, .schedule = schedule, .arg = link};
	link->publisher = publisher_new(host, token, port);
	link->timer = timer_new(bridge->base, on_timer, link->publisher);
	link_queue_init(&link->queue, bridge);
}

const char *publisher_link_problem(const struct publisher_link *link, uint64_t now_ms)
{
	/* A bridge that hangs never ends the batch, so the publisher itself sees no failure. */
	if (link_queue_silence_ms(&link->queue) > SILENCE_MAX_MS)
		return "this host's services are not published: raft-bridge does not reply";
	return publisher_problem(link->publisher, now_ms);
}
