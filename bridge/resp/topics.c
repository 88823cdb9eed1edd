#include "bridge/resp/internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"
#include "daemon/base/hash.h"

#include <string.h>

#define BUCKETS_MIN 16u

/* Audiences ------------------------------------------------------------------------------------------------ */

struct resp_audience *resp_audience_find(const struct resp_topics *topics, const struct key_space *space)
{
	struct resp_audience *audience;
	LIST_FOREACH(audience, &topics->audiences, entry)
	{
		if (key_space_is_same(audience->space, space))
			return audience;
	}
	return NULL;
}

static struct resp_audience *get_audience(struct resp_topics *topics, const struct key_space *space)
{
	struct resp_audience *audience = resp_audience_find(topics, space);
	if (audience != NULL)
		return audience;
	audience = memory_zero(1, sizeof *audience);
	if (audience == NULL)
		return NULL;
	audience->space = space;
	LIST_INSERT_HEAD(&topics->audiences, audience, entry);
	return audience;
}

static void end_if_empty(struct resp_audience *audience)
{
	if (audience->n_topics > 0)
		return;
	LIST_REMOVE(audience, entry);
	memory_free(audience);
}

/* Topics --------------------------------------------------------------------------------------------------- */

static struct resp_topic **bucket_of(const struct resp_topics *topics, const uint8_t *name, size_t size)
{
	return &topics->buckets[hash_bytes(name, size) & (topics->n_buckets - 1)];
}

struct resp_topic *resp_topic_find(const struct resp_topics *topics, const struct resp_audience *audience,
				   const struct line_word *name, bool is_pattern)
{
	struct resp_topic *topic =
		audience != NULL && topics->n_buckets > 0 ? *bucket_of(topics, name->data, name->size) : NULL;
	while (topic != NULL &&
	       (topic->audience != audience || topic->is_pattern != is_pattern || topic->size != name->size ||
		(name->size > 0 && memcmp(topic->name, name->data, name->size) != 0)))
		topic = topic->next;
	return topic;
}

/* Grows the hash table if it is full. Returns false only if the first allocation fails. */
static bool grow(struct resp_topics *topics)
{
	struct resp_topics grown = *topics;
	if (topics->n_topics < topics->n_buckets)
		return true;
	grown.n_buckets = topics->n_buckets == 0 ? BUCKETS_MIN : 2 * topics->n_buckets;
	grown.buckets = memory_zero(grown.n_buckets, sizeof(void *));
	if (grown.buckets == NULL)
		return topics->n_buckets > 0;
	for (size_t k = 0; k < topics->n_buckets; k++) {
		struct resp_topic *next, *topic = topics->buckets[k];
		for (; topic != NULL; topic = next) {
			struct resp_topic **bucket = bucket_of(&grown, topic->name, topic->size);
			next = topic->next;
			topic->next = *bucket;
			*bucket = topic;
		}
	}
	memory_free(topics->buckets);
	topics->buckets = grown.buckets;
	topics->n_buckets = grown.n_buckets;
	return true;
}

uint64_t resp_topics_match(struct resp *resp, const struct resp_audience *audience,
			   const struct line_word *channel, void (*visit)(void *arg, const struct resp_topic *topic),
			   void *arg)
{
	const struct resp_topics *topics = &resp->topics;
	const struct resp_topic *topic = resp_topic_find(topics, audience, channel, false);
	uint64_t effort = 100 + channel->size;
	if (topic != NULL)
		visit(arg, topic);
	for (size_t size = 0; audience->n_patterns > 0 && size <= channel->size && size <= RESP_START_SIZE_MAX;
	     size++) {
		if (topics->n_of_start_size[size] == 0)
			continue;
		uint64_t hash = hash_bytes(channel->data, size);
		effort += 50;
		LIST_FOREACH(topic, &topics->starts[hash % RESP_START_BUCKETS], of_start)
		{
			effort += 10;
			if (topic->start_hash != hash || topic->audience != audience)
				continue;
			(void)resp_glob_compile(&resp->glob, &(struct line_word){topic->name, topic->size}, false);
			if (resp_glob_matches(&resp->glob, channel->data, channel->size))
				visit(arg, topic);
			effort += resp->glob.effort;
		}
	}
	return effort;
}

