/*
 * The clients' connections. This module reads their requests, passes them to the engine, and writes the replies.
 *
 * An idle connection costs a few hundred bytes, because buffers exist only while they have content. Connections wait for each other only at
 * the engine's shared limits. This module must not know members, leaders or sequence numbers.
 */
#ifndef RAFT_KV_BRIDGE_PROXY_CONNECTIONS_CLIENT_H
#define RAFT_KV_BRIDGE_PROXY_CONNECTIONS_CLIENT_H

#include "kv/client/base/key_space.h"
#include "kv/client/engine/engine.h"
#include "bridge/proxy/resp/resp.h"
#include "common/config/config.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <sys/un.h>

struct bridge_clients;
struct sockets;

/* Listeners, from which connections get their key space and their rights ------------------------------ */

enum socket_file_state { SOCKET_FILE_OURS, SOCKET_FILE_MISSING, SOCKET_FILE_REPLACED, SOCKET_FILE_UNKNOWN };

/* The file of a listening Unix socket. */
struct socket_file {
	struct sockaddr_un address;
	uint64_t device, inode; /* The inode is 0 if the socket has no file that this process can see. */
	mode_t mode;
	enum socket_file_state seen; /* the result of the last periodic check */
};

struct socket_listener {
	int fd; /* a non-blocking listening socket; negative while a TCP port is closed */
	struct key_space space;
	uint32_t connections_max; /* the limit for this socket; the bridge's overall limit applies as well */
	const char *path;	  /* the socket file that sockets_close removes; NULL if this process made none */
	struct socket_file file;
	bool redis;	  /* this is a TCP socket, which serves only the Redis protocol */
	bool by_password; /* this is the applications' port, where the client's password selects its application */
	bool by_group;	  /* the client's group selects its application (applications/) */
	bool may_flush;	  /* FLUSHALL and FLUSHDB are allowed */
	/* See struct codec_state for these two. */
	bool forbids_flush;
	const char *flush_advice;
	char rejection[200]; /* if not "", every client gets this error and is disconnected */
	struct event event;
	uint32_t n_connections;
	uint64_t requests; /* requests since the start, not counting those that the bridge handles itself */
	uint64_t reported; /* the value of `requests` at the last usage report */
};

/* Connections ----------------------------------------------------------------------------------------- */

/* The work budget of one event loop iteration. New requests, replies, and connections that had to wait each get this much. A unit of work
 * is about a thousand instructions. A request costs 1 unit, plus 1 per 256 bytes, plus what its codec adds. A reply costs 1 unit, plus 1
 * per 128 bytes. */
#define CLIENTS_WORK_BUDGET 16384u

struct clients_options {
	struct event_base *base;
	struct pool *pool;
	struct engine *engine; /* The engine must have been created with clients_stream_events. */
	const struct config *config;
	struct sockets *sockets;    /* Only sockets/ and applications/ use this. clients_free does not close the listening sockets. */
	const char *redis_password; /* The text may change when the port of redis_listen is opened. */
	struct resp_applications applications;
	const char *(*diagnose)(void *clients); /* This is diagnosis_write_reply, which makes system calls. The simulator leaves it NULL. */
	uint32_t connections_max;
	uint32_t work_budget; /* after this much work in an event loop iteration, further requests wait for the next event loop iteration */
	uint64_t random;
};

extern const struct stream_events clients_stream_events;

int clients_new(const struct clients_options *options, struct bridge_clients **ret_clients) __attribute__((warn_unused_result));
struct bridge_clients *clients_free(struct bridge_clients *clients); /* Closes all connections. Accepts NULL, and returns NULL. */
uint32_t clients_count(const struct bridge_clients *clients);
/* Returns the units of work spent on requests and replies in this event loop iteration. */
uint32_t clients_work(const struct bridge_clients *clients);
struct clients_stats {
	uint64_t connections, connections_max;
	uint64_t accepted; /* the connections accepted since the start */
	/* memory of requests that are incomplete, or that wait until their client reads its replies */
	uint64_t input_bytes, input_bytes_max;
	uint64_t output_bytes, output_bytes_max; /* memory used for unread replies, subscriptions and watched keys */
	uint64_t memory_max;			 /* the limit for memory_used() */
	uint64_t shed;				 /* connections that were closed because the total memory exceeded a limit */
	struct resp_stats redis;
};
const struct resp_rejection *clients_get_rejections(const struct bridge_clients *clients, uint32_t *ret_n);
struct clients_stats clients_get_stats(const struct bridge_clients *clients);

/* Resumes serving the connections that had to wait. Call it in each event loop iteration, before the engine runs. */
void clients_resume(struct bridge_clients *clients, uint64_t now_ms);
/* Writes each connection's pending output, and closes the finished connections. Call it at the end of an event loop iteration. */
void clients_flush(struct bridge_clients *clients);
/* True when the next event loop iteration must come at once, even if no socket is ready. */
bool clients_pending(const struct bridge_clients *clients);

#endif
