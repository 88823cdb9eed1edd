/* Connects the two codecs to the bridge. This file chooses the codec of a connection, implements the callbacks of the Redis codec, and
 * delivers events to Redis subscribers. */
#include "bridge/front/internal.h"

#include "common/service/service.h"

#include <syslog.h>

/* Chooses the Redis protocol if the input begins with an array, or with a Redis command in uppercase. Otherwise the connection keeps its
 * initial codec, that of the line protocol. */
int codecs_read_first(struct bridge_client *client, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	size_t size = 0;
	while (ret_input->consumed < len && (bytes[ret_input->consumed] == '\r' || bytes[ret_input->consumed] == '\n'))
		ret_input->consumed++; /* empty lines are ignored in both protocols */
	if (ret_input->consumed > 0)
		return CODEC_EMPTY;
	while (size < len && bytes[size] != ' ' && bytes[size] != '\t' && bytes[size] != '\r' && bytes[size] != '\n')
		size++;
	bool is_redis = bytes[0] == '*' || resp_is_command(bytes, size, size == len);
	if (is_redis && bytes[0] != '*' && size == len)
		return CODEC_MORE;
	if (is_redis)
		client->codec_state.codec = resp_codec(client->clients->resp);
	client->is_new = false;
	return client->codec_state.codec->read(&client->codec_state, bytes, len, ret_input);
}

/* Callbacks of the Redis codec ------------------------------------------------------------------------ */

static void get_server_stats(void *arg, struct resp_server_stats *ret_stats)
{
	const struct bridge_clients *clients = arg;
	*ret_stats = (struct resp_server_stats){.connections = clients->n,
						.connections_max = clients->options.connections_max,
						.accepted = clients->accepted,
						.waiting = engine_get_stats(clients->options.engine).holds.waiting,
						.members = clients->options.config->n_members,
						.uptime_s = (clock_now_ms() - clients->started_ms) / 1000,
						.has_leader = engine_leader_id(clients->options.engine) != 0};
}

static void describe(void *arg, const struct codec_state *codec_state, struct resp_connection *ret_connection)
{
	const struct bridge_client *client =
		(const struct bridge_client *)(const void *)((const uint8_t *)codec_state - offsetof(struct bridge_client, codec_state));
	(void)arg;
	*ret_connection = (struct resp_connection){.unread = client->out.capacity, .idle_ms = clock_now_ms() - client->read_ms};
	if (client->listener->redis) {
		client_socket_address(client->fd, true, ret_connection->address);
		client_socket_address(client->fd, false, ret_connection->local_address);
	}
}

static void push(void *arg, struct codec_state *codec_state, const void *bytes, size_t size)
{
	struct bridge_client *client =
		(struct bridge_client *)(void *)((uint8_t *)codec_state - offsetof(struct bridge_client, codec_state));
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
				       .get_server_stats = get_server_stats,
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
