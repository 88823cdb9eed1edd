/*
 * SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE, PUNSUBSCRIBE and PUBSUB. messages.c delivers the messages.
 *
 * SUBSCRIBE asks the leader for its position in the log, and the subscription begins with the reply. So the confirmation precedes every
 * message. The subscription gets the log events after that position.
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "kv/protocol/watch.h"

#define SUBSCRIPTIONS_MAX 10000u /* per connection */

/* Topics --------------------------------------------------------------------------------------------------- */

struct resp_audience *resp_audience_find(const struct resp_topics *topics, const struct key_space *space)
{
	struct resp_audience *audience = STAILQ_FIRST(&topics->audiences);
	while (audience != NULL && !key_space_is_same(audience->space, space))
		audience = STAILQ_NEXT(audience, entry);
	return audience;
}

/* Returns NULL if out of memory. */
static struct resp_audience *get_audience(struct resp_topics *topics, const struct key_space *space)
{
	struct resp_audience *audience = resp_audience_find(topics, space);
	if (topics->tables == NULL)
		topics->tables = memory_zero(1, sizeof *topics->tables);
	if (audience != NULL || topics->tables == NULL || (audience = memory_zero(1, sizeof *audience)) == NULL)
		return audience;
	audience->space = space;
	STAILQ_INSERT_TAIL(&topics->audiences, audience, entry);
	return audience;
}

static struct resp_topic_list *bucket_of(const struct resp_topics *topics, const struct bytes *name)
{
	return &topics->tables->names[hash_bytes(name->data, name->size) % RESP_BUCKETS];
}

struct resp_topic *resp_topic_find(const struct resp_topics *topics, const struct resp_audience *audience, const struct bytes *name,
				   bool is_pattern)
{
	struct resp_topic *topic = audience != NULL ? LIST_FIRST(bucket_of(topics, name)) : NULL;
	while (topic != NULL && (topic->audience != audience || topic->is_pattern != is_pattern ||
				 line_compare(&(struct bytes){topic->name, topic->size}, name) != 0))
		topic = LIST_NEXT(topic, of_name);
	return topic;
}

static void add_pattern(struct resp_topics *topics, struct resp_topic *topic)
{
	uint8_t start[RESP_START_SIZE_MAX];
	topic->start_size = (uint8_t)resp_glob_prefix(topic->name, topic->size, start, sizeof start);
	topic->start_hash = hash_bytes(start, topic->start_size);
	topic->source = (uint8_t)resp_source_of(start, topic->start_size, true);
	LIST_INSERT_HEAD(&topics->tables->starts[topic->start_hash % RESP_START_BUCKETS], topic, of_kind);
	topics->n_of_start_size[topic->start_size]++;
	topic->audience->n_patterns++;
	topics->n_patterns++;
}

/* Returns NULL if out of memory or if there are too many patterns. */
static struct resp_topic *add_topic(struct resp_topics *topics, const struct key_space *space, const struct bytes *name, bool is_pattern)
{
	struct resp_audience *audience = get_audience(topics, space);
	bool has_capacity = audience != NULL && (!is_pattern || topics->n_patterns < RESP_PATTERNS_MAX);
	struct resp_topic *topic = has_capacity ? memory_get(sizeof *topic + name->size) : NULL;
	if (topic == NULL)
		return NULL;
	*topic = (struct resp_topic){.rank = UINT64_MAX - ++topics->last_number,
				     .audience = audience,
				     .size = (uint32_t)name->size,
				     .source = (uint8_t)resp_source_of(name->data, name->size, false),
				     .is_pattern = is_pattern};
	TAILQ_INIT(&topic->subscriptions);
	put_bytes(topic->name, name->data, name->size);
	struct resp_topic_list *bucket = bucket_of(topics, name);
	LIST_INSERT_HEAD(bucket, topic, of_name);
	if (is_pattern)
		add_pattern(topics, topic);
	else
		LIST_INSERT_HEAD(&audience->channels, topic, of_kind);
	TAILQ_INSERT_TAIL(&topics->all, topic, of_all);
	if (topics->collects && topics->unvisited == NULL)
		topics->unvisited = topic;
	topics->n_topics++;
	topics->n_of_source[topic->source]++;
	return topic;
}

