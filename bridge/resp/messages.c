/*
 * Implements PUBLISH, and delivers three things to subscribers: published messages, keyspace notifications, and key changes with
 * revision and value. All three come from the Raft log, so every host delivers them once and in the same order.
 *
 * A published message is a KV_STEP_PUBLISH that holds a u16 channel size, the channel and the text. If the cluster is too old for that
 * step, the message is "muted": its step is replaced by one without effect (kv/store/transaction.h). A muted message reaches only this
 * bridge's subscribers, when its request is answered.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/key_space.h"
#include "daemon/base/bytes.h"
#include "kv/store/changes.h"

#include <stdio.h>
#include <string.h>

#define CHANNEL_AT sizeof(uint16_t) /* offset of the channel name in a message */
/* The log index for a published message that is not in the log. The index is so high that no subscription skips the message as old. */
#define NOT_LOGGED UINT64_MAX

static const char keyspace_text[] = "__keyspace@0__:";
static const char keyevent_text[] = "__keyevent@0__:";

const struct line_word resp_message_key = {(const uint8_t *)"!", 1};

/* Delivery ------------------------------------------------------------------------------------------------- */

struct delivery {
	struct resp *resp;
	const struct resp_audience *audience;
	uint64_t index;		      /* log index of the event */
	const struct key_space *only; /* If not NULL, only subscribers on the bridge's socket with this key space get the message. */
	bool is_change;		      /* The message describes a changed key, and goes only to topics of the kind RESP_FROM_CHANGES. */
	bool only_counts;	      /* count the receivers, but send nothing */
	struct line_word channel;
	struct line_word heading, text; /* subscribers get `heading` followed by `text` */
	int64_t n_reached;
	uint64_t effort; /* the estimated cost of this delivery, in nanoseconds */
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

static void tell_topic(void *arg, const struct resp_topic *topic)
{
	struct delivery *delivery = arg;
	const struct resp_subscription *one;
	if ((topic->source == RESP_FROM_CHANGES) != delivery->is_change)
		return;
	delivery->effort += topic->n * (300 + (topic->size + delivery->channel.size + delivery->text.size) / 4);
	TAILQ_FOREACH(one, &topic->subscriptions, of_topic)
	{
		if (delivery->index <= one->after ||
		    (delivery->only != NULL && one->client->speaker->space != delivery->only))
			continue;
		if (!delivery->only_counts)
			send(delivery, one->client, topic);
		delivery->n_reached++;
	}
}

static void deliver(struct delivery *delivery, struct line_word channel, struct line_word text)
{
	delivery->channel = channel;
	delivery->text = text;
	if (delivery->audience == NULL)
		return;
	uint64_t effort = resp_topics_match(delivery->resp, delivery->audience, &channel, tell_topic, delivery);
	delivery->effort += effort;
}

/* Published messages --------------------------------------------------------------------------------------- */

/* Malformed messages are dropped, because any client of the cluster can write arbitrary bytes to the log. */
static void deliver_message(struct delivery *delivery, const uint8_t *bytes, size_t size)
{
	size_t text_at = size >= CHANNEL_AT ? CHANNEL_AT + get_le16(bytes) : SIZE_MAX;
	if (text_at <= size && text_at <= CHANNEL_AT + RESP_CHANNEL_SIZE_MAX)
		deliver(delivery, (struct line_word){bytes + CHANNEL_AT, text_at - CHANNEL_AT},
			(struct line_word){bytes + text_at, size - text_at});
}

/* Prepares a delivery to this bridge's subscribers only. Messages from a read-only socket reach only subscribers on that socket. */
static struct delivery local_delivery(struct resp *resp, const struct key_space *from)
{
	return (struct delivery){.resp = resp,
				 .audience = resp_audience_find(&resp->topics, from),
				 .index = NOT_LOGGED,
				 .only = from->may_write ? NULL : from};
}

void resp_add_message(struct resp_call *call, const struct line_word *channel, const struct line_word *text)
{
	size_t size = CHANNEL_AT + channel->size + text->size;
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
	put_bytes(bytes + CHANNEL_AT, channel->data, channel->size);
	put_bytes(bytes + CHANNEL_AT + channel->size, text->data, text->size);
	if (call->client->speaker->space->may_write) {
		resp_set_value(call, resp_step(call, KV_STEP_PUBLISH, &resp_message_key),
			       &(struct line_word){bytes, size});
		return;
	}
	struct kv_step *step = resp_step(call, KV_MUTED_OPERATION, &resp_message_key);
	step->condition = KV_MUTED_CONDITION;
	step->wanted = bytes;
	step->wanted_size = (uint32_t)size;
}

/* The reply counts only this bridge's subscribers, as a Redis Cluster node does. */
void resp_publish(struct resp_call *call)
{
	struct delivery delivery = local_delivery(call->resp, call->client->speaker->space);
	resp_add_message(call, &call->words[1], &call->words[2]);
	if (call->problem != NULL)
		return;
	delivery.only_counts = true;
	deliver(&delivery, call->words[1], call->words[2]);
	resp_spend(call, delivery.effort);
	resp_add_note(call, &delivery.n_reached, sizeof delivery.n_reached);
	call->form = FORM_NOTED;
}

void resp_send_muted(struct resp *resp, const struct speaker *speaker, const struct answer *answer)
{
	struct delivery delivery = local_delivery(resp, speaker->space);
	struct kv_steps steps = {.cursor = answer->body, .size = answer->body_size};
	struct kv_step step;
	while (delivery.audience != NULL && kv_steps_next(&steps, &step))
		if (step.operation == KV_MUTED_OPERATION && step.condition == KV_MUTED_CONDITION)
			deliver_message(&delivery, step.wanted, step.wanted_size);
	resp->effort += delivery.effort;
}

/* Changes of keys ------------------------------------------------------------------------------------------ */

/* Delivers `text` on the channel whose name is `start` followed by `end`. */
static void deliver_at(struct delivery *delivery, const char *start, struct line_word end, struct line_word text)
{
	uint8_t channel[sizeof keyspace_text + KV_KEY_SIZE_MAX];
	size_t size = strlen(start);
	put_bytes(channel, (const uint8_t *)start, size);
	put_bytes(channel + size, end.data, end.size);
	deliver(delivery, (struct line_word){channel, size + end.size}, text);
	delivery->channel = (struct line_word){.data = NULL};
}

/* Sends both the __keyspace and the __keyevent notification for an event. */
static void notify(struct delivery *delivery, struct line_word key, const char *event)
{
	const struct line_word name = {(const uint8_t *)event, strlen(event)};
	deliver_at(delivery, keyspace_text, key, name);
	deliver_at(delivery, keyevent_text, name, key);
}

/* Returns the event's name in Redis keyspace notifications. */
static const char *name_of(const struct kv_event *event)
{
	static const char *const writes[] = {[KV_STEP_ADD] = "incrby",	  [KV_STEP_ADD_DECIMAL] = "incrbyfloat",
					     [KV_STEP_APPEND] = "append", [KV_STEP_OVERWRITE] = "setrange",
					     [KV_STEP_COPY] = "copy_to",  [KV_STEP_MOVE] = "rename_to"};
	switch ((enum kv_event_kind)event->kind) {
	case KV_EVENT_PUT:
		if (event->cause < sizeof writes / sizeof writes[0] && writes[event->cause] != NULL)
			return writes[event->cause];
		return "set";
	case KV_EVENT_DELETE:
		return event->cause == KV_STEP_MOVE ? "rename_from" : "del";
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
static void tell_change(struct delivery *delivery, struct line_word key, const struct kv_event *event)
{
	static const char *const kinds[] = {
		[KV_EVENT_PUT] = "put", [KV_EVENT_DELETE] = "delete", [KV_EVENT_EXPIRE] = "expire"};
	struct delivery change = *delivery;
	char heading[32];
	if (event->kind > KV_EVENT_EXPIRE)
		return; /* the event changed only the key's deadline, so no message is sent */
	int size = snprintf(heading, sizeof heading, "%s %llu%s", kinds[event->kind], (unsigned long long)event->index,
			    event->kind == KV_EVENT_PUT ? " " : "");
	change.is_change = true;
	change.heading = (struct line_word){(const uint8_t *)heading, (size_t)size};
	deliver_at(&change, RESP_CHANGES_CHANNEL, key, (struct line_word){event->value, event->value_size});
	delivery->effort = change.effort;
}

/* Sends the keyspace notifications for an event, except "rename_to". The caller sends "rename_to" after the old key's delete event,
 * because Redis reports a RENAME's old key first, while the store reports the new key first. */
static void tell_keyspace(struct delivery *delivery, struct line_word key, const struct kv_event *event)
{
	if (event->kind == KV_EVENT_PUT && event->cause == KV_STEP_MOVE)
		return;
	notify(delivery, key, name_of(event));
	if (event->kind == KV_EVENT_PUT && event->timed)
		notify(delivery, key, "expire"); /* SET with EX sends both "set" and "expire" */
}

/* Strips the subscribers' key prefix from `key`. Returns false if the key lacks that prefix. */
static bool strip(const struct resp_audience *audience, struct line_word *key)
{
	const struct key_space *space = audience->space;
	if (key->size < space->prefix_size ||
	    (space->prefix_size > 0 && memcmp(key->data, space->prefix, space->prefix_size) != 0))
		return false;
	key_space_strip(space, &key->data, &key->size);
	return true;
}

static void tell_audience(struct delivery *delivery, const struct kv_event *event)
{
	const struct resp *resp = delivery->resp;
	struct line_word key = {event->key, event->key_size}, renamed = {resp->renamed, resp->renamed_size};
	bool sees = strip(delivery->audience, &key);
	if (event->kind == KV_EVENT_MESSAGE) {
		/* Only subscribers with exactly the publisher's key prefix get the message. */
		if (sees && key.size == resp_message_key.size)
			deliver_message(delivery, event->value, event->value_size);
		return;
	}
	if (sees && resp->topics.n_of_source[RESP_FROM_CHANGES] > 0)
		tell_change(delivery, key, event);
	if (sees && resp->topics.n_of_source[RESP_FROM_KEYSPACE] > 0)
		tell_keyspace(delivery, key, event);
	if (renamed.size > 0 && event->cause == KV_STEP_MOVE && event->kind == KV_EVENT_DELETE &&
	    strip(delivery->audience, &renamed))
		notify(delivery, renamed, "rename_to");
}

uint64_t resp_changed(struct resp *resp, const struct kv_event *event)
{
	struct delivery delivery = {.resp = resp, .index = event->index, .effort = 50};
	LIST_FOREACH(delivery.audience, &resp->topics.audiences, entry)
	{
		tell_audience(&delivery, event);
	}
	resp->renamed_size = event->kind == KV_EVENT_PUT && event->cause == KV_STEP_MOVE ? event->key_size : 0;
	put_bytes(resp->renamed, event->key, resp->renamed_size);
	return delivery.effort;
}
