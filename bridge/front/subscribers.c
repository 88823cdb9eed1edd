/* Delivers published messages and changes of keys to subscribed Redis clients. */
#include "bridge/front/internal.h"

/* While any Redis client is subscribed, the bridge runs one watch that receives all published messages in log order. The watch also
 * receives all changes of keys if a subscriber wants them. The events wait in the backlog of the Redis codec, which knows the subscribers.
 * Each event loop iteration lets the codec deliver a part. */

/* The watch that serves Redis subscribers pauses when this many bytes of events wait for delivery. The watch later catches up from the
 * members' logs. */
#define BACKLOG_MAX (1024u * 1024u)
#define CONGESTED_BYTES (OUTPUT_BYTES_MAX / 4)
/* the longest time that delivery of events to Redis subscribers pauses so that clients can read their output */
#define CONGESTED_WAIT_MS 2000u
#define OPEN_RETRY_MS 1000u /* the pause between attempts to open the watch that serves Redis subscribers */

/* A watch needs a key prefix even if it wants only published messages, so it gets this prefix, which hardly any key has. The Redis codec
 * drops the changes of any key that does have it. */
static const uint8_t no_keys[] = {0xff, 0xff, 0xff, 0xff, 0, 0xff};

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
						     .prefix = no_keys,
						     .prefix_size = sizeof no_keys,
						     .messages = true,
						     .has_after = demand->after != RESP_AFTER_NOW,
						     .after = demand->after != RESP_AFTER_NOW ? demand->after : 0};
		notify->watch = watch_open(engine_watches(clients->options.engine), &wanted, now_ms);
		notify->after = demand->after;
		notify->open_ms = now_ms + OPEN_RETRY_MS;
		notify->has_keys = false;
	}
	if (notify->watch != NULL && notify->has_keys != demand->keys)
		watch_use_prefix(engine_watches(clients->options.engine), notify->watch, demand->keys ? 0 : sizeof no_keys);
	notify->has_keys = demand->keys;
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
	return notify->has_gap || demand.sweeps || (demand.backlog > 0 && !(notify->waits && is_congested(clients)));
}

void client_notify_stop(struct bridge_clients *clients)
{
	close_watch(clients);
	resp_drop_backlog(clients->resp);
	clients->notify = (struct notify){.watch = NULL};
}