static void remove_topic(struct resp_topics *topics, struct resp_topic *topic)
{
	if (topics->unvisited == topic)
		topics->unvisited = TAILQ_NEXT(topic, of_all);
	topics->may_narrow = true;
	TAILQ_REMOVE(&topics->all, topic, of_all);
	LIST_REMOVE(topic, of_name);
	LIST_REMOVE(topic, of_kind);
	if (topic->is_pattern) {
		topics->n_of_start_size[topic->start_size]--;
		topic->audience->n_patterns--;
		topics->n_patterns--;
	}
	topics->n_of_source[topic->source]--;
	topics->n_topics--;
	memory_free(topic);
}

/* Subscriptions -------------------------------------------------------------------------------------------- */

static struct resp_topic *find_topic(const struct resp_call *call, const struct bytes *name, bool is_pattern)
{
	const struct resp_topics *topics = &call->resp->topics;
	return resp_topic_find(topics, resp_audience_find(topics, resp_home(call->client)), name, is_pattern);
}

static struct resp_pair_list *pairs_of(const struct resp_call *call, const struct resp_topic *topic)
{
	uint64_t hash = hash_seeded(&topic->rank, sizeof topic->rank, call->client->id);
	return &call->resp->topics.tables->pairs[hash % RESP_BUCKETS];
}

/* Returns the client's subscription to the topic, or NULL. The topic may be NULL. */
static struct resp_subscription *find(const struct resp_call *call, const struct resp_topic *topic)
{
	struct resp_subscription *subscription = topic != NULL ? LIST_FIRST(pairs_of(call, topic)) : NULL;
	while (subscription != NULL && (subscription->topic != topic || subscription->client != call->client))
		subscription = LIST_NEXT(subscription, of_pair);
	return subscription;
}

/* Returns the memory that is charged for a subscription, counting the topic in full even if it is shared. */
static size_t size_of(const struct resp_subscription *subscription)
{
	return sizeof *subscription + sizeof *subscription->topic + subscription->topic->size;
}

static void drop(struct resp *resp, struct resp_subscription *subscription)
{
	struct resp_client *client = subscription->client;
	struct resp_topic *topic = subscription->topic;
	TAILQ_REMOVE(&client->subscriptions, subscription, of_client);
	TAILQ_REMOVE(&topic->subscriptions, subscription, of_topic);
	LIST_REMOVE(subscription, of_pair);
	client->n_subscriptions--;
	client->n_patterns -= topic->is_pattern;
	client->n_change_topics -= topic->source == RESP_FROM_CHANGES;
	resp->topics.n_subscriptions -= !client->is_leaving;
	resp->cost_ns += RESP_NS_PER_WORK;
	resp_track_memory(resp, client, -(int64_t)size_of(subscription));
	memory_free(subscription);
	if (--topic->n == 0)
		remove_topic(&resp->topics, topic);
}

void resp_forget_subscriptions(struct resp *resp, struct resp_client *client)
{
	while (client->n_subscriptions > 0)
		drop(resp, TAILQ_FIRST(&client->subscriptions));
}

void resp_leave(struct resp *resp, struct resp_client *client)
{
	if (client->is_leaving)
		return;
	client->is_leaving = true;
	resp->topics.n_subscriptions -= client->n_subscriptions;
	SLIST_INSERT_HEAD(&resp->leaving, client, leaving);
}

uint32_t resp_sweep(struct resp *resp, uint32_t work_max)
{
	struct resp_client *client;
	uint32_t work = 0;
	while ((client = SLIST_FIRST(&resp->leaving)) != NULL) {
		for (; client->n_subscriptions > 0 && work < work_max; work++)
			drop(resp, TAILQ_FIRST(&client->subscriptions));
		if (client->n_subscriptions > 0)
			break;
		SLIST_REMOVE_HEAD(&resp->leaving, leaving);
		client->is_leaving = false;
		if (client->codec_state == NULL)
			memory_free(client);
	}
	return work;
}

