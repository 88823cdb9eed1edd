/*
 * SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE, PUNSUBSCRIBE and PUBSUB. messages.c delivers the messages.
 *
 * SUBSCRIBE sends a read to the leader, and the subscription begins when that read is answered. So the confirmation precedes every
 * message. The subscription gets the log events after the read's revision.
 */
#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "bridge/base/key_space.h"

#include <string.h>

#define SUBSCRIPTIONS_MAX 10000u /* per connection */

/* Subscriptions -------------------------------------------------------------------------------------------- */

static struct resp_topic *find_topic(const struct resp_call *call, const struct line_word *name, bool is_pattern)
{
	const struct resp_topics *topics = &call->resp->topics;
	return resp_topic_find(topics, resp_audience_find(topics, call->client->speaker->space), name, is_pattern);
}

/* Returns the client's subscription to the topic, or NULL. Searches the client's list or the topic's list, whichever is shorter. */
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
	TAILQ_FOREACH(subscription, &client->subscriptions, of_client)
	{
		if (subscription->topic == topic)
			return subscription;
	}
	return NULL;
}

/* Returns the memory that is charged for a subscription, counting the topic in full even if it is shared. */
static size_t size_of(const struct resp_subscription *subscription)
{
	return sizeof *subscription + sizeof *subscription->topic + subscription->topic->size;
}

static void drop(struct resp *resp, struct resp_subscription *subscription)
{
	struct resp_client *client = subscription->client;
	TAILQ_REMOVE(&client->subscriptions, subscription, of_client);
	client->n_subscriptions--;
	client->n_patterns -= subscription->topic->is_pattern;
	resp_keep(resp, client, -(int64_t)size_of(subscription));
	resp_topic_leave(&resp->topics, subscription);
	memory_free(subscription);
}

void resp_forget_subscriptions(struct resp *resp, struct resp_client *client)
{
	struct resp_subscription *next, *subscription = TAILQ_FIRST(&client->subscriptions);
	for (; subscription != NULL; subscription = next) {
		next = TAILQ_NEXT(subscription, of_client);
		drop(resp, subscription);
	}
}

bool resp_end_subscriptions(struct resp *resp, const struct speaker *speaker)
{
	struct resp_client *client = speaker->codec == &resp->codec ? speaker->state : NULL;
	if (client == NULL || client->n_subscriptions == 0)
		return false;
	resp_forget_subscriptions(resp, client);
	return true;
}

struct resp_wish resp_get_wish(const struct resp *resp)
{
	const struct resp_topics *topics = &resp->topics;
	return (struct resp_wish){.messages = topics->n_topics > 0,
				  .keys = topics->n_topics > topics->n_of_source[RESP_FROM_PUBLISH],
				  .after = resp->first_after};
}

/* Requests ------------------------------------------------------------------------------------------------- */

/* Writes a confirmation such as ["subscribe", channel, number of subscriptions]. */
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

/* Subscribes the client. On failure, writes the error reply and returns false. */
static bool add(struct resp_call *call, const struct line_word *name, bool is_pattern, uint64_t after)
{
	struct resp *resp = call->resp;
	struct resp_client *client = call->client;
	resp_spend(call, 400);
	if (find(client, find_topic(call, name, is_pattern)) != NULL)
		return true;
	if (client->n_subscriptions == SUBSCRIPTIONS_MAX || name->size > RESP_CHANNEL_SIZE_MAX) {
		resp_put_error(&call->reply, "LIMIT a connection has at most 10000 subscriptions, of 4096 bytes each");
		return false;
	}
	if (is_pattern && !resp_check_pattern(call, name, false))
		return false;
	struct resp_subscription *subscription = memory_zero(1, sizeof *subscription);
	struct resp_topic *topic =
		subscription != NULL ? resp_topic_get(&resp->topics, client->speaker->space, name, is_pattern) : NULL;
	if (topic == NULL) {
		memory_free(subscription);
		resp_put_error(&call->reply, "OVERLOADED the clients of this host have too many subscriptions; they "
					     "can have 16384 different patterns");
		return false;
	}
	resp_topic_join(topic, subscription);
	subscription->client = client;
	subscription->after = after;
	TAILQ_INSERT_TAIL(&client->subscriptions, subscription, of_client);
	client->n_subscriptions++;
	client->n_patterns += is_pattern;
	resp_keep(resp, client, (int64_t)size_of(subscription));
	return true;
}

bool resp_waits_for_replies(struct resp_call *call)
{
	call->waits = call->client->speaker->busy;
	return call->waits;
}

/* Sends a dummy read to the leader; the subscription begins when it is answered. Until then the request keeps the channel names, each as
 * a u32 size followed by the bytes. */
static void subscribe(struct resp_call *call, enum resp_form form)
{
	if (resp_waits_for_replies(call))
		return;
	for (uint32_t k = 1; k < call->n; k++) {
		uint32_t size = (uint32_t)call->words[k].size;
		resp_add_note(call, &size, sizeof size);
		resp_add_note(call, call->words[k].data, size);
	}
	(void)resp_step(call, KV_STEP_SIZE, &resp_message_key);
	call->client->subscribing = call->problem == NULL;
	call->fresh = true;
	call->form = (uint8_t)form;
}

void resp_subscribe(struct resp_call *call)
{
	subscribe(call, FORM_SUBSCRIBE);
}

void resp_psubscribe(struct resp_call *call)
{
	subscribe(call, FORM_PSUBSCRIBE);
}

/* Subscribes even if the leader did not answer, because client libraries do not retry. Messages start once there is a leader. */
void resp_begin_subscriptions(struct resp *resp, struct resp_client *client, const struct answer *answer,
			      struct resp_writer *writer)
{
	struct resp_call call = {.resp = resp, .client = client, .reply = *writer};
	bool is_pattern = (answer->form & ~RESP_FORM_3) == FORM_PSUBSCRIBE,
	     has_revision = answer->kind != ANSWER_PROBLEM;
	uint32_t size;
	if (resp->topics.n_topics == 0)
		resp->first_after = RESP_AFTER_NOW;
	if (has_revision && answer->number < resp->first_after)
		resp->first_after = answer->number;
	for (size_t at = 0; at < answer->notes_size; at += sizeof size + size) {
		memcpy(&size, answer->notes + at, sizeof size);
		const struct line_word name = {answer->notes + at + sizeof size, size};
		if (!add(&call, &name, is_pattern, has_revision ? answer->number : 0))
			return;
		confirm(&call, is_pattern ? "psubscribe" : "subscribe", &name);
	}
}

/* Removes all of the client's patterns, or all of its channels. */
static void unsubscribe_all(struct resp_call *call, const char *what, bool is_pattern)
{
	struct resp_subscription *next, *subscription = TAILQ_FIRST(&call->client->subscriptions);
	bool any = false;
	for (; subscription != NULL; subscription = next) {
		const struct resp_topic *topic = subscription->topic;
		uint8_t copy[RESP_CHANNEL_SIZE_MAX];
		const struct line_word name = {copy, topic->size};
		next = TAILQ_NEXT(subscription, of_client);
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

/* PUBSUB --------------------------------------------------------------------------------------------------- */

/* Lists the channels that have subscribers. The empty channel name is listed only if no pattern is given. */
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
	if (call->n > 3 || !resp_check_pattern(call, pattern, false)) {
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
			    (call->n > 2 && !resp_glob_matches(&call->resp->glob, topic->name, topic->size)))
				continue;
			resp_put_string(&names, topic->name, topic->size);
			n++;
		}
	resp_spend(call, 50 * topics->n_buckets + call->resp->glob.effort);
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
