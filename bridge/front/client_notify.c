/* See client_notify.h. */
#include "bridge/front/client_internal.h"

#include <string.h>

#define BACKLOG_MAX (1024u * 1024u) /* above it the watch falls behind, and later reads on from the members' logs */
#define TURN_EFFORT 1000000u	    /* for deliveries, about in nanoseconds */
#define CROWDED_BYTES (OUTPUT_BYTES_MAX / 4)
#define CROWDED_WAIT_MS 2000u /* clients that have not made room by then do not read, and are not waited for */
#define OPEN_AGAIN_MS 1000u   /* after members have refused the watch */

/* Every watch needs a prefix. Hardly any key has this one, and the codec drops changes that nobody wants. */
static const uint8_t no_keys[] = {0xff, 0xff, 0xff, 0xff, 0, 0xff};

/* The watch ------------------------------------------------------------------------------------------------ */

static bool has_room(void *arg)
{
	const struct clients *clients = arg;
	return clients->notify.backlog.len < BACKLOG_MAX;
}

static void take_event(void *arg, const struct kv_event *event)
{
	struct clients *clients = arg;
	struct output output = {.pool = clients->options.pool, .buffer = &clients->notify.backlog};
	output_add(&output, event, sizeof *event);
	output_add(&output, event->key, event->key_size);
	output_add(&output, event->value, event->value_size);
	clients->notify.has_begun = true;
	clients->notify.has_gap |= output.failed;
}

static void take_at(void *arg, uint64_t index)
{
	struct clients *clients = arg;
	(void)index;
	clients->notify.has_begun = true;
}

static void take_end(void *arg, const struct line_problem *why)
{
	struct notify *notify = &((struct clients *)arg)->notify;
	notify->watch = NULL;
	notify->has_gap |= notify->has_begun || why->error == LINE_E_COMPACTED;
}

static void close_watch(struct clients *clients)
{
	if (clients->notify.watch != NULL)
		(void)watch_close(engine_watches(clients->options.engine), clients->notify.watch);
	clients->notify.watch = NULL;
	clients->notify.open_ms = 0;
}

static void follow_wish(struct clients *clients, const struct resp_wish *wish, uint64_t now_ms)
{
	static const struct watch_events events = {
		.event = take_event, .at = take_at, .ended = take_end, .has_room = has_room};
	struct notify *notify = &clients->notify;
	size_t prefix_size = wish->keys ? 0 : sizeof no_keys;
	if (!notify->has_begun && wish->after < notify->after)
		close_watch(clients);
	if (notify->watch == NULL && now_ms >= notify->open_ms) {
		const struct watch_wish wanted = {.events = &events,
						  .arg = clients,
						  .prefix = no_keys,
						  .prefix_size = prefix_size,
						  .messages = true,
						  .has_after = wish->after != RESP_AFTER_NOW,
						  .after = wish->after != RESP_AFTER_NOW ? wish->after : 0};
		notify->watch = watch_open(engine_watches(clients->options.engine), &wanted, now_ms);
		notify->after = wish->after;
		notify->open_ms = now_ms + OPEN_AGAIN_MS;
	} else if (notify->watch != NULL && notify->has_keys != wish->keys) {
		notify->has_gap |=
			!watch_set_prefix(engine_watches(clients->options.engine), notify->watch, no_keys, prefix_size);
	}
	notify->has_keys = wish->keys;
}

/* Delivery ------------------------------------------------------------------------------------------------- */

/* A Redis client misses messages only while it is not connected. So a gap closes the connections of all subscribers. */
static void close_subscribers(struct clients *clients)
{
	struct client *client;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (!resp_end_subscriptions(clients->resp, &client->speaker))
			continue;
		client->quitting = true;
		client_mark_dirty(client);
	}
}

static bool is_crowded(const struct clients *clients)
{
	return clients->output_bytes > CROWDED_BYTES;
}

/* A burst for many subscribers would reach the limit of all output before they can read. So delivery waits for them for a while. */
static bool may_deliver(struct clients *clients, uint64_t now_ms)
{
	struct notify *notify = &clients->notify;
	if (!is_crowded(clients))
		notify->crowded_ms = 0;
	else if (notify->crowded_ms == 0)
		notify->crowded_ms = now_ms;
	notify->waits = notify->crowded_ms != 0 && now_ms < notify->crowded_ms + CROWDED_WAIT_MS;
	return !notify->waits;
}

static void deliver(struct clients *clients, uint64_t now_ms)
{
	struct buffer *backlog = &clients->notify.backlog;
	uint64_t effort = 0;
	while (may_deliver(clients, now_ms) && backlog->len > 0 && effort < TURN_EFFORT) {
		struct kv_event event;
		memcpy(&event, backlog->bytes + backlog->at, sizeof event);
		event.key = backlog->bytes + backlog->at + sizeof event;
		event.value = event.key + event.key_size;
		effort += resp_changed(clients->resp, &event);
		uint32_t size = (uint32_t)sizeof event + event.key_size + event.value_size;
		backlog->at += size;
		backlog->len -= size;
	}
	if (backlog->len == 0)
		buffer_release(clients->options.pool, backlog);
	if (clients->notify.watch != NULL && has_room(clients))
		watch_resume(engine_watches(clients->options.engine), clients->notify.watch);
}

void client_notify_turn(struct clients *clients, uint64_t now_ms)
{
	if (clients->notify.has_gap)
		close_subscribers(clients);
	const struct resp_wish wish = resp_get_wish(clients->resp);
	if (!wish.messages) {
		client_notify_stop(clients);
		return;
	}
	follow_wish(clients, &wish, now_ms);
	deliver(clients, now_ms);
}

bool client_notify_pending(const struct clients *clients)
{
	const struct notify *notify = &clients->notify;
	return notify->has_gap || (notify->backlog.len > 0 && !(notify->waits && is_crowded(clients)));
}

void client_notify_stop(struct clients *clients)
{
	close_watch(clients);
	buffer_release(clients->options.pool, &clients->notify.backlog);
	clients->notify = (struct notify){.watch = NULL};
}