bool resp_end_subscriptions(struct resp *resp, const struct codec_state *codec_state)
{
	struct resp_client *client = codec_state->codec == &resp->codec ? codec_state->data : NULL;
	if (client == NULL || client->n_subscriptions == 0)
		return false;
	resp_leave(resp, client);
	return true;
}

void resp_free_topics(struct resp *resp)
{
	struct resp_audience *audience;
	(void)resp_sweep(resp, UINT32_MAX);
	raft_assert(resp->topics.n_topics == 0);
	while ((audience = STAILQ_FIRST(&resp->topics.audiences)) != NULL) {
		STAILQ_REMOVE_HEAD(&resp->topics.audiences, entry);
		memory_free(audience);
	}
	memory_free(resp->topics.tables);
}

struct resp_demand resp_get_demand(const struct resp *resp)
{
	const struct resp_topics *topics = &resp->topics;
	return (struct resp_demand){.messages = topics->n_subscriptions > 0,
				    .may_narrow = topics->may_narrow,
				    .after = resp->first_after,
				    .backlog = resp->backlog.len,
				    .sweeps = !SLIST_EMPTY(&resp->leaving)};
}

/* Requests ------------------------------------------------------------------------------------------------- */

/* Writes a confirmation such as ["subscribe", channel, number of subscriptions]. */
static void confirm(struct resp_call *call, const char *what, const struct bytes *channel, uint32_t n)
{
	resp_put_push(&call->reply, 3);
	resp_put_text(&call->reply, what);
	if (channel != NULL)
		resp_put_string(&call->reply, channel->data, channel->size);
	else
		resp_put_null(&call->reply);
	resp_put_integer(&call->reply, n);
}

/* Subscribes the client. Returns false if that has failed. */
static bool add(struct resp_call *call, const struct bytes *name, bool is_pattern, uint64_t after)
{
	struct resp *resp = call->resp;
	struct resp_client *client = call->client;
	resp_add_cost(call, 400);
	struct resp_topic *topic = find_topic(call, name, is_pattern);
	if (find(call, topic) != NULL)
		return true;
	if (client->n_subscriptions == SUBSCRIPTIONS_MAX || name->size > RESP_CHANNEL_SIZE_MAX)
		resp_fail(call, "LIMIT a connection can have at most 10000 subscriptions, of 4096 bytes each");
	if (resp_has_failed(call) || (is_pattern && !resp_check_pattern(call, name, false)))
		return false;
	struct resp_subscription *subscription = memory_get(sizeof *subscription);
	if (subscription != NULL && topic == NULL)
		topic = add_topic(&resp->topics, resp_home(client), name, is_pattern);
	if (subscription == NULL || topic == NULL) {
		memory_free(subscription);
		resp_fail(call, "OVERLOADED the clients of this host have too many subscriptions; they "
				"can have 16384 different patterns");
		return false;
	}
	resp_announce_topic(resp, resp_home(client), name, is_pattern, true);
	/* The events in the backlog were selected without this subscription, so it would get only some of them. */
	after = max_u64(after, resp->backlog_index);
	*subscription = (struct resp_subscription){.number = ++resp->topics.last_number, .topic = topic, .client = client, .after = after};
	struct resp_pair_list *pairs = pairs_of(call, topic);
	LIST_INSERT_HEAD(pairs, subscription, of_pair);
	TAILQ_INSERT_TAIL(&topic->subscriptions, subscription, of_topic);
	TAILQ_INSERT_TAIL(&client->subscriptions, subscription, of_client);
	topic->n++;
	resp->topics.n_subscriptions += !client->is_leaving;
	client->n_subscriptions++;
	client->n_patterns += is_pattern;
	client->n_change_topics += topic->source == RESP_FROM_CHANGES;
	resp_track_memory(resp, client, (int64_t)size_of(subscription));
	return true;
}

