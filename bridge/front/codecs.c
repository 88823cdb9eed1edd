/* Connects the two codecs to the bridge. This file chooses the codec of a connection, implements the callbacks of the Redis codec, and
 * delivers events to Redis subscribers. */
#include "bridge/front/internal.h"

#include "common/service/service.h"

#include <syslog.h>

/* Chooses Redis's protocol if the input begins with an array, or with a Redis command in capitals. Otherwise the connection keeps the codec
 * of lines, with which it begins. */
int codecs_read_first(struct bridge_client *client, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	size_t size = 0;
	while (ret_input->taken < len && (bytes[ret_input->taken] == '\r' || bytes[ret_input->taken] == '\n'))
		ret_input->taken++; /* empty lines ask for nothing, whatever the protocol */
	if (ret_input->taken > 0)
		return CODEC_EMPTY;
	while (size < len && bytes[size] != ' ' && bytes[size] != '\t' && bytes[size] != '\r' && bytes[size] != '\n')
		size++;
	bool is_redis = bytes[0] == '*' || resp_is_command(bytes, size, size == len);
	if (is_redis && bytes[0] != '*' && size == len)
		return CODEC_MORE;
	if (is_redis)
		client->speaker.codec = resp_codec(client->clients->resp);
	client->is_new = false;
	return client->speaker.codec->read(&client->speaker, bytes, len, ret_input);
}

/* What Redis's codec asks of the bridge --------------------------------------------------------------- */

static void get_facts(void *arg, struct resp_facts *ret_facts)
{
	const struct bridge_clients *clients = arg;
	*ret_facts = (struct resp_facts){.connections = clients->n,
					 .connections_max = clients->options.connections_max,
					 .accepted = clients->accepted,
					 .waiting = engine_get_stats(clients->options.engine).holds.waiting,
					 .members = clients->options.config->n_members,
					 .uptime_s = (clock_now_ms() - clients->started_ms) / 1000,
					 .has_leader = engine_leader_id(clients->options.engine) != 0};
}

static void describe(void *arg, const struct speaker *speaker, struct resp_connection *ret_connection)
{
	const struct bridge_client *client =
		(const struct bridge_client *)(const void *)((const uint8_t *)speaker - offsetof(struct bridge_client, speaker));
	(void)arg;
	*ret_connection = (struct resp_connection){.unread = client->out.capacity, .idle_ms = clock_now_ms() - client->read_ms};
	if (client->place->redis) {
		client_socket_address(client->fd, true, ret_connection->address);
		client_socket_address(client->fd, false, ret_connection->local_address);
	}
}

static void push(void *arg, struct speaker *speaker, const void *bytes, size_t size)
{
	struct bridge_client *client = (struct bridge_client *)(void *)((uint8_t *)speaker - offsetof(struct bridge_client, speaker));
	(void)arg;
	client_push(client, bytes, size);
}

static void warn(enum resp_warning warning, const char *text)
{
	if (warning == RESP_WARNING_NUMSUB)
		service_log(LOG_WARNING, "redis-numsub", "%s", text);
	else
		service_log(LOG_WARNING, "redis-rejected", "%s", text);
}

const struct resp_rejection *clients_get_rejections(const struct bridge_clients *clients, uint32_t *ret_n)
{
	return resp_get_rejections(clients->resp, ret_n);
}

bool codecs_start(struct bridge_clients *clients)
{
	clients->started_ms = clock_now_ms();
	struct resp_options options = {.pool = clients->options.pool,
				       .random = clients->options.random,
				       .timeout_ms = clients->options.config->redis_timeout_ms,
				       .time_us = clock_wall_us,
				       .get_facts = get_facts,
				       .push = push,
				       .describe = describe,
				       .warn = warn,
				       .arg = clients,
				       .password = clients->options.sockets->redis_password};
	line_protocol_init(&clients->line);
	clients->line.is_redis_name = resp_is_command;
	clients->resp = resp_new(&options);
	return clients->resp != NULL;
}

/* Events for subscribers ------------------------------------------------------------------------------ */

/* While any Redis client is subscribed, the bridge runs one watch that receives all published messages in log order. The watch also
 * receives all changes of keys if a subscriber wants them. The events wait in the backlog of the Redis codec, which knows the
 * subscribers. Each turn of the event loop lets the codec deliver a part. */

/* The watch that serves Redis subscribers pauses when this many bytes of events wait for delivery. The watch later catches up from the
 * members' logs. */
#define BACKLOG_MAX (1024u * 1024u)
#define CROWDED_BYTES (OUTPUT_BYTES_MAX / 4)
/* the longest time that delivery of events to Redis subscribers pauses so that clients can read their output */
#define CROWDED_WAIT_MS 2000u
#define OPEN_AGAIN_MS 1000u /* the pause between attempts to open the watch that serves Redis subscribers */

