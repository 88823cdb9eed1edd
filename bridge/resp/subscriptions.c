/*
 * SUBSCRIBE, PSUBSCRIBE and their opposites, PUBLISH, PUBSUB; and notifications of keys. A message reaches the subscribers of this bridge.
 * Notifications are made of the changes of the store, so all hosts see all of them. What comes while a client is not connected is lost, as
 * in Redis.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/key_space.h"
#include "kv/changes.h"

#include <stdlib.h>
#include <string.h>

#define SUBSCRIPTIONS_MAX 10000u /* of one connection */
#define CHANNEL_SIZE_MAX 4096u
/* Of PUBLISH and PUBSUB, about in nanoseconds. */
#define PAUSE_EFFORT 100000u	  /* then the other connections get their turn */
#define EXEC_EFFORT_MAX 50000000u /* of all in one transaction */

static const char keyspace_text[] = "__keyspace@0__:";
static const char keyevent_text[] = "__keyevent@0__:";

/* Subscriptions -------------------------------------------------------------------------------------------- */

static struct resp_topic *find_topic(const struct resp_call *call, const struct line_word *name, bool is_pattern)
{
	const struct resp_topics *topics = &call->resp->topics;
	return resp_topic_find(topics, resp_audience_find(topics, call->client->speaker->space), name, is_pattern);
}

/* In the shorter one of both lists. NULL: the client does not listen to the topic. */
static struct resp_subscription *find(const struct resp_client *client, const struct resp_topic *topic)
{
	struct resp_subscription *subscription;
	if (topic == NULL)
		return NULL;
	if (topic->n < client->n_subscriptions) {
		TAILQ_FOREACH(subscription, &topic->subscriptions, of_topic)
		{
			if (subscription->client == client)
				return subscription;
		}
		return NULL;
	}
	LIST_FOREACH(subscription, &client->subscriptions, of_client)
	{
		if (subscription->topic == topic)
			return subscription;
	}
	return NULL;
}

/* Whether changes of keys can reach it. */
static bool wants_changes(const struct resp_topic *topic)
{
	static const char start[] = "__key";
	size_t size = sizeof start - 1;
	uint8_t prefix[sizeof start];
	if (!topic->is_pattern)
		return topic->size > size && memcmp(topic->name, start, size) == 0;
	size_t n = resp_glob_prefix(topic->name, topic->size, prefix, size);
	return memcmp(prefix, start, n) == 0;
}

/* The memory that it takes, as if nobody else had this topic. */
static size_t size_of(const struct resp_subscription *subscription)
{
	return sizeof *subscription + sizeof *subscription->topic + subscription->topic->size;
}

static void drop(struct resp *resp, struct resp_subscription *subscription)
{
	struct resp_client *client = subscription->client;
	LIST_REMOVE(subscription, of_client);
	client->n_subscriptions--;
	client->n_patterns -= subscription->topic->is_pattern;
	resp_keep(resp, client, -(int64_t)size_of(subscription));
	resp->n_change_subscriptions -= wants_changes(subscription->topic);
	resp_topic_leave(&resp->topics, subscription);
	free(subscription);
}

void resp_forget_subscriptions(struct resp *resp, struct resp_client *client)
{
	struct resp_subscription *next, *subscription = LIST_FIRST(&client->subscriptions);
	for (; subscription != NULL; subscription = next) {
		next = LIST_NEXT(subscription, of_client);
		drop(resp, subscription);
	}
}

/* Requests ------------------------------------------------------------------------------------------------- */

/* "subscribe", the channel, how many subscriptions there are. */
static void confirm(struct resp_call *call, const char *what, const struct line_word *channel)
{
	resp_put_push(&call->reply, 3);
	resp_put_text(&call->reply, what);
	if (channel != NULL)
		resp_put_string(&call->reply, channel->data, channel->size);
	else
		resp_put_null(&call->reply);
	resp_put_integer(&call->reply, call->client->n_subscriptions);
}