/* Subscribes even if the leader did not reply, because client libraries do not retry. Messages start once there is a leader. */
static void begin_subscriptions(const struct resp_response *response, bool is_pattern)
{
	const struct answer *answer = response->answer;
	struct resp *resp = response->resp;
	struct resp_client *client = response->client;
	struct resp_writer *writer = response->writer;
	struct resp_call call = {.resp = resp, .client = client, .reply = *writer};
	bool has_revision = answer->kind != ANSWER_PROBLEM;
	uint32_t size;
	client->subscribing = false;
	if (answer->context_size == 0) { /* The bridge itself has rejected the request. */
		resp_write_problem(answer, writer);
		return;
	}
	if (resp->topics.n_subscriptions == 0)
		resp->first_after = RESP_AFTER_NOW;
	if (has_revision && answer->number < resp->first_after)
		resp->first_after = answer->number;
	for (size_t at = 0; at < answer->context_size; at += sizeof size + size) {
		memcpy(&size, answer->context + at, sizeof size);
		const struct bytes name = {answer->context + at + sizeof size, size};
		call.reply_at = resp_mark(writer);
		if (!add(&call, &name, is_pattern, has_revision ? answer->number : 0))
			return;
		confirm(&call, is_pattern ? "psubscribe" : "subscribe", &name, client->n_subscriptions);
	}
}

/* The channels of changes name no database, so a client in another one would take the values of database 0 for its own. */
static bool check_database(struct resp_call *call, bool is_pattern)
{
	const struct resp_databases *databases = &call->client->databases;
	for (uint32_t k = 1; k < call->n && (databases->selected != 0 || databases->current != 0); k++) {
		resp_add_cost(call, 100);
		if (!resp_topic_has_values(&call->words[k], is_pattern))
			continue;
		resp_fail(call, "UNSUPPORTED the channels " RESP_CHANGES_CHANNEL "KEY exist only in database 0; in another database, use "
				"RAFT.WATCH or keyspace notifications");
		return false;
	}
	return true;
}

/* Asks the leader for its position. Until the reply, the request keeps the channel names, each as a u32 size followed by the bytes. */
static void subscribe(struct resp_call *call, bool is_pattern)
{
	static const struct kv_watch now = {.flags = KV_WATCH_NOW, .n_prefixes = 1};
	if (!check_database(call, is_pattern))
		return;
	for (uint32_t k = 1; k < call->n; k++) {
		uint32_t size = (uint32_t)call->words[k].size;
		resp_add_context(call, &size, sizeof size);
		resp_add_context(call, call->words[k].data, size);
		resp_add_cost(call, 400);
		resp_announce_topic(call->resp, resp_home(call->client), &call->words[k], is_pattern, false);
	}
	resp_add_cost(call, 2000); /* A new channel makes the bridge send its request for changes again, with all prefixes. */
	uint8_t *body = resp_scratch(call, kv_watch_size(&now));
	if (body != NULL)
		kv_watch_encode(body, &now);
	call->request.type = KV_REQUEST_WATCH;
	call->request.value = (struct bytes){body, kv_watch_size(&now)};
	call->client->subscribing = call->problem == NULL;
	call->request.kind = REQUEST_READ; /* This read must not be stale, even after READONLY. */
}

static void confirm_channels(const struct resp_response *response)
{
	begin_subscriptions(response, false);
}

static const struct resp_reply_type subscribe_reply = {.write_reply = confirm_channels, .write_problem = confirm_channels};

void resp_subscribe(struct resp_call *call)
{
	subscribe(call, false);
	call->reply_type = &subscribe_reply;
}

static void confirm_patterns(const struct resp_response *response)
{
	begin_subscriptions(response, true);
}

static const struct resp_reply_type psubscribe_reply = {.write_reply = confirm_patterns, .write_problem = confirm_patterns};

void resp_psubscribe(struct resp_call *call)
{
	subscribe(call, true);
	call->reply_type = &psubscribe_reply;
}

