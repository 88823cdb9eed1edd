/*
 * Implements PUBLISH, and delivers three things to subscribers: published messages, keyspace notifications, and key changes with revision
 * and value. All three come from the Raft log, so every host delivers them once and in the same order.
 *
 * A published message is a KV_STEP_PUBLISH that holds a u16 channel size, the channel and the text. A read-only socket cannot write that
 * operation, so its message is "muted": it gets an operation without effect (kv/format/transaction.h). A muted message reaches only the
 * subscribers on that socket, when its request is answered.
 *
 * Events wait in a backlog. One message can cost seconds, so its delivery pauses whenever the budget is spent (struct resp_position).
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"

/* The log index for a published message that is not in the log. The index is so high that no subscription skips the message as old. */
#define NOT_LOGGED UINT64_MAX
/* While the backlog is above this size, the requests of a client that sends muted messages wait. */
#define MUTED_BACKLOG_MAX (1024u * 1024u)
#define SKIP_COST_NS 10u /* the cost of skipping a pattern or a subscription */

/* Delivery ------------------------------------------------------------------------------------------------- */

struct delivery {
	struct resp *resp;
	const struct resp_audience *audience;
	uint64_t index;		      /* log index of the event */
	const struct key_space *only; /* If not NULL, only subscribers on the bridge's socket with this key space get the message. */
	bool is_change;		      /* The message describes a changed key, and goes only to topics of the kind RESP_FROM_CHANGES. */
	bool only_counts;	      /* count the receivers, but send nothing */
	unsigned database;	      /* the database whose channels get a keyspace notification */
	struct bytes channel;
	struct bytes heading, text; /* subscribers get `heading` followed by `text` */
	struct resp_position *position;
	uint32_t n_messages;	     /* the messages of the event so far, including those that earlier event loop iterations delivered */
	uint64_t cost_ns, budget_ns; /* the estimated cost of this delivery in nanoseconds, and its budget */
	bool is_paused;
};

static void send(const struct delivery *delivery, struct resp_client *client, const struct resp_topic *topic)
{
	struct resp *resp = delivery->resp;
	struct output output = {.pool = resp->options.pool, .buffer = &resp->message};
	struct resp_writer writer = {.output = &output, .version = client->version};
	resp_put_push(&writer, topic->is_pattern ? 4 : 3);
	resp_put_text(&writer, topic->is_pattern ? "pmessage" : "message");
	if (topic->is_pattern)
		resp_put_string(&writer, topic->name, topic->size);
	resp_put_string(&writer, delivery->channel.data, delivery->channel.size);
	resp_put_joined(&writer, &delivery->heading, &delivery->text);
	resp_push(resp, client, &output);
	resp_empty(resp, &resp->message);
}

/* Adds to the delivery's cost. If the budget is spent, the delivery pauses before the next pattern or subscriber. */
static void add_cost(struct delivery *delivery, uint64_t cost_ns)
{
	delivery->cost_ns += cost_ns;
	delivery->is_paused |= delivery->cost_ns >= delivery->budget_ns;
}

/* Charges for a skipped pattern or subscription. The budget grows by this cost, so that a resumed delivery always makes progress. */
static void skip(struct delivery *delivery)
{
	delivery->cost_ns += SKIP_COST_NS;
	delivery->budget_ns += SKIP_COST_NS;
}

/* Returns false if the delivery pauses before the topic's last subscriber. */
static bool deliver_to_topic(struct delivery *delivery, const struct resp_topic *topic)
{
	struct resp_position *position = delivery->position;
	const struct resp_subscription *one;
	if ((topic->source == RESP_FROM_CHANGES) != delivery->is_change)
		return true;
	TAILQ_FOREACH (one, &topic->subscriptions, of_topic) {
		if (topic->rank == position->rank && one->number <= position->subscription) {
			skip(delivery);
			continue;
		}
		if (delivery->is_paused)
			return false;
		position->rank = topic->rank;
		position->subscription = one->number;
		add_cost(delivery, 300 + (topic->size + delivery->channel.size + delivery->text.size) / 4);
		if (delivery->index <= one->after || one->client->is_leaving ||
		    (delivery->only != NULL && resp_home(one->client) != delivery->only))
			continue;
		if (!delivery->only_counts)
			send(delivery, one->client, topic);
		position->n_reached++;
	}
	return true;
}