/* A watch needs a key prefix even if it wants only published messages, so it gets this prefix, which hardly any key has. The Redis codec
 * drops the changes of any key that does have it. */
static const uint8_t no_keys[] = {0xff, 0xff, 0xff, 0xff, 0, 0xff};

static bool has_room(void *arg)
{
	const struct bridge_clients *clients = arg;
	return resp_get_wish(clients->resp).backlog < BACKLOG_MAX;
}

static void take_event(void *arg, const struct kv_event *event)
{
	struct bridge_clients *clients = arg;
	clients->notify.has_begun = true;
	clients->work += 1 + (event->key_size + event->value_size) / (4 * BYTES_PER_WORK);
	clients->notify.has_gap |= !resp_changed(clients->resp, event);
}

static void take_at(void *arg, uint64_t index)
{
	struct bridge_clients *clients = arg;
	(void)index;
	clients->notify.has_begun = true;
}

static void take_end(void *arg, const struct line_problem *why)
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

static void follow_wish(struct bridge_clients *clients, const struct resp_wish *wish, uint64_t now_ms)
{
	static const struct watch_events events = {.event = take_event, .at = take_at, .ended = take_end, .has_room = has_room};
	struct notify *notify = &clients->notify;
	if (!notify->has_begun && wish->after < notify->after)
		close_watch(clients);
	if (notify->watch == NULL && now_ms >= notify->open_ms) {
		const struct watch_wish wanted = {.events = &events,
						  .arg = clients,
						  .prefix = no_keys,
						  .prefix_size = sizeof no_keys,
						  .messages = true,
						  .has_after = wish->after != RESP_AFTER_NOW,
						  .after = wish->after != RESP_AFTER_NOW ? wish->after : 0};
		notify->watch = watch_open(engine_watches(clients->options.engine), &wanted, now_ms);
		notify->after = wish->after;
		notify->open_ms = now_ms + OPEN_AGAIN_MS;
		notify->has_keys = false;
	}
	if (notify->watch != NULL && notify->has_keys != wish->keys)
		watch_use_prefix(engine_watches(clients->options.engine), notify->watch, wish->keys ? 0 : sizeof no_keys);
	notify->has_keys = wish->keys;
}

/* Closes the connections of all subscribers after events were lost, because Redis clients expect to miss messages only while they are
 * disconnected. */
static void close_subscribers(struct bridge_clients *clients)
{
	struct bridge_client *client;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (!resp_end_subscriptions(clients->resp, &client->speaker))
			continue;
		client->quitting = true;
		client_mark_dirty(client);
	}
}

static bool is_crowded(const struct bridge_clients *clients)
{
	return clients->output_bytes > CROWDED_BYTES;
}

/* Delays delivery for a while if much output is unread. Otherwise a burst of messages to many subscribers would reach the output limit
 * before the subscribers can read. */
static bool may_deliver(struct bridge_clients *clients, uint64_t now_ms)
{
	struct notify *notify = &clients->notify;
	if (!is_crowded(clients))
		notify->crowded_ms = 0;
	else if (notify->crowded_ms == 0)
		notify->crowded_ms = now_ms;
	notify->waits = notify->crowded_ms != 0 && now_ms < notify->crowded_ms + CROWDED_WAIT_MS;
	return !notify->waits;
}

void client_notify_turn(struct bridge_clients *clients, uint64_t now_ms)
{
	uint32_t work_max = clients->options.turn_work / 4 + 1;
	if (clients->notify.has_gap)
		close_subscribers(clients);
	clients->work += resp_sweep(clients->resp, work_max);
	const struct resp_wish wish = resp_get_wish(clients->resp);
	if (!wish.messages) {
		client_notify_stop(clients);
		return;
	}
	follow_wish(clients, &wish, now_ms);
	uint32_t work = may_deliver(clients, now_ms) ? resp_deliver(clients->resp, work_max) : 0;
	clients->work += work;
	if (clients->notify.watch != NULL && has_room(clients))
		watch_resume(engine_watches(clients->options.engine), clients->notify.watch);
}

bool client_notify_pending(const struct bridge_clients *clients)
{
	const struct notify *notify = &clients->notify;
	const struct resp_wish wish = resp_get_wish(clients->resp);
	return notify->has_gap || wish.sweeps || (wish.backlog > 0 && !(notify->waits && is_crowded(clients)));
}

void client_notify_stop(struct bridge_clients *clients)
{
	close_watch(clients);
	resp_drop_backlog(clients->resp);
	clients->notify = (struct notify){.watch = NULL};
}
