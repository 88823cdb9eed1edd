/*
 * Who listens to what: the channels and patterns of all connections, found by their names. Connections that reach the same keys hear each
 * other; they are an audience. messages.c sends the messages.
 */
#ifndef RAFT_KV_BRIDGE_RESP_TOPICS_H
#define RAFT_KV_BRIDGE_RESP_TOPICS_H

#include "bridge/base/key_space.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define RESP_PATTERNS_MAX 16384u /* of all connections, each pattern counted once */
/* A pattern is found by its start: the bytes before its first wildcard, cut to this size. */
#define RESP_START_SIZE_MAX 255u
#define RESP_START_BUCKETS 8192u

struct resp;
struct resp_client;

struct resp_audience {
	LIST_ENTRY(resp_audience) entry;
	const struct key_space *space; /* of one of its connections */
	uint32_t n_topics;
	uint32_t n_patterns;
};

#define RESP_CHANGES_CHANNEL "__changes__:" /* and a key */

/* What reaches a topic. */
enum resp_source {
	RESP_FROM_PUBLISH,  /* published messages only */
	RESP_FROM_KEYSPACE, /* these, and Redis's notifications of keys */
	RESP_FROM_CHANGES,  /* only changes with revision and value: the name begins with RESP_CHANGES_CHANNEL */
	RESP_SOURCES,
};

/* A channel or a pattern that somebody listens to. */
struct resp_topic {
	struct resp_topic *next;	 /* in its bucket */
	LIST_ENTRY(resp_topic) of_start; /* of a pattern */
	struct resp_audience *audience;
	TAILQ_HEAD(, resp_subscription) subscriptions;
	uint32_t n; /* of these */
	uint32_t size;
	uint64_t start_hash; /* of a pattern */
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
	uint64_t after; /* it gets the events after this entry of the log */
};
TAILQ_HEAD(resp_subscriptions, resp_subscription);

struct resp_topics {
	LIST_HEAD(, resp_audience) audiences;
	struct resp_topic **buckets; /* n_buckets: 0 or a power of two */
	size_t n_buckets;
	size_t n_topics;
	size_t n_of_source[RESP_SOURCES];
	uint32_t n_patterns;
	uint16_t n_of_start_size[RESP_START_SIZE_MAX + 1];
	LIST_HEAD(resp_patterns, resp_topic) * starts; /* RESP_START_BUCKETS; NULL: there never was a pattern */
};

/* NULL: nobody listens. */
struct resp_audience *resp_audience_find(const struct resp_topics *topics, const struct key_space *space);
struct resp_topic *resp_topic_find(const struct resp_topics *topics, const struct resp_audience *audience,
				   const struct line_word *name, bool is_pattern);
/* Calls `visit` for the channel's topic, then for each pattern that matches. Returns the effort of the search, about in nanoseconds. */
uint64_t resp_topics_match(struct resp *resp, const struct resp_audience *audience,
			   const struct line_word *channel, void (*visit)(void *arg, const struct resp_topic *topic),
			   void *arg);
/* The topic, which is made if there is none. Somebody must join it. NULL: no memory, or too many patterns. */
struct resp_topic *resp_topic_get(struct resp_topics *topics, const struct key_space *space,
				  const struct line_word *name, bool is_pattern);
void resp_topic_join(struct resp_topic *topic, struct resp_subscription *subscription);
/* The topic ends with its last subscription. */
void resp_topic_leave(struct resp_topics *topics, struct resp_subscription *subscription);
void resp_topics_fini(struct resp_topics *topics); /* nobody listens any more */

#endif