/* Delivers to the patterns whose literal start is the first `size` bytes of the channel. Returns false if the delivery pauses. */
static bool deliver_to_patterns(struct delivery *delivery, size_t size)
{
	struct resp_glob *glob = &delivery->resp->glob;
	struct resp_position *position = delivery->position;
	const struct resp_topic *topic;
	uint64_t hash = hash_bytes(delivery->channel.data, size);
	delivery->cost_ns += 50;
	LIST_FOREACH (topic, &delivery->resp->topics.tables->starts[hash % RESP_START_BUCKETS], of_kind) {
		if (topic->rank < position->rank || topic->start_hash != hash || topic->audience != delivery->audience) {
			skip(delivery);
			continue;
		}
		if (delivery->is_paused)
			return false;
		(void)resp_glob_compile(glob, &(struct bytes){topic->name, topic->size}, false);
		bool is_done =
			!resp_glob_matches(glob, delivery->channel.data, delivery->channel.size) || deliver_to_topic(delivery, topic);
		add_cost(delivery, glob->cost_ns);
		if (!is_done)
			return false;
		position->rank = topic->rank + 1;
		position->subscription = 0;
	}
	return true;
}

/* Delivers to the channel's subscribers, and then to those of each matching pattern. The message is complete if position->n_messages counts
 * it. */
static void deliver(struct delivery *delivery, struct bytes channel, struct bytes text)
{
	const struct resp_topics *topics = &delivery->resp->topics;
	struct resp_position *position = delivery->position;
	if (delivery->n_messages++ != position->n_messages)
		return;
	delivery->channel = channel;
	delivery->text = text;
	delivery->cost_ns += 100 + channel.size;
	const struct resp_topic *topic = resp_topic_find(topics, delivery->audience, &channel, false);
	if (position->list == 0 && topic != NULL && !deliver_to_topic(delivery, topic))
		return;
	bool has_patterns = delivery->audience != NULL && delivery->audience->n_patterns > 0 &&
			    (!delivery->is_change || topics->n_of_source[RESP_FROM_CHANGES] > 0);
	for (uint32_t size = 0; has_patterns && size <= channel.size && size <= RESP_START_SIZE_MAX; size++) {
		if (topics->n_of_start_size[size] == 0 || size + 1 < position->list)
			continue;
		if (size + 1 > position->list)
			*position = (struct resp_position){position->n_messages, size + 1, 0, 0, position->n_reached};
		if (!deliver_to_patterns(delivery, size))
			return;
	}
	*position = (struct resp_position){.n_messages = delivery->n_messages, .n_reached = position->n_reached};
}

/* Published messages --------------------------------------------------------------------------------------- */

/* Malformed messages are dropped, because any client of the cluster can write arbitrary bytes to the log. */
static void deliver_message(struct delivery *delivery, const uint8_t *bytes, size_t size)
{
	size_t text_at = size >= KV_WATCH_CHANNEL_AT ? KV_WATCH_CHANNEL_AT + get_le16(bytes) : SIZE_MAX;
	if (text_at <= size && text_at <= KV_WATCH_CHANNEL_AT + RESP_CHANNEL_SIZE_MAX)
		deliver(delivery, (struct bytes){bytes + KV_WATCH_CHANNEL_AT, text_at - KV_WATCH_CHANNEL_AT},
			(struct bytes){bytes + text_at, size - text_at});
}

/* Limits a delivery to this bridge's subscribers. Messages from a read-only socket reach only subscribers on that socket. */
static void keep_local(struct delivery *delivery, const struct key_space *from)
{
	delivery->audience = resp_audience_find(&delivery->resp->topics, from);
	delivery->index = NOT_LOGGED;
	delivery->only = from->may_write ? NULL : from;
}

void resp_add_message(struct resp_call *call, const struct bytes *channel, const struct bytes *text)
{
	size_t size = KV_WATCH_CHANNEL_AT + channel->size + text->size;
	if (channel->size > RESP_CHANNEL_SIZE_MAX || size > KV_VALUE_SIZE_MAX) {
		call->problem = channel->size > RESP_CHANNEL_SIZE_MAX
					? "LIMIT the channel is longer than 4096 bytes"
					: "LIMIT the message and its channel have more than 1048574 bytes together";
		return;
	}
	uint8_t *bytes = resp_scratch(call, size);
	if (bytes == NULL)
		return;
	put_le16(bytes, (uint16_t)channel->size);
	put_bytes(bytes + KV_WATCH_CHANNEL_AT, channel->data, channel->size);
	put_bytes(bytes + KV_WATCH_CHANNEL_AT + channel->size, text->data, text->size);
	if (resp_home(call->client)->may_write) {
		resp_set_value(call, resp_step(call, KV_STEP_PUBLISH, &resp_message_key), &(struct bytes){bytes, size});
		return;
	}
	resp_set_wanted(resp_step(call, KV_MUTED_OPERATION, &resp_message_key), KV_MUTED_CONDITION, &(struct bytes){bytes, size});
}

