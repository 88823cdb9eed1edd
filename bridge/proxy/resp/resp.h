/*
 * The bridge's codec (codec.h) for the Redis protocol. Existing Redis clients connect unchanged, and raft-redis(7) says what they can
 * expect. Commands become the same puts, gets, transactions and range reads as in the line protocol.
 *
 * This code must not depend on sockets, the event loop or cluster members.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_RESP_RESP_H
#define RAFT_KV_BRIDGE_PROXY_RESP_RESP_H

#include "kv/client/base/codec.h"
#include "kv/client/base/cover.h"
#include "kv/protocol/caches.h"

#include <stdint.h>

struct resp;

/* The bridge's statistics for INFO. */
struct resp_server_stats {
	uint64_t connections, connections_max, accepted;
	uint64_t waiting; /* connections that wait for a lock */
	uint64_t members; /* number of cluster members */
	uint64_t uptime_s;
	bool has_leader;
};

/* buffer size for a client's address as text */
#define RESP_ADDRESS_SIZE 56u
struct resp_connection {
	size_t unread;	  /* reply bytes that the client has not read */
	uint64_t idle_ms; /* time since the last request */
	/* the client's and the bridge's end of the connection, as host:port; empty for a Unix socket */
	char address[RESP_ADDRESS_SIZE], local_address[RESP_ADDRESS_SIZE];
};

enum resp_warning { RESP_WARNING_REJECTED, RESP_WARNING_NUMSUB };

/* The outcome of a lookup in the bridge's copy of the cluster's table of applications. */
enum resp_lookup {
	RESP_LOOKUP_YES,
	RESP_LOOKUP_NO,
	RESP_LOOKUP_WAITS,     /* The bridge has paused the connection to fetch the table, and then passes the same request again. */
	RESP_LOOKUP_NO_LEADER, /* The copy may be outdated, and no leader has confirmed it. */
	RESP_LOOKUP_FULL,      /* The password is right, but its application cannot have another connection. */
	RESP_LOOKUP_IN_USE,    /* The password is right, but is that of another application, and resp_login.is_in_use is set. */
};

struct resp_login {
	const struct bytes *name; /* This is NULL if the client has sent only a password. */
	const struct bytes *password;
	bool is_in_use; /* The connection must keep its present application. */
};

/* The functions get resp_options.arg. Without them, there are no passwords of applications, no databases and no caches. */
struct resp_applications {
	/* Authenticates an idle connection with codec_state.by_password. If its application changes, it gets that one's key space. */
	enum resp_lookup (*log_in)(void *arg, struct codec_state *codec_state, const struct resp_login *login);
	/* Looks up whether the cluster offers databases at all addresses. */
	enum resp_lookup (*has_databases)(void *arg, struct codec_state *codec_state, bool may_wait);
	bool (*has_cache)(void *arg, const struct key_space *space);	 /* Returns true if database 1 of the space is a declared cache. */
	uint64_t (*get_quota)(void *arg, const struct key_space *space); /* Returns the quota on the space's prefix in bytes, or 0. */
	/* Fetches the statistics of the connection's cache, and sets *ret_cache to NULL if they are unknown. They are always
	 * unknown without `may_wait` or a leader. Returns RESP_LOOKUP_WAITS or RESP_LOOKUP_YES. */
	enum resp_lookup (*describe_cache)(void *arg, struct codec_state *codec_state, bool may_wait, const struct kv_cache **ret_cache);
	const char *(*explain)(void *arg, const char *usual); /* Returns why a lookup had no leader's reply, or else `usual`. */
};

struct resp_options {
	struct pool *pool;
	uint64_t random;	   /* random start value for SCAN cursors */
	uint32_t timeout_ms;	   /* the timeout of a request, or 0 for RESP_TIMEOUT_MS */
	uint64_t (*time_us)(void); /* Unix time */
	void (*get_server_stats)(void *arg, struct resp_server_stats *ret_stats);
	void *arg;
	/* Sends an unsolicited message to a connection. */
	void (*push)(void *arg, struct codec_state *codec_state, const void *bytes, size_t size);
	/* Reports that a subscription needs the events of a prefix: first when a client asks for it, and with `begins` before it is
	 * confirmed. */
	void (*subscribe)(void *arg, struct kv_watch_prefix prefix, bool begins);
	void (*describe)(void *arg, const struct codec_state *codec_state, struct resp_connection *ret_connection);
	/* Logs a line about a client that may be getting wrong results. */
	void (*warn)(enum resp_warning warning, const char *text);
	struct resp_applications applications;
	const char *password; /* the password that AUTH requires, or "" if clients need no AUTH; the string must outlive the codec */
};

