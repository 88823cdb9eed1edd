/*
 * The bridge's codec (codec.h) for the Redis protocol. Existing Redis clients connect unchanged, and raft-redis(7) says what they can
 * expect. Commands become the same puts, gets, transactions and range reads as in the line protocol.
 *
 * This code must not depend on sockets, the event loop or cluster members.
 */
#ifndef RAFT_KV_BRIDGE_RESP_RESP_H
#define RAFT_KV_BRIDGE_RESP_RESP_H

#include "bridge/base/codec.h"

#include <stdint.h>

struct resp;

/* The bridge's statistics for INFO. */
struct resp_facts {
	uint64_t connections, connections_max, accepted;
	uint64_t waiting; /* connections that wait for a lock */
	uint64_t members; /* number of cluster members */
	uint64_t uptime_s;
	bool has_leader;
};

/* Details of a connection for CLIENT LIST. */
#define RESP_ADDRESS_SIZE 56u
struct resp_connection {
	size_t unread;	  /* reply bytes that the client has not read */
	uint64_t idle_ms; /* time since the last request */
	char address[RESP_ADDRESS_SIZE], local_address[RESP_ADDRESS_SIZE]; /* host:port; empty for a Unix socket */
};

struct resp_options {
	struct pool *pool;
	uint64_t random;	   /* random start value for SCAN cursors */
	uint64_t (*time_us)(void); /* Unix time */
	void (*get_facts)(void *arg, struct resp_facts *ret_facts);
	void *arg;
	/* Sends an unsolicited message to a connection. */
	void (*push)(void *arg, struct speaker *speaker, const void *bytes, size_t size);
	void (*describe)(void *arg, const struct speaker *speaker, struct resp_connection *ret_connection);
	const char *password; /* must outlive the codec; "": no AUTH needed */
};

/* Returns NULL if out of memory. */
struct resp *resp_new(const struct resp_options *options);
struct resp *resp_free(struct resp *resp); /* All connections must have ended. Accepts NULL, and always returns NULL. */
const struct codec *resp_codec(const struct resp *resp);

enum resp_kind { RESP_KIND_READ, RESP_KIND_WRITE, RESP_KIND_PUBSUB, RESP_KIND_OTHER, RESP_KINDS };
struct resp_stats {
	uint64_t connections;	       /* open Redis connections */
	uint64_t commands[RESP_KINDS]; /* totals since startup, including queued commands */
	uint64_t errors;	       /* error replies sent */
	uint64_t subscriptions;	       /* channels and patterns that have subscribers */
};
struct resp_stats resp_get_stats(const struct resp *resp);
/* Returns the memory used by the connection's subscriptions and watched keys. */
size_t resp_kept_bytes(const struct resp *resp, const struct speaker *speaker);
size_t resp_all_kept_bytes(const struct resp *resp);

/* struct resp_wish says which log events the bridge must fetch for the subscribers. */
#define RESP_AFTER_NOW UINT64_MAX
struct resp_wish {
	bool messages;	/* there is at least one subscription */
	bool keys;	/* a subscription also needs changes of keys */
	uint64_t after; /* log index at which the first subscription began; RESP_AFTER_NOW: unknown */
};
struct resp_wish resp_get_wish(const struct resp *resp);
/* Sends an event to its subscribers. Events must be passed in log order. Returns the estimated cost in nanoseconds. */
struct kv_event;
uint64_t resp_changed(struct resp *resp, const struct kv_event *event);
/* Removes the connection's subscriptions. Returns false if there were none, or if it is not a Redis connection. */
bool resp_end_subscriptions(struct resp *resp, const struct speaker *speaker);

/* Returns true if the word is a Redis command in uppercase. With `is_partial`, a prefix of a command also counts. */
bool resp_is_command(const uint8_t *word, size_t size, bool is_partial);

#endif