static void write_saved_integer(const struct resp_response *response)
{
	int64_t number;
	memcpy(&number, response->answer->context, sizeof number);
	resp_put_integer(response->writer, number);
}

const struct resp_reply_type resp_publish_reply = {
	.write_reply = write_saved_integer,
	.write_failed_check = resp_null_for_failed_check,
	.may_publish = true,
};

/* The reply counts only this bridge's subscribers, as a Redis Cluster node does. If the count pauses, the command runs again in a later
 * event loop iteration. Inside EXEC that is not possible, so the count continues up to the limit for a transaction. */
void resp_publish(struct resp_call *call)
{
	struct resp_position *position = &call->client->counted;
	struct delivery delivery = {
		.resp = call->resp, .only_counts = true, .position = position, .budget_ns = RESP_PART_WORK * RESP_NS_PER_WORK};
	keep_local(&delivery, resp_home(call->client));
	if (call->in_exec)
		delivery.budget_ns = RESP_BUDGET_NS + 1 - call->resp->cost_ns;
	deliver(&delivery, call->words[1], call->words[2]);
	resp_add_cost(call, delivery.cost_ns);
	call->waits = position->n_messages == 0 && !call->in_exec;
	if (call->waits)
		return;
	resp_add_message(call, &call->words[1], &call->words[2]);
	resp_add_context(call, &position->n_reached, sizeof position->n_reached);
	*position = (struct resp_position){0};
	call->reply_type = &resp_publish_reply;
}

/* Changes of keys ------------------------------------------------------------------------------------------ */

/* Delivers `text` on the channel whose name is `start` followed by `end`. */
static void deliver_at(struct delivery *delivery, const char *start, struct bytes end, struct bytes text)
{
	uint8_t channel[sizeof resp_notification_channels[0].keyspace + KV_KEY_SIZE_MAX];
	size_t size = strlen(start);
	put_bytes(channel, (const uint8_t *)start, size);
	put_bytes(channel + size, end.data, end.size);
	deliver(delivery, (struct bytes){channel, size + end.size}, text);
	delivery->channel = (struct bytes){.data = NULL};
}

/* Sends both the __keyspace and the __keyevent notification for an event. */
static void notify(struct delivery *delivery, struct bytes key, const char *event)
{
	const struct bytes name = {(const uint8_t *)event, strlen(event)};
	deliver_at(delivery, resp_notification_channels[delivery->database].keyspace, key, name);
	deliver_at(delivery, resp_notification_channels[delivery->database].keyevent, name, key);
}

/* Returns the event's name in Redis keyspace notifications. */
static const char *name_of(const struct kv_event *event)
{
	/* There is no row for a write outside a transaction, or for an operation of a newer release. */
	const struct kv_step_type *cause = kv_step_type(event->cause);
	switch ((enum kv_event_kind)event->kind) {
	case KV_EVENT_PUT:
		return cause != NULL && cause->put_event != NULL ? cause->put_event : "set";
	case KV_EVENT_DELETE:
		if (event->cause == KV_CAUSE_EVICTION)
			return "evicted";
		return cause != NULL && cause->delete_event != NULL ? cause->delete_event : "del";
	case KV_EVENT_EXPIRE:
		return "expired";
	case KV_EVENT_TIME:
		return "expire";
	case KV_EVENT_TIMELESS:
		return "persist";
	case KV_EVENT_MESSAGE:
		break;
	}
	return "set";
}

/* Sends "put REVISION VALUE", "delete REVISION" or "expire REVISION" on the key's __changes__ channel. */
static void deliver_change(struct delivery *delivery, struct bytes key, const struct kv_event *event)
{
	static const char *const kinds[] = {[KV_EVENT_PUT] = "put ", [KV_EVENT_DELETE] = "delete ", [KV_EVENT_EXPIRE] = "expire "};
	uint8_t heading[32];
	if (event->kind > KV_EVENT_EXPIRE)
		return; /* the event changed only the key's TTL, so no message is sent */
	size_t size = (size_t)(stpcpy((char *)heading, kinds[event->kind]) - (char *)heading);
	size += line_write_u64(heading + size, event->index);
	heading[size] = ' ';
	delivery->is_change = true;
	delivery->heading = (struct bytes){heading, size + (event->kind == KV_EVENT_PUT)};
	deliver_at(delivery, RESP_CHANGES_CHANNEL, key, (struct bytes){event->value, event->value_size});
	delivery->is_change = false;
	delivery->heading = (struct bytes){.data = NULL};
}