/* Removes all of the client's patterns, or all of its channels. */
static void unsubscribe_all(struct resp_call *call, bool is_pattern)
{
	struct resp_client *client = call->client;
	struct resp_subscription *next, *subscription = TAILQ_FIRST(&client->subscriptions);
	for (; subscription != NULL; subscription = next) {
		const struct resp_topic *topic = subscription->topic;
		next = TAILQ_NEXT(subscription, of_client);
		resp_add_cost(call, 10);
		if (topic->is_pattern != is_pattern)
			continue;
		confirm(call, call->command->name, &(struct bytes){topic->name, topic->size}, client->n_subscriptions - 1);
		drop(call->resp, subscription);
	}
	if (resp_mark(&call->reply) == call->reply_at)
		confirm(call, call->command->name, NULL, client->n_subscriptions);
}

/* The variant is true for PUNSUBSCRIBE. */
void resp_unsubscribe(struct resp_call *call)
{
	bool is_pattern = call->command->variant != 0;
	if (call->n == 1)
		unsubscribe_all(call, is_pattern);
	for (uint32_t k = 1; k < call->n; k++) {
		struct resp_subscription *subscription = find(call, find_topic(call, &call->words[k], is_pattern));
		if (subscription != NULL)
			drop(call->resp, subscription);
		confirm(call, call->command->name, &call->words[k], call->client->n_subscriptions);
	}
}

/* PUBSUB --------------------------------------------------------------------------------------------------- */

/* Lists the channels that have subscribers. The empty channel name is listed only if no pattern is given. */
void resp_pubsub_channels(struct resp_call *call)
{
	struct resp *resp = call->resp;
	const struct resp_audience *audience = resp_audience_find(&resp->topics, resp_home(call->client));
	const struct resp_topic *topic = audience != NULL ? LIST_FIRST(&audience->channels) : NULL;
	size_t n = 0;
	if (call->n > 3)
		resp_fail(call, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
			  RESP_WORD(&call->words[1]));
	if (call->n > 2 && !resp_check_pattern(call, &call->words[2], false))
		return;
	for (resp->glob.cost_ns = 0; topic != NULL && resp->glob.cost_ns <= RESP_BUDGET_NS; topic = LIST_NEXT(topic, of_kind)) {
		resp->glob.cost_ns += 20;
		if (call->n == 3 && !resp_glob_matches(&resp->glob, topic->name, topic->size))
			continue;
		resp->glob.cost_ns += 30 + 2 * topic->size;
		resp_put_string(&call->reply, topic->name, topic->size);
		n++;
	}
	resp_add_cost(call, resp->glob.cost_ns);
	resp_put_before(&call->reply, call->reply_at, resp_put_array, n);
	if (topic != NULL)
		call->problem = "LIMIT this host has too many channels to list; use PUBSUB NUMSUB";
}

void resp_pubsub_numsub(struct resp_call *call)
{
	/* Bridges do not know of each other, so the warning cannot depend on whether other bridges exist. */
	if (!call->resp->has_warned_of_numsub)
		call->resp->options.warn(
			RESP_WARNING_NUMSUB,
			"a Redis client sent PUBSUB NUMSUB, which counts only the subscribers of this bridge. If it is Socket.IO or "
			"Hocuspocus and runs on several hosts, it ignores the others: connect all its servers to one bridge");
	call->resp->has_warned_of_numsub = true;
	resp_put_array(&call->reply, 2 * ((size_t)call->n - 2));
	for (uint32_t k = 2; k < call->n; k++) {
		const struct resp_topic *topic = find_topic(call, &call->words[k], false);
		resp_put_string(&call->reply, call->words[k].data, call->words[k].size);
		resp_put_integer(&call->reply, topic != NULL ? topic->n : 0);
	}
}

void resp_pubsub_numpat(struct resp_call *call)
{
	const struct resp_audience *audience = resp_audience_find(&call->resp->topics, resp_home(call->client));
	resp_put_integer(&call->reply, audience != NULL ? audience->n_patterns : 0);
}
