/*
 * Redis's protocol and commands on a connection (codec.h): existing Redis clients connect to the bridge unchanged. raft-redis(7) says what
 * they can expect. Commands become the same calls as lines: puts, gets, transactions, ranges.
 *
 * What this must not know: sockets, the loop, members.
 */
#ifndef RAFT_KV_BRIDGE_RESP_H
#define RAFT_KV_BRIDGE_RESP_H

#include "bridge/base/codec.h"

#include <stdint.h>

struct resp;

/* What INFO shows of the bridge. */
struct resp_facts {
	uint64_t connections, connections_max, accepted;
	uint64_t waiting; /* connections that wait for a key that another one holds */
	uint64_t members; /* of the cluster */
	uint64_t uptime_s;
	bool has_leader;
};

/* What CLIENT LIST shows of a connection. */
#define RESP_ADDRESS_SIZE 56u
struct resp_connection {
	size_t unread;							   /* bytes that the client has not read */
	uint64_t idle_ms;						   /* since its last request */
	char address[RESP_ADDRESS_SIZE], local_address[RESP_ADDRESS_SIZE]; /* with the port; empty for a Unix socket */
};

struct resp_options {
	struct pool *pool;
	uint64_t random;	   /* cursors of SCAN begin here */
	uint64_t (*time_us)(void); /* since 1970 */
	void (*get_facts)(void *arg, struct resp_facts *ret_facts);
	void *arg;
	/* A message for a connection that did not ask for it now. */
	void (*push)(void *arg, struct speaker *speaker, const void *bytes, size_t size);
	void (*describe)(void *arg, const struct speaker *speaker, struct resp_connection *ret_connection);
	const char *password; /* for guarded connections; "": they need none. It lives as long as the result */
};

/* NULL: no memory. */
struct resp *resp_new(const struct resp_options *options);
struct resp *resp_free(struct resp *resp); /* after all its connections; NULL is fine; returns NULL */
const struct codec *resp_codec(const struct resp *resp);

enum resp_kind { RESP_KIND_READ, RESP_KIND_WRITE, RESP_KIND_PUBSUB, RESP_KIND_OTHER, RESP_KINDS };
struct resp_stats {
	uint64_t connections;	       /* that speak Redis's protocol */
	uint64_t commands[RESP_KINDS]; /* since the start; those of a transaction when they are queued, too */
	uint64_t errors;	       /* replies */
	uint64_t subscriptions;	       /* channels and patterns with listeners */
};
struct resp_stats resp_get_stats(const struct resp *resp);
/* What the connection makes the codec keep, apart from answers: subscriptions and watched keys. */
size_t resp_kept_bytes(const struct resp *resp, const struct speaker *speaker);
size_t resp_all_kept_bytes(const struct resp *resp);

/* The events of the store that subscribers need. */
#define RESP_AFTER_NOW UINT64_MAX
struct resp_wish {
	bool messages;	/* somebody subscribes */
	bool keys;	/* a subscription wants changes of keys, too */
	uint64_t after; /* the first subscription began after this entry. RESP_AFTER_NOW: no leader has told when */
};
struct resp_wish resp_get_wish(const struct resp *resp);
/* Sends an event to its subscribers. Events come in the order of the log. Returns the effort, about in nanoseconds. */
struct kv_event;
uint64_t resp_changed(struct resp *resp, const struct kv_event *event);
/* False: the connection has no subscription, or speaks another protocol. */
bool resp_end_subscriptions(struct resp *resp, const struct speaker *speaker);

/* Whether the word, of so many bytes, is the name of a command in capitals. With `is_partial` also if it is the beginning of one. */
bool resp_is_command(const uint8_t *word, size_t size, bool is_partial);

#endif