/* Strips the subscribers' key prefix from `key`. Returns false if the key lacks that prefix. */
static bool strip(const struct resp_audience *audience, struct bytes *key)
{
	const struct key_space *space = audience->space;
	if (key->size < space->prefix_size || (space->prefix_size > 0 && memcmp(key->data, space->prefix, space->prefix_size) != 0))
		return false;
	key_space_strip(space, &key->data, &key->size);
	return true;
}

/* An event in the backlog. Its key and value follow. */
struct queued {
	struct kv_event event;
	const struct key_space *muted_from; /* This is NULL if the event comes from the log. */
	bool is_rename_to;		    /* The item stands only for the notification "rename_to" of its key. */
};

/* Sends the keyspace notifications for an event. "rename_to" has its own item in the backlog. */
static void notify_keyspace(struct delivery *delivery, struct bytes key, const struct queued *queued)
{
	const struct kv_event *event = &queued->event;
	if (queued->is_rename_to) {
		notify(delivery, key, kv_step_type(KV_STEP_MOVE)->put_event);
		return;
	}
	if (event->kind == KV_EVENT_PUT && event->cause == KV_STEP_MOVE)
		return;
	notify(delivery, key, name_of(event));
	if (event->kind == KV_EVENT_PUT && event->timed)
		notify(delivery, key, "expire"); /* SET with EX sends both "set" and "expire" */
}

/* Returns the audience's database above 0 that contains the key, and strips its folder. Returns 0 if there is none. */
static unsigned strip_database(const struct resp_audience *audience, struct bytes *key)
{
	const struct bytes home = {audience->space->prefix, audience->space->prefix_size};
	struct kv_database_key found;
	if (!kv_database_of_key(key->data, key->size, &found) || line_compare(&home, &(struct bytes){found.owner, found.owner_size}) != 0)
		return 0;
	*key = (struct bytes){key->data + found.folder_size, key->size - found.folder_size};
	return found.database;
}

static void deliver_to_audience(struct delivery *delivery, const struct queued *queued)
{
	const struct kv_event *event = &queued->event;
	struct bytes key = {event->key, event->key_size}, key_in_database = key;
	const bool is_at_home = strip(delivery->audience, &key);
	if (event->kind == KV_EVENT_MESSAGE) {
		/* Only subscribers with exactly the publisher's key prefix get the message. */
		if (is_at_home && key.size == resp_message_key.size)
			deliver_message(delivery, event->value, event->value_size);
		return;
	}
	if (is_at_home && !queued->is_rename_to)
		deliver_change(delivery, key, event);
	delivery->database = strip_database(delivery->audience, &key_in_database);
	if (delivery->database != 0 || is_at_home)
		notify_keyspace(delivery, delivery->database != 0 ? key_in_database : key, queued);
}

/* The backlog ---------------------------------------------------------------------------------------------- */

static bool add_to_backlog(struct resp *resp, const struct queued *queued)
{
	const struct kv_event *event = &queued->event;
	struct output output = {.pool = resp->options.pool, .buffer = &resp->backlog};
	(void)output_reserve(&output, sizeof *queued + event->key_size + event->value_size);
	output_add(&output, queued, sizeof *queued);
	output_add(&output, event->key, event->key_size);
	output_add(&output, event->value, event->value_size);
	resp->backlog_index = max_u64(resp->backlog_index, event->index);
	return !output.failed;
}

bool resp_entry_ended(struct resp *resp)
{
	const struct queued queued = {.event = {.index = resp->renamed_index, .key = resp->renamed, .key_size = resp->renamed_size},
				      .is_rename_to = true};
	resp->renamed_size = 0;
	return queued.event.key_size == 0 || add_to_backlog(resp, &queued);
}