/* `start` is a channel's whole name, or a pattern's literal prefix. */
static enum resp_source source_of(const uint8_t *start, size_t size, bool is_pattern)
{
	static const char keys[] = "__key", changes[] = RESP_CHANGES_CHANNEL;
	size_t common = size < sizeof keys - 1 ? size : sizeof keys - 1;
	if (size >= sizeof changes - 1 && memcmp(start, changes, sizeof changes - 1) == 0)
		return RESP_FROM_CHANGES;
	if ((is_pattern || size > common) && memcmp(start, keys, common) == 0)
		return RESP_FROM_KEYSPACE;
	return RESP_FROM_PUBLISH;
}

static void add_pattern(struct resp_topics *topics, struct resp_topic *topic)
{
	uint8_t start[RESP_START_SIZE_MAX];
	topic->start_size = (uint8_t)resp_glob_prefix(topic->name, topic->size, start, sizeof start);
	topic->start_hash = hash_bytes(start, topic->start_size);
	topic->source = (uint8_t)source_of(start, topic->start_size, true);
	LIST_INSERT_HEAD(&topics->starts[topic->start_hash % RESP_START_BUCKETS], topic, of_start);
	topics->n_of_start_size[topic->start_size]++;
	topic->audience->n_patterns++;
	topics->n_patterns++;
}

static bool has_room_for_pattern(struct resp_topics *topics)
{
	if (topics->starts == NULL)
		topics->starts = memory_zero(RESP_START_BUCKETS, sizeof *topics->starts);
	return topics->starts != NULL && topics->n_patterns < RESP_PATTERNS_MAX;
}

struct resp_topic *resp_topic_get(struct resp_topics *topics, const struct key_space *space,
				  const struct line_word *name, bool is_pattern)
{
	struct resp_audience *audience = get_audience(topics, space);
	struct resp_topic *topic = resp_topic_find(topics, audience, name, is_pattern);
	if (topic != NULL || audience == NULL)
		return topic;
	if ((!is_pattern || has_room_for_pattern(topics)) && grow(topics))
		topic = memory_get(sizeof *topic + name->size);
	if (topic == NULL) {
		end_if_empty(audience);
		return NULL;
	}
	struct resp_topic **bucket = bucket_of(topics, name->data, name->size);
	*topic = (struct resp_topic){
		.next = *bucket, .audience = audience, .size = (uint32_t)name->size, .is_pattern = is_pattern};
	TAILQ_INIT(&topic->subscriptions);
	if (name->size > 0)
		memcpy(topic->name, name->data, name->size);
	*bucket = topic;
	topics->n_topics++;
	audience->n_topics++;
	if (is_pattern)
		add_pattern(topics, topic);
	else
		topic->source = (uint8_t)source_of(topic->name, topic->size, false);
	topics->n_of_source[topic->source]++;
	return topic;
}

static void end(struct resp_topics *topics, struct resp_topic *topic)
{
	struct resp_audience *audience = topic->audience;
	struct resp_topic **link = bucket_of(topics, topic->name, topic->size);
	while (*link != topic)
		link = &(*link)->next;
	*link = topic->next;
	if (topic->is_pattern) {
		LIST_REMOVE(topic, of_start);
		topics->n_of_start_size[topic->start_size]--;
		audience->n_patterns--;
		topics->n_patterns--;
	}
	topics->n_of_source[topic->source]--;
	topics->n_topics--;
	audience->n_topics--;
	end_if_empty(audience);
	memory_free(topic);
}

/* Subscriptions -------------------------------------------------------------------------------------------- */

void resp_topic_join(struct resp_topic *topic, struct resp_subscription *subscription)
{
	subscription->topic = topic;
	TAILQ_INSERT_TAIL(&topic->subscriptions, subscription, of_topic);
	topic->n++;
}

void resp_topic_leave(struct resp_topics *topics, struct resp_subscription *subscription)
{
	struct resp_topic *topic = subscription->topic;
	TAILQ_REMOVE(&topic->subscriptions, subscription, of_topic);
	if (--topic->n == 0)
		end(topics, topic);
}

void resp_topics_fini(struct resp_topics *topics)
{
	raft_assert(topics->n_topics == 0 && LIST_EMPTY(&topics->audiences));
	memory_free(topics->starts);
	memory_free(topics->buckets);
}
