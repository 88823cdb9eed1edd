/* Delivers published messages and changes of keys to subscribed Redis clients. */
#include "bridge/proxy/connections/internal.h"

/* While any Redis client is subscribed, the bridge runs one watch that receives the messages and the changes of keys for all subscriptions
 * in log order. The events wait in the backlog of the Redis codec, which knows the subscribers. Each event loop iteration lets the codec
 * deliver a part. */

/* The watch that serves Redis subscribers pauses when this many bytes of events wait for delivery. The watch later catches up from the
 * members' logs. */
#define BACKLOG_MAX (1024u * 1024u)
#define CONGESTED_BYTES (OUTPUT_BYTES_MAX / 4)
/* the longest time that delivery of events to Redis subscribers pauses so that clients can read their output */
#define CONGESTED_WAIT_MS 2000u
#define OPEN_RETRY_MS 1000u /* the pause between attempts to open the watch that serves Redis subscribers */
#define NARROW_MS 1000u	    /* After this time, the bridge stops asking for the events of a subscription that has ended. */

static bool has_capacity(void *arg)
{
	const struct bridge_clients *clients = arg;
	return resp_get_demand(clients->resp).backlog < BACKLOG_MAX;
}

static void handle_event(void *arg, const struct kv_event *event)
{
	struct bridge_clients *clients = arg;
	clients->notify.has_begun = true;
	clients->work += 1 + (event->key_size + event->value_size) / (4 * BYTES_PER_WORK);
	clients->notify.has_gap |= !resp_changed(clients->resp, event);
}

static void handle_progress(void *arg, uint64_t index)
{
	struct bridge_clients *clients = arg;
	(void)index;
	clients->notify.has_begun = true;
	clients->notify.has_gap |= !resp_entry_ended(clients->resp);
}

static void handle_end(void *arg, const struct line_problem *why)
{
	struct notify *notify = &((struct bridge_clients *)arg)->notify;
	notify->watch = NULL;
	notify->has_gap |= notify->has_begun || why->error == LINE_E_COMPACTED;
}

static void close_watch(struct bridge_clients *clients)
{
	if (clients->notify.watch != NULL)
		(void)watch_close(engine_watches(clients->options.engine), clients->notify.watch);
	clients->notify.watch = NULL;
	clients->notify.open_ms = 0;
}

static void follow_demand(struct bridge_clients *clients, const struct resp_demand *demand, uint64_t now_ms)
{
	static const struct watch_events events = {
		.event = handle_event, .at = handle_progress, .ended = handle_end, .has_capacity = has_capacity};
	struct notify *notify = &clients->notify;
	if (!notify->has_begun && demand->after < notify->after)
		close_watch(clients);
	if (notify->watch == NULL && now_ms >= notify->open_ms) {
		const struct watch_options wanted = {.events = &events,
						     .arg = clients,
						     .serves_subscriptions = true,
						     .has_after = demand->after != RESP_AFTER_NOW,
						     .after = demand->after != RESP_AFTER_NOW ? demand->after : 0};
		notify->watch = watch_open(engine_watches(clients->options.engine), &wanted, now_ms);
		notify->after = demand->after;
		notify->open_ms = now_ms + OPEN_RETRY_MS;
	}
}

void client_notify_subscribe(void *arg, struct kv_watch_prefix prefix, bool begins)
{
	struct watches *watches = engine_watches(((struct bridge_clients *)arg)->options.engine);
	if (begins)
		watches_begin_subscription(watches, prefix);
	else
		watches_expect_subscription(watches, prefix);
}

/* Finds out which prefixes the subscriptions still need. There can be a million of them, so this takes several iterations. */
static void narrow(struct bridge_clients *clients, const struct resp_demand *demand, uint64_t now_ms, uint32_t work_max)
{
	struct narrowing *narrowing = &clients->narrowing;
	if (!narrowing->runs && demand->may_narrow && narrowing->due_ms == 0)
		narrowing->due_ms = now_ms + NARROW_MS;
	bool begins = narrowing->due_ms != 0 && now_ms >= narrowing->due_ms;
	if (!begins && !narrowing->runs)
		return;
	narrowing->due_ms = 0;
	narrowing->runs = !resp_collect_prefixes(clients->resp, &narrowing->cover, &clients->work, work_max);
	if (!narrowing->runs)
		watches_narrow_subscriptions(engine_watches(clients->options.engine), &narrowing->cover);
}

/* Closes the connections of all subscribers after events were lost, because Redis clients expect to miss messages only while they are
 * disconnected. */
static void close_subscribers(struct bridge_clients *clients)
{
	struct bridge_client *client;
	TAILQ_FOREACH (client, &clients->all, all) {
		if (!resp_end_subscriptions(clients->resp, &client->codec_state))
			continue;
		client_quit(client);
		client_mark_dirty(client);
	}
}

static bool is_congested(const struct bridge_clients *clients)
{
	return clients->output_bytes > CONGESTED_BYTES;
}

/* Delays delivery for a while if much output is unread. Otherwise a burst of messages to many subscribers would reach the output limit
 * before the subscribers can read. */
static bool may_deliver(struct bridge_clients *clients, uint64_t now_ms)
{
	struct notify *notify = &clients->notify;
	if (!is_congested(clients))
		notify->congested_ms = 0;
	else if (notify->congested_ms == 0)
		notify->congested_ms = now_ms;
	notify->waits = notify->congested_ms != 0 && now_ms < notify->congested_ms + CONGESTED_WAIT_MS;
	return !notify->waits;
}

void client_notify_tick(struct bridge_clients *clients, uint64_t now_ms)
{
	uint32_t work_max = clients->options.work_budget / 4 + 1;
	if (clients->notify.has_gap)
		close_subscribers(clients);
	clients->work += resp_sweep(clients->resp, work_max);
	const struct resp_demand demand = resp_get_demand(clients->resp);
	narrow(clients, &demand, now_ms, work_max);
	if (!demand.messages) {
		client_notify_stop(clients);
		return;
	}
	follow_demand(clients, &demand, now_ms);
	uint32_t work = may_deliver(clients, now_ms) ? resp_deliver(clients->resp, work_max) : 0;
	clients->work += work;
	if (clients->notify.watch != NULL && has_capacity(clients))
		watch_resume(engine_watches(clients->options.engine), clients->notify.watch);
}

bool client_notify_pending(const struct bridge_clients *clients)
{
	const struct notify *notify = &clients->notify;
	const struct resp_demand demand = resp_get_demand(clients->resp);
	return notify->has_gap || demand.sweeps || clients->narrowing.runs ||
	       (demand.backlog > 0 && !(notify->waits && is_congested(clients)));
}

void client_notify_stop(struct bridge_clients *clients)
{
	close_watch(clients);
	(void)resp_entry_ended(clients->resp);
	resp_drop_backlog(clients->resp);
	clients->notify = (struct notify){.watch = NULL};
}
