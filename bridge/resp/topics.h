/*
 * The index of Pub/Sub subscriptions. A topic is a channel or a pattern. An audience is the set of connections that share a key prefix,
 * and messages stay within their audience. messages.c sends the messages.
 */
#ifndef RAFT_KV_BRIDGE_RESP_TOPICS_H
#define RAFT_KV_BRIDGE_RESP_TOPICS_H

#include "bridge/base/key_space.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define RESP_PATTERNS_MAX 16384u /* distinct patterns across all connections */
/* Patterns are indexed by their literal start: the bytes before the first wildcard, truncated to this size. */
#define RESP_START_SIZE_MAX 255u
#define RESP_START_BUCKETS 8192u

struct resp;
struct resp_client;

struct resp_audience {
	LIST_ENTRY(resp_audience) entry;
	const struct key_space *space; /* the key prefix that all subscribed connections in this audience share */
	uint32_t n_topics;
	uint32_t n_patterns;
};

/* The name of the channel that reports a key's changes is this prefix followed by the key's name. */
#define RESP_CHANGES_CHANNEL "__changes__:"

/* The kinds of message that a channel or pattern can receive. */
enum resp_source {
	RESP_FROM_PUBLISH,  /* published messages only */
	RESP_FROM_KEYSPACE, /* the channel or pattern can receive published messages and keyspace notifications */
	/* the channel or pattern receives only key changes, each with the key's revision and value (see RESP_CHANGES_CHANNEL) */
	RESP_FROM_CHANGES,
	RESP_SOURCES,
};

/* A channel or pattern that has subscribers. */
struct resp_topic {
	struct resp_topic *next;	 /* next topic in the hash bucket */
	LIST_ENTRY(resp_topic) of_start; /* patterns only: link in resp_topics.starts */
	struct resp_audience *audience;
	TAILQ_HEAD(, resp_subscription) subscriptions;
	uint32_t n; /* number of subscriptions */
	uint32_t size;
	uint64_t start_hash; /* patterns only: hash of the literal prefix */
	uint8_t start_size;
	uint8_t source; /* enum resp_source */
	bool is_pattern;
	uint8_t name[];
};

struct resp_subscription {
	TAILQ_ENTRY(resp_subscription) of_topic;
	TAILQ_ENTRY(resp_subscription) of_client;
	struct resp_topic *topic;
	struct resp_client *client;
	uint64_t after; /* only events after this log index are delivered */
};
TAILQ_HEAD(resp_subscriptions, resp_subscription);

struct resp_topics {
	LIST_HEAD(, resp_audience) audiences;
	struct resp_topic **buckets; /* hash table; n_buckets is 0 or a power of two */
	size_t n_buckets;
	size_t n_topics;
	size_t n_of_source[RESP_SOURCES];
	uint32_t n_patterns;
	uint16_t n_of_start_size[RESP_START_SIZE_MAX + 1];
	LIST_HEAD(resp_patterns, resp_topic) * starts; /* patterns hashed by literal prefix; allocated lazily */
};

/* Returns NULL if no connection with this key prefix has a subscription. */
struct resp_audience *resp_audience_find(const struct resp_topics *topics, const struct key_space *space);
struct resp_topic *resp_topic_find(const struct resp_topics *topics, const struct resp_audience *audience,
				   const struct line_word *name, bool is_pattern);
/* Calls `visit` for the channel itself, then for each matching pattern. Returns the estimated cost in nanoseconds. */
uint64_t resp_topics_match(struct resp *resp, const struct resp_audience *audience,
			   const struct line_word *channel, void (*visit)(void *arg, const struct resp_topic *topic),
			   void *arg);
/* Finds or creates the topic, which the caller must then join. Returns NULL if out of memory or if there are too many patterns. */
struct resp_topic *resp_topic_get(struct resp_topics *topics, const struct key_space *space,
				  const struct line_word *name, bool is_pattern);
void resp_topic_join(struct resp_topic *topic, struct resp_subscription *subscription);
/* Removes the subscription, and frees the topic if no other subscription remains. */
void resp_topic_leave(struct resp_topics *topics, struct resp_subscription *subscription);
void resp_topics_fini(struct resp_topics *topics); /* all subscriptions must be gone */

#endif