/* Returns NULL if out of memory. */
struct resp *resp_new(const struct resp_options *options);
/* Call this only after all Redis connections have ended. Accepts NULL, and always returns NULL. */
struct resp *resp_free(struct resp *resp);
const struct client_codec *resp_codec(const struct resp *resp);
uint32_t resp_timeout_ms(const struct resp *resp);
/* Returns true if the connection's SELECT was rejected only because the cluster did not offer databases. */
bool resp_awaits_databases(const struct resp *resp, const struct codec_state *codec_state);
/* Returns true if the connection is that of a Redis client which has selected a declared cache. */
bool resp_client_uses_cache(struct resp *resp, const struct codec_state *codec_state);

enum resp_kind { RESP_KIND_READ, RESP_KIND_WRITE, RESP_KIND_PUBSUB, RESP_KIND_OTHER, RESP_KINDS };
struct resp_stats {
	uint64_t connections;	       /* open Redis connections */
	uint64_t commands[RESP_KINDS]; /* commands of each kind received since startup, including those queued by MULTI */
	uint64_t errors;	       /* error replies sent */
	uint64_t subscriptions;	       /* channels and patterns that have subscribers */
};
struct resp_stats resp_get_stats(const struct resp *resp);
/* How often a command or script was rejected although Redis would run it. A script's name is "script:" and the start of its SHA-1. */
struct resp_rejection {
	char name[40];
	uint64_t count;
	uint64_t last_us; /* the Unix time of the latest rejection, or 0 after CONFIG RESETSTAT */
};
#define RESP_REJECTIONS_MAX 128u
const struct resp_rejection *resp_get_rejections(const struct resp *resp, uint32_t *ret_n);
/* Returns the memory used by the connection's subscriptions and watched keys. */
size_t resp_client_memory(const struct resp *resp, const struct codec_state *codec_state);
size_t resp_total_memory(const struct resp *resp);

/* resp_demand.after has this value if the log index at which the subscriptions began is unknown. */
#define RESP_AFTER_NOW UINT64_MAX
struct resp_demand {
	bool messages;	 /* some client has a subscription, so the bridge must fetch events from the log */
	bool may_narrow; /* some prefixes that were passed to resp_options.subscribe may no longer be needed */
	uint64_t after;	 /* the log index at which the first subscription began, or RESP_AFTER_NOW if it is unknown */
	size_t backlog;	 /* the bytes of the events that wait for resp_deliver */
	bool sweeps;	 /* resp_sweep has work to do */
};
struct resp_demand resp_get_demand(const struct resp *resp);
/* Adds an event to the backlog. Events must be passed in log order. Returns false if out of memory. */
bool resp_changed(struct resp *resp, const struct kv_event *event);
/* Call this when all events of a log entry were passed to resp_changed. Returns false if out of memory. */
bool resp_entry_ended(struct resp *resp);
/* Collects the prefixes that the present subscriptions need, in as many calls as it takes, and adds to *work. Returns true when the cover
 * is complete. It then includes the subscriptions that have begun between the calls. */
bool resp_collect_prefixes(struct resp *resp, struct cover *cover, uint32_t *work, uint32_t work_max);
void resp_drop_backlog(struct resp *resp);
/* resp_deliver sends the backlog's events to their subscribers, and resp_sweep frees the subscriptions of closed connections. Both stop
 * when they have done `work_max` units of work, which must not be 0, and return the work done. */
uint32_t resp_deliver(struct resp *resp, uint32_t work_max);
uint32_t resp_sweep(struct resp *resp, uint32_t work_max);
/* Removes the connection's subscriptions. Returns false if there were none, or if it is not a Redis connection. */
bool resp_end_subscriptions(struct resp *resp, const struct codec_state *codec_state);

/* Returns true if the word is a Redis command in uppercase. With `is_partial`, a prefix of a command also counts. */
bool resp_is_command(const uint8_t *word, size_t size, bool is_partial);

#endif
