/*
 * The index of Pub/Sub subscriptions. A topic is a channel or a pattern. An audience is the set of connections that share a key prefix,
 * and messages stay within their audience. messages.c sends the messages.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_PUBSUB_SUBSCRIPTIONS_H
#define RAFT_KV_BRIDGE_PROXY_RESP_PUBSUB_SUBSCRIPTIONS_H

#include "kv/client/base/cover.h"
#include "kv/client/base/key_space.h"
#include "kv/format/database.h"

#include <sys/queue.h>

#define RESP_PATTERNS_MAX 16384u /* distinct patterns across all connections */
/* Patterns are indexed by their literal start: the bytes before the first wildcard, truncated to this size. */
#define RESP_START_SIZE_MAX 255u
#define RESP_START_BUCKETS 8192u
/* The hash tables never grow, because moving a million topics would stall the bridge. */
#define RESP_BUCKETS 131072u

LIST_HEAD(resp_topic_list, resp_topic);

/* An audience outlives its last subscription, so that the list of audiences has the same order when a paused delivery resumes. */
struct resp_audience {
	STAILQ_ENTRY(resp_audience) entry;
	const struct key_space *space; /* the key prefix that all subscribed connections in this audience share */
	struct resp_topic_list channels;
	uint32_t n_patterns;
};

/* The name of the channel that reports a key's changes is this prefix followed by the key's name. */
#define RESP_CHANGES_CHANNEL "__changes__:"
/* The channels of a database's keyspace notifications begin with these texts, which a key's name or an event's name follows. */
struct resp_notification_channels {
	char keyspace[sizeof "__keyspace@15__:"], keyevent[sizeof "__keyevent@15__:"];
};
extern const struct resp_notification_channels resp_notification_channels[KV_DATABASES];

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
	TAILQ_ENTRY(resp_topic) of_all;
	LIST_ENTRY(resp_topic) of_name;
	LIST_ENTRY(resp_topic) of_kind; /* links a pattern into resp_tables.starts, and a channel into its audience */
	uint64_t rank;			/* newer topics have lower ranks, so ranks ascend in each list */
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
	LIST_ENTRY(resp_subscription) of_pair;
	uint64_t number; /* newer subscriptions have higher numbers */
	struct resp_topic *topic;
	struct resp_client *client;
	uint64_t after; /* only events after this log index are delivered */
};

struct resp_topics {
	STAILQ_HEAD(, resp_audience) audiences;
	TAILQ_HEAD(, resp_topic) all; /* the oldest topic comes first */
	bool may_narrow;	      /* the bridge may be fetching events that no topic needs any more */
	bool collects;		      /* resp_collect_prefixes has begun a pass over all topics, and has not finished it */
	struct resp_topic *unvisited; /* the next topic of that pass, or NULL */
	struct resp_tables {
		struct resp_topic_list names[RESP_BUCKETS];
		struct resp_topic_list starts[RESP_START_BUCKETS];		  /* patterns by their literal start */
		LIST_HEAD(resp_pair_list, resp_subscription) pairs[RESP_BUCKETS]; /* by client and topic */
	} * tables;								  /* NULL before the first subscription */
	size_t n_topics;
	size_t n_of_source[RESP_SOURCES];
	size_t n_subscriptions; /* the number of subscriptions, not counting those of clients that are leaving */
	uint64_t last_number;
	uint32_t n_patterns;
	uint16_t n_of_start_size[RESP_START_SIZE_MAX + 1];
};

/* The position at which a paused delivery resumes. It holds no pointers, because subscriptions come and go during the pause. */
struct resp_position {
	uint32_t n_messages;   /* the messages of the event that are delivered completely */
	uint32_t list;	       /* 0 for the channel itself, and otherwise the patterns whose literal start has list - 1 bytes */
	uint64_t rank;	       /* the list's topics with a lower rank have received the message */
	uint64_t subscription; /* in the topic at `rank`, the subscriptions up to this number have received the message */
	int64_t n_reached;
};

/* Returns NULL if no connection with this key prefix has ever subscribed. */
struct resp_audience *resp_audience_find(const struct resp_topics *topics, const struct key_space *space);
struct resp_topic *resp_topic_find(const struct resp_topics *topics, const struct resp_audience *audience, const struct bytes *name,
				   bool is_pattern);

/* prefixes.c */
/* Tells the bridge which events a topic needs, when a client asks for it and again when the subscription begins. */
struct resp;
void resp_announce_topic(struct resp *resp, const struct key_space *space, const struct bytes *name, bool is_pattern, bool begins);
/* `start` is a channel's whole name, or a pattern's literal prefix. */
enum resp_source resp_source_of(const uint8_t *start, size_t size, bool is_pattern);
bool resp_topic_has_values(const struct bytes *name, bool is_pattern); /* Returns true if the source is RESP_FROM_CHANGES. */

#endif