/* False: the reply is written. */
static bool add(struct resp_call *call, const struct line_word *name, bool is_pattern)
{
	struct resp *resp = call->resp;
	struct resp_client *client = call->client;
	if (find(client, find_topic(call, name, is_pattern)) != NULL)
		return true;
	if (client->n_subscriptions == SUBSCRIPTIONS_MAX || name->size > CHANNEL_SIZE_MAX) {
		resp_put_error(&call->reply, "LIMIT a connection has at most 10000 subscriptions, of 4096 bytes each");
		return false;
	}
	if (is_pattern && !resp_check_pattern(call, name))
		return false;
	struct resp_subscription *subscription = calloc(1, sizeof *subscription);
	struct resp_topic *topic =
		subscription != NULL ? resp_topic_get(&resp->topics, client->speaker->space, name, is_pattern) : NULL;
	if (topic == NULL) {
		free(subscription);
		resp_put_error(&call->reply, "OVERLOADED the clients of this host have too many subscriptions; they "
					     "can have 16384 different patterns");
		return false;
	}
	resp_topic_join(topic, subscription);
	subscription->client = client;
	LIST_INSERT_HEAD(&client->subscriptions, subscription, of_client);
	client->n_subscriptions++;
	client->n_patterns += is_pattern;
	resp_keep(resp, client, (int64_t)size_of(subscription));
	resp->n_change_subscriptions += wants_changes(topic);
	call->follows |= wants_changes(topic);
	return true;
}

bool resp_waits_for_replies(struct resp_call *call)
{
	call->waits = call->client->speaker->busy;
	return call->waits;
}

static void subscribe(struct resp_call *call, const char *what, bool is_pattern)
{
	if (resp_waits_for_replies(call))
		return;
	for (uint32_t k = 1; k < call->n; k++) {
		if (!add(call, &call->words[k], is_pattern))
			return;
		confirm(call, what, &call->words[k]);
	}
}

void resp_subscribe(struct resp_call *call)
{
	subscribe(call, "subscribe", false);
}

void resp_psubscribe(struct resp_call *call)
{
	subscribe(call, "psubscribe", true);
}

/* All of a kind. */
static void unsubscribe_all(struct resp_call *call, const char *what, bool is_pattern)
{
	struct resp_subscription *next, *subscription = LIST_FIRST(&call->client->subscriptions);
	bool any = false;
	for (; subscription != NULL; subscription = next) {
		const struct resp_topic *topic = subscription->topic;
		uint8_t copy[CHANNEL_SIZE_MAX];
		const struct line_word name = {copy, topic->size};
		next = LIST_NEXT(subscription, of_client);
		if (topic->is_pattern != is_pattern)
			continue;
		memcpy(copy, topic->name, topic->size);
		drop(call->resp, subscription);
		confirm(call, what, &name);
		any = true;
	}
	if (!any)
		confirm(call, what, NULL);
}

static void unsubscribe(struct resp_call *call, const char *what, bool is_pattern)
{
	if (resp_waits_for_replies(call))
		return;
	if (call->n == 1)
		unsubscribe_all(call, what, is_pattern);
	for (uint32_t k = 1; k < call->n; k++) {
		struct resp_subscription *subscription =
			find(call->client, find_topic(call, &call->words[k], is_pattern));
		if (subscription != NULL)
			drop(call->resp, subscription);
		confirm(call, what, &call->words[k]);
	}
}

void resp_unsubscribe(struct resp_call *call)
{
	unsubscribe(call, "unsubscribe", false);
}

void resp_punsubscribe(struct resp_call *call)
{
	unsubscribe(call, "punsubscribe", true);
}

/* Messages ------------------------------------------------------------------------------------------------- */

struct message {
	struct line_word channel, text;
	const struct key_space *from; /* of the publisher; NULL: the store */
};

static void send(struct resp *resp, struct resp_client *client, const struct resp_topic *topic,
		 const struct message *message)
{
	struct output output = {.pool = resp->options.pool, .buffer = &resp->message};
	struct resp_writer writer = {.output = &output, .version = client->version};
	resp_put_push(&writer, topic->is_pattern ? 4 : 3);
	resp_put_text(&writer, topic->is_pattern ? "pmessage" : "message");
	if (topic->is_pattern)
		resp_put_string(&writer, topic->name, topic->size);
	resp_put_string(&writer, message->channel.data, message->channel.size);
	resp_put_string(&writer, message->text.data, message->text.size);
	resp_push(resp, client, &output);
	resp_empty(resp, &resp->message);
}

/* Who may only read is heard at its own socket only. */
static bool hears(const struct key_space *space, const struct key_space *from)
{
	return from == NULL || space == from || from->may_write;
}

