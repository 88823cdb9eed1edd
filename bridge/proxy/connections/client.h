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
#include "kv/protocol/applications.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <sys/un.h>

struct app_socket;
struct bridge_clients;

/* The listening sockets, which systemd passes or raft.conf describes ---------------------------------- */

#define REDIS_PASSWORD_MAX 512u
#define SOCKETS_MAX 130u /* the limit for listening sockets; one socket unit may pass several */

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
	bool by_group;	  /* the client's group selects its application (app_socket.h) */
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

struct sockets {
	unsigned n;
	char redis_password[REDIS_PASSWORD_MAX + 1]; /* This is never "" while the port of redis_listen is open. */
	const struct config *config;
	const char *config_path;
	struct app_socket *apps; /* sockets_serve creates this */
	/* The TCP ports are elements of `listeners`. The applications' port exists even while app_listen is off, because a reload can open
	 * it, and because its connections outlive its descriptor. */
	struct socket_listener *redis_port; /* NULL if redis_listen is off */
	struct socket_listener *app_port;
	bool has_reservations;	      /* The bridge runs under systemd, so the TCP ports may be reserved; see tcp_listen_reserve. */
	const char *redis_port_error; /* why the last attempt to open redis_listen has failed, or "" */
	int app_port_error;	      /* the errno of the last attempt to open app_listen, or 0 */
	struct event accept_retry;
	struct event open_retry;  /* a timer that retries opening the TCP ports */
	struct event check_timer; /* a timer that checks for deleted socket files and for deadlocked clients */
	struct event drain_timer; /* While the bridge stops, this timer checks whether the clients have read their last replies. */
	struct socket_listener listeners[SOCKETS_MAX];
};

/* Without systemd, `path` names the main socket, and `app_path` the applications' socket or NULL. The password file is found relative to
 * `config_path`. The paths and the configuration must outlive the sockets. Returns 0, or logs and returns a negative errno; sockets_close
 * must be called in both cases. */
int sockets_open(struct sockets *sockets, const struct config *config, const char *path, const char *app_path, const char *config_path)
	__attribute__((warn_unused_result));
bool sockets_serve(struct bridge_clients *clients); /* Begins to accept connections. Returns false if out of memory. */
/* Opens, moves or closes the applications' port after app_listen has changed. Established connections stay open. */
void sockets_reload(struct bridge_clients *clients);
void sockets_close(struct sockets *sockets); /* Closes the listening sockets. Call this after event_base_free. */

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
	struct sockets *sockets; /* the listening sockets, at least one; clients_free does not close them */
	struct resp_applications applications;
	const char *(*diagnose)(void *clients); /* This is diagnosis_write_reply, which makes system calls. The simulator leaves it NULL. */
	uint32_t connections_max;
	uint32_t work_budget; /* after this much work in an event loop iteration, further requests wait for the next event loop iteration */
	uint64_t random;
};

extern const struct stream_events clients_stream_events;

/* Returns a time that never jumps and that keeps counting during suspend. The engine requires both properties. */
uint64_t clock_now_ms(void);
uint64_t clock_wall_us(void); /* Returns the microseconds since 1970. Use it only for times that clients see. */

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
/* Lists this host's applications with name, prefix and connections, and their requests since the start. With `for_report`, only the
 * requests since the last such call count. */
void clients_list_applications(const struct bridge_clients *clients, bool for_report, struct kv_applications *ret_applications,
			       uint64_t ret_requests[KV_APPLICATIONS_MAX]);

/* Resumes serving the connections that had to wait. Call it in each event loop iteration, before the engine runs. */
void clients_resume(struct bridge_clients *clients, uint64_t now_ms);
/* Writes each connection's pending output, and closes the finished connections. Call it at the end of an event loop iteration. */
void clients_flush(struct bridge_clients *clients);
/* True when the next event loop iteration must come at once, even if no socket is ready. */
bool clients_pending(const struct bridge_clients *clients);

/* clients_stop stops accepting connections and input. Requests that were already sent are served, and each connection is closed after its
 * replies.
 *
 * If a connection's codec has `ends_quietly`, new requests are still served until the connection is idle or clients_stop_reading is called.
 * The connection is then closed once its client has read the replies. */
void clients_stop(struct bridge_clients *clients);
void clients_stop_reading(struct bridge_clients *clients);

#endif