/* Returns true if the event can be the removal of the old name in the rename that is in progress. */
static bool completes_rename(const struct resp *resp, const struct kv_event *event)
{
	bool has_new_name = event->key_size == resp->renamed_size && memcmp(event->key, resp->renamed, event->key_size) == 0;
	return event->kind == KV_EVENT_DELETE && event->cause == KV_STEP_MOVE && event->index == resp->renamed_index && !has_new_name;
}

/* Redis reports a RENAME's old key first, while the store reports the new key first. So "rename_to" waits for the next event, which is
 * that of the old key only if the bridge has asked for it. */
bool resp_changed(struct resp *resp, const struct kv_event *event)
{
	bool is_complete = completes_rename(resp, event) || resp_entry_ended(resp);
	is_complete &= add_to_backlog(resp, &(struct queued){.event = *event});
	is_complete &= resp_entry_ended(resp);
	if (event->kind == KV_EVENT_PUT && event->cause == KV_STEP_MOVE) {
		resp->renamed_index = event->index;
		resp->renamed_size = event->key_size;
		put_bytes(resp->renamed, event->key, event->key_size);
	}
	return is_complete;
}

/* Delivers the first event of the backlog, and removes it unless the delivery has paused. */
static void deliver_first(struct resp *resp, struct delivery *delivery)
{
	struct queued queued;
	struct kv_event *event = &queued.event;
	memcpy(&queued, resp->backlog.bytes + resp->backlog.at, sizeof queued);
	event->key = resp->backlog.bytes + resp->backlog.at + sizeof queued;
	event->value = event->key + event->key_size;
	delivery->index = event->index;
	if (queued.muted_from != NULL) {
		keep_local(delivery, queued.muted_from);
		deliver_message(delivery, event->value, event->value_size);
	} else {
		STAILQ_FOREACH (delivery->audience, &resp->topics.audiences, entry) {
			deliver_to_audience(delivery, &queued);
		}
	}
	if (resp->position.n_messages < delivery->n_messages)
		return;
	resp->position = (struct resp_position){0};
	uint32_t size = (uint32_t)sizeof queued + event->key_size + event->value_size;
	resp->backlog.at += size;
	resp->backlog.len -= size;
}

uint32_t resp_deliver(struct resp *resp, uint32_t work_max)
{
	uint64_t cost_ns = 0, budget_ns = (uint64_t)work_max * RESP_NS_PER_WORK;
	while (resp->backlog.len > 0 && cost_ns < budget_ns) {
		struct delivery delivery = {.resp = resp, .position = &resp->position, .cost_ns = 50, .budget_ns = budget_ns - cost_ns};
		deliver_first(resp, &delivery);
		cost_ns += delivery.cost_ns;
	}
	if (resp->backlog.len == 0)
		resp_drop_backlog(resp);
	return (uint32_t)(cost_ns / RESP_NS_PER_WORK);
}

void resp_drop_backlog(struct resp *resp)
{
	buffer_release(resp->options.pool, &resp->backlog);
	resp->backlog_index = 0;
	resp->position = (struct resp_position){0};
}

void resp_send_muted(const struct resp_response *response)
{
	struct resp *resp = response->resp;
	struct resp_client *client = response->client;
	struct output *output = response->writer->output;
	struct kv_steps steps = {.cursor = response->answer->body, .size = response->answer->body_size};
	struct kv_step step;
	uint32_t before = resp->backlog.len;
	while (resp->topics.n_subscriptions > 0 && kv_steps_next(&steps, &step))
		if (step.operation == KV_MUTED_OPERATION && step.condition == KV_MUTED_CONDITION)
			(void)add_to_backlog(resp, &(struct queued){.event = {.value = step.wanted, .value_size = step.wanted_size},
								    .muted_from = resp_home(client)});
	client->sends_muted |= resp->backlog.len > before;
	if (before > 0)
		return;
	resp->answered = client;
	resp->answer = output;
	output->work += resp_deliver(resp, RESP_PART_WORK);
	resp->answered = NULL;
}

bool resp_waits_for_subscribers(struct resp_call *call)
{
	struct resp *resp = call->resp;
	if (call->client->sends_muted && resp->backlog.len > MUTED_BACKLOG_MAX) {
		resp_add_cost(call, (uint64_t)resp_deliver(resp, RESP_PART_WORK) * RESP_NS_PER_WORK);
		return resp->backlog.len > MUTED_BACKLOG_MAX;
	}
	if ((call->command->flags & RESP_PUBSUB) == 0)
		return false;
	(void)resp_sweep(resp, RESP_PART_WORK);
	return !SLIST_EMPTY(&resp->leaving);
}
