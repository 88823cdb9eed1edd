/*
 * See client_internal.h: notifications of keys for Redis clients. While somebody subscribes to them, one watch of all keys hands every change to
 * the codec, which knows who wants to hear of it.
 */
#include "bridge/front/client_internal.h"

#define AGAIN_MS 1000u /* after the watch has ended by itself */

static void take_event(void *arg, const struct kv_event *event)
{
	const struct clients *clients = arg;
	resp_changed(clients->resp, event);
}

/* Those who wait for their subscription to begin are told that it has. */
static void let_go(struct clients *clients)
{
	struct client *client;
	if (clients->notifying)
		return;
	clients->notifying = true;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		struct request *request = client->head;
		if (request == NULL || request->kind != REQUEST_LOCAL || request->answer != ANSWER_NONE)
			continue;
		request->answer = ANSWER_TEXT;
		(void)clients_answered(&clients, request, request->value,
				       request->value_size); /* a text is always taken */
	}
}

static void take_at(void *arg, uint64_t index)
{
	(void)index;
	let_go(arg);
}

/* Changes may be missing: as in Redis, nobody is told. */
static void take_end(void *arg, const struct line_problem *why)
{
	struct clients *clients = arg;
	(void)why;
	clients->notifications = NULL;
	clients->notifying = false;
}

void client_notify_turn(struct clients *clients, uint64_t now_ms)
{
	static const struct watch_events events = {.event = take_event, .at = take_at, .ended = take_end};
	bool wanted = resp_wants_changes(clients->resp);
	if (wanted && clients->notifications == NULL && now_ms >= clients->notify_again_ms) {
		if (clients->notify_again_ms != 0)
			let_go(clients); /* it has ended at once: the members may be too old. Nobody waits for them */
		clients->notifications = watch_open(clients->options.watches,
						    &(struct watch_wish){.events = &events, .arg = clients}, now_ms);
		clients->notify_again_ms = now_ms + AGAIN_MS;
	} else if (!wanted && clients->notifications != NULL) {
		client_notify_stop(clients);
	} else if (wanted && !clients->notifying && now_ms >= clients->notify_again_ms) {
		let_go(clients); /* there is no leader: nothing changes, and the subscription is there */
	}
}

void client_notify_stop(struct clients *clients)
{
	if (clients->notifications != NULL)
		(void)watch_close(clients->options.watches, clients->notifications);
	clients->notifications = NULL;
	clients->notifying = false;
	clients->notify_again_ms = 0;
}