/* Returns how many it reaches. */
static int64_t tell(struct resp *resp, const struct resp_topic *topic, const struct message *message, bool sends)
{
	const struct resp_subscription *one;
	int64_t n = 0;
	TAILQ_FOREACH(one, &topic->subscriptions, of_topic)
	{
		if (!hears(one->client->speaker->space, message->from))
			continue;
		if (sends)
			send(resp, one->client, topic, message);
		n++;
	}
	return n;
}

/* The same for the channel, and then for all patterns. */
static int64_t deliver(struct resp *resp, const struct resp_audience *audience, const struct message *message,
		       bool sends)
{
	const struct line_word *channel = &message->channel;
	const struct resp_topic *topic = resp_topic_find(&resp->topics, audience, channel, false);
	int64_t n = topic != NULL ? tell(resp, topic, message, sends) : 0;
	TAILQ_FOREACH(topic, &audience->patterns, pattern)
	{
		if (resp_glob(topic->name, topic->size, channel->data, channel->size, false))
			n += tell(resp, topic, message, sends);
	}
	return n;
}

/* Returns how many it reaches. The effort is about the nanoseconds that this takes. */
static int64_t publish(struct resp *resp, const struct message *message, bool sends, uint64_t *effort)
{
	const struct resp_audience *audience = resp_audience_find(&resp->topics, message->from);
	if (audience == NULL)
		return 0;
	int64_t n = deliver(resp, audience, message, sends);
	*effort += audience->n_patterns * (50 + message->channel.size) + (uint64_t)n * (300 + message->text.size / 16);
	return n;
}

static void keep_message(struct resp *resp, struct resp_client *client, const struct message *message)
{
	struct output output = {.pool = resp->options.pool, .buffer = &client->messages};
	size_t before = client->messages.capacity;
	const uint32_t sizes[] = {(uint32_t)message->channel.size, (uint32_t)message->text.size};
	output_add(&output, sizes, sizeof sizes);
	output_add(&output, message->channel.data, sizes[0]);
	output_add(&output, message->text.data, sizes[1]);
	resp->queued_bytes += client->messages.capacity - before;
	resp->overflow |= output.failed;
}

void resp_send_messages(struct resp *resp, struct resp_client *client)
{
	const uint8_t *bytes = client->messages.bytes + client->messages.at, *end = bytes + client->messages.len;
	uint64_t effort = 0;
	uint32_t sizes[2];
	while (bytes < end) {
		memcpy(sizes, bytes, sizeof sizes);
		bytes += sizeof sizes;
		const struct message message = {
			{bytes, sizes[0]}, {bytes + sizes[0], sizes[1]}, client->speaker->space};
		(void)publish(resp, &message, true, &effort);
		bytes += sizes[0] + sizes[1];
	}
	resp_forget_messages(resp, client);
}

void resp_forget_messages(struct resp *resp, struct resp_client *client)
{
	resp->queued_bytes -= client->messages.capacity;
	buffer_release(resp->options.pool, &client->messages);
}

/* Other connections get their turn after a long request, and a transaction that takes too long is refused. */
static void spend(struct resp_call *call, uint64_t effort)
{
	call->pauses = effort > PAUSE_EFFORT;
	call->resp->exec_effort += effort;
	call->resp->overflow |= call->in_exec && call->resp->exec_effort > EXEC_EFFORT_MAX;
}

/* A subscriber may read what was written before: so that is done first. */
void resp_publish(struct resp_call *call)
{
	const struct message message = {call->words[1], call->words[2], call->client->speaker->space};
	uint64_t effort = 0;
	if (!call->in_exec && resp_waits_for_replies(call))
		return;
	if (message.channel.size > CHANNEL_SIZE_MAX) {
		call->problem = "LIMIT the channel is longer than 4096 bytes";
		return;
	}
	if (call->in_exec)
		keep_message(call->resp, call->client, &message);
	resp_put_integer(&call->reply, publish(call->resp, &message, !call->in_exec, &effort));
	spend(call, effort);
}

/* Channels that somebody listens to. A pattern does not match the channel with an empty name; without a pattern it is listed, too. */
void resp_pubsub_channels(struct resp_call *call)
{
	static const struct line_word all = {(const uint8_t *)"*", 1};
	const struct resp_topics *topics = &call->resp->topics;
	const struct resp_audience *audience = resp_audience_find(topics, call->client->speaker->space);
	const struct line_word *pattern = call->n > 2 ? &call->words[2] : &all;
	struct buffer list = {0};
	struct output output = {.pool = call->resp->options.pool, .buffer = &list};
	struct resp_writer names = {.output = &output, .version = call->reply.version};
	size_t n = 0;
	if (call->n > 3 || !resp_check_pattern(call, pattern)) {
		if (call->n > 3)
			resp_put_error(&call->reply,
				       "ERR unknown subcommand or wrong number of arguments for '%.*s'. "
				       "Try PUBSUB HELP.",
				       (int)call->words[1].size, (const char *)call->words[1].data);
		return;
	}
	for (size_t k = 0; audience != NULL && k < topics->n_buckets; k++)
		for (const struct resp_topic *topic = topics->buckets[k]; topic != NULL; topic = topic->next) {
			if (topic->audience != audience || topic->is_pattern ||
			    (call->n > 2 && !resp_glob(pattern->data, pattern->size, topic->name, topic->size, false)))
				continue;
			resp_put_string(&names, topic->name, topic->size);
			n++;
		}
	spend(call, topics->n_topics * (50 + pattern->size));
	call->reply.output->failed |= output.failed;
	resp_put_array(&call->reply, n);
	resp_put_bytes(&call->reply, list.bytes, list.len);
	buffer_release(output.pool, &list);
}

void resp_pubsub_numsub(struct resp_call *call)
{
	resp_put_array(&call->reply, 2 * ((size_t)call->n - 2));
	for (uint32_t k = 2; k < call->n; k++) {
		const struct resp_topic *topic = find_topic(call, &call->words[k], false);
		resp_put_string(&call->reply, call->words[k].data, call->words[k].size);
		resp_put_integer(&call->reply, topic != NULL ? topic->n : 0);
	}
}

void resp_pubsub_numpat(struct resp_call *call)
{
	const struct resp_audience *audience = resp_audience_find(&call->resp->topics, call->client->speaker->space);
	resp_put_integer(&call->reply, audience != NULL ? audience->n_patterns : 0);
}

/* Notifications -------------------------------------------------------------------------------------------- */

bool resp_wants_changes(const struct resp *resp)
{
	return resp->n_change_subscriptions > 0;
}

/* Two messages: the event on the key's channel, and the key on the event's. */
static void notify(struct resp *resp, const struct resp_audience *audience, const struct line_word *key,
		   const char *event)
{
	uint8_t keyspace[sizeof keyspace_text + KV_KEY_SIZE_MAX], keyevent[sizeof keyevent_text + 16];
	size_t size = sizeof keyspace_text - 1, event_size = strlen(event);
	const struct line_word name = {(const uint8_t *)event, event_size};
	memcpy(keyspace, keyspace_text, size);
	memcpy(keyspace + size, key->data, key->size);
	memcpy(keyevent, keyevent_text, size);
	memcpy(keyevent + size, name.data, name.size);
	(void)deliver(resp, audience, &(struct message){{keyspace, size + key->size}, name, NULL}, true);
	(void)deliver(resp, audience, &(struct message){{keyevent, size + event_size}, *key, NULL}, true);
}

/* Redis's name for the event. */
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

static void announce(struct resp *resp, const struct kv_event *event)
{
	const struct resp_audience *audience;
	LIST_FOREACH(audience, &resp->topics.audiences, entry)
	{
		const struct key_space *space = audience->space;
		struct line_word key = {event->key, event->key_size};
		if (key.size < space->prefix_size ||
		    (space->prefix_size > 0 && memcmp(key.data, space->prefix, space->prefix_size) != 0))
			continue;
		key_space_strip(space, &key.data, &key.size);
		notify(resp, audience, &key, name_of(event));
		if (event->kind == KV_EVENT_PUT && event->timed)
			notify(resp, audience, &key, "expire"); /* SET with EX is two events */
	}
}

/* A RENAME writes the new key and then removes the old one. Redis tells of the old one first. */
void resp_changed(struct resp *resp, const struct kv_event *event)
{
	struct kv_event renamed = {
		.kind = KV_EVENT_PUT, .cause = KV_STEP_MOVE, .key = resp->renamed, .key_size = resp->renamed_size};
	resp->renamed_size = 0;
	if (event->kind == KV_EVENT_PUT && event->cause == KV_STEP_MOVE) {
		memcpy(resp->renamed, event->key, event->key_size);
		resp->renamed_size = event->key_size;
		return;
	}
	announce(resp, event);
	if (renamed.key_size > 0)
		announce(resp, &renamed);
}
