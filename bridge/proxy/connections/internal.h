/*
 * The state of the connections, and the functions on it. sockets/ and applications/ use them too. This folder makes no system calls except
 * through port.h, so the simulator can run it. Calls go one way, from top to bottom:
 *
 *     clients.c                  resumes and flushes the connections in each event loop iteration
 *     stream_events.c            handles the callbacks of the engine
 *     subscribers.c  gather.c    deliver events to Redis subscribers, and collect requests for one frame
 *     input.c                    reads and buffers input
 *     requests.c  codecs.c       parse it, and pass the requests to the engine
 *     output.c                   formats, buffers and writes the replies
 *     memory_limit.c             closes the largest connections when memory is short
 *     client.c                   creates and frees a connection, and changes its state
 */
#ifndef RAFT_KV_BRIDGE_PROXY_CONNECTIONS_INTERNAL_H
#define RAFT_KV_BRIDGE_PROXY_CONNECTIONS_INTERNAL_H

#include "bridge/proxy/connections/client.h"
#include "bridge/proxy/connections/port.h"
#include "kv/client/line/line_protocol.h"

#include <sys/queue.h>

/* The limit for the unread replies of one connection. The last reply may exceed it by any amount. */
#define CLIENT_OUTPUT_MAX (1024u * 1024u)
/* The higher limit for unread replies, for a client that sends a huge pipeline before it reads. */
#define CLIENT_PIPELINE_OUTPUT_MAX (30u * 1024u * 1024u)
#define SHARED_SIZE (64u * 1024u) /* the size of the read buffer that all connections share */
/* A connection's unparsed input up to this size is copied to the start of the shared read buffer, and the next read appends to it there. */
#define SHARED_REST_MAX (16u * 1024u)
/* The memory limit for the incomplete and the waiting requests of all connections together. */
#define INPUT_BYTES_MAX (256u * 1024u * 1024u)
/* Above this total of buffered input, the bridge stops reading from clients whose requests cannot be served yet. */
#define INPUT_BYTES_AHEAD (INPUT_BYTES_MAX / 4 * 3)
/* The limit for the buffered requests of one Redis client that is not reading its replies yet. */
#define CLIENT_AHEAD_MAX (32u * 1024u * 1024u)
/* An input buffer above this size is replaced by a smaller buffer when it is nearly empty. */
#define INPUT_KEPT_MAX (1024u * 1024u)
/* The memory limit for the unread replies and the subscriptions of all connections together. */
#define OUTPUT_BYTES_MAX (512u * 1024u * 1024u)
/* Above this total of unread output, the limit for each connection drops to CLIENT_OUTPUT_MIN. */
#define OUTPUT_BYTES_SCARCE (384u * 1024u * 1024u)
/* Published messages may raise a connection's unread output this far above its usual limit. */
#define CLIENT_UNREAD_MAX (32u * 1024u * 1024u)
#define MEMORY_MAX ((size_t)INPUT_BYTES_MAX + OUTPUT_BYTES_MAX) /* the limit for memory_used() */
#define CONNECTION_WORK_BUDGET 1024u				/* after this much work for one connection, other connections are served */
#define BYTES_PER_WORK 256u					/* bytes of a request that cost one unit of work */
#define ANSWER_BYTES_PER_WORK 128u
#define SPECIAL_REQUEST_WORK 12u /* the extra work of a watch, a lock or a status query */
#define CLIENT_OUTPUT_MIN (64u * 1024u)
/* An event mask that polls a socket only for the client's disconnection. A disconnection releases the keys that the client holds, and
 * ends its watch. */
#define WATCH_GONE EV_ET
/* A client of the applications' port must authenticate within this time, and within this many bytes of requests. */
#define LOGIN_TIMEOUT_MS 10000u
#define LOGIN_BYTES_MAX 4096u

/* The life of a connection. The state only advances, and may skip steps. */
enum client_state {
	CLIENT_SERVING,
	CLIENT_QUITTING, /* No further request is served. The connection ends when the earlier ones are answered. */
	CLIENT_CLOSING,	 /* A stopping bridge has shut down the output, and waits for the client to read its last replies. */
	CLIENT_REVOKED,	 /* Its application has lost its rights. The socket is ignored, and the connection only keeps its locks. */
	/* In the last two states the connection is dead, and is freed at the end of this event loop iteration. */
	CLIENT_DROPPED, /* It died while it was serving, so the client gets a connection reset if input is unread. */
	CLIENT_CLOSED,	/* It was quitting or closing, so unread input is discarded, and the client can read its last reply. */
};

/* The reading side of a connection. The client and a stopping bridge can each end it, in either order. Requests that the bridge has
 * already read are served in all of these states. */
enum client_input {
	INPUT_OPEN,
	INPUT_ENDED,	/* The bridge has read the end of the input. */
	INPUT_STOPPING, /* A stopping bridge has shut down the input, and reads what the client had sent before. */
	INPUT_STOPPED,	/* A stopping bridge reads no more. */
};

/* What the bridge knows about the other end of a connection. This state only advances, too. */
enum client_peer {
	PEER_CONNECTED,
	PEER_GONE,	  /* The client has disconnected. Its requests are still executed, except as drop_abandoned_writes says. */
	PEER_UNREACHABLE, /* A send has failed as well, so replies are discarded, and reads are not executed. */
};

/* A period in which a connection's output is full and its client reads nothing. Both fields are 0 outside such a period. */
struct client_stall {
	uint32_t seconds;   /* how long input has waited in the socket */
	uint32_t input_max; /* the raised limit for buffered input, or 0 until sockets/deadlock.c raises it */
};

/* A client that waits for something until a deadline. */
struct client_wait {
	TAILQ_ENTRY(client_wait) entry;
	struct bridge_client *client;
	uint64_t deadline_ms;
	uint64_t query;	 /* for the table: the reply to this query, or to a later one, ends the wait */
	size_t consumed; /* for a login: the bytes of the client's requests so far */
};

/* All waits of a queue have the same timeout, so their deadlines ascend. */
struct client_waits {
	TAILQ_HEAD(, client_wait) queue;
	uint32_t n;
};

/* How the wait of the client's present request for the table of applications has ended. */
enum table_outcome { TABLE_NOT_AWAITED, TABLE_FRESH, TABLE_UNAVAILABLE };

/* Keep this struct small, because there may be many thousands of idle connections. */
struct bridge_client {
	TAILQ_ENTRY(bridge_client) all;
	TAILQ_ENTRY(bridge_client) ready;  /* entry in the queue clients->ready, while is_ready is set */
	STAILQ_ENTRY(bridge_client) dirty; /* entry in the queue clients->dirty, while is_dirty is set */
	struct bridge_clients *clients;
	struct socket_listener *listener; /* the socket that accepted this connection, or the listener of its application */
	struct client_wait *login_wait;	  /* This is set until a client of the applications' port has authenticated. */
	struct client_wait *table_wait;	  /* While this is set, the next request waits for the table of applications. */
	uint64_t password_id; /* the first bytes of the hash of the application's password with which the client has authenticated */
	struct stream *stream;
	struct kv_user user;
	struct codec_state codec_state;
	struct event event;
	int fd;
	short watched; /* the events for which the socket is polled: a mask of EV_READ and EV_WRITE, or WATCH_GONE */
	enum client_state state : 3;
	enum client_input input : 2;
	enum client_peer peer : 2;
	enum table_outcome table_outcome : 2;
	bool is_tcp : 1;
	bool is_new : 1; /* the client's protocol is not known yet */
	bool is_ready : 1;
	bool is_dirty : 1;
	bool partial : 1; /* the input buffer contains only an incomplete request */
	bool waits : 1;	  /* the next request is parsed only after all earlier requests are answered */
	/* Input arrived while the connection was blocked, and is still in the socket. Reading that input must not update read_ms, because
	 * read_ms already holds the input's arrival time. */
	bool late : 1;
	bool drained : 1; /* the connection was blocked by too many unread replies, and the client has now read enough of them */
	/* The client has filled its input buffer without reading any reply. Its limit for unread replies is raised, so that the bridge can
	 * continue serving its requests. */
	bool input_blocked : 1;
	bool writing : 1; /* a codec is appending to the output buffer right now */

	struct buffer in;
	/* The time at which the complete requests in the buffer `in` were read from the socket. If serving them was delayed until the
	 * client had read earlier replies, this field is the end of that delay. */
	uint64_t read_ms;
	struct buffer out;
	struct client_stall stall;
};
TAILQ_HEAD(client_queue, bridge_client);

/* The state for delivering published messages and changes of keys to subscribed Redis clients. */
struct notify {
	struct watch *watch; /* the watch that fetches the events; NULL if no client subscribes, or if the watch has ended */
	uint64_t after;	     /* the log index after which the watch begins; RESP_AFTER_NOW lets the leader choose */
	bool has_begun;	     /* the watch that fetches events for subscribers has reported its first event or log index */
	bool has_gap;	     /* events are missing */
	uint64_t open_ms;    /* the watch that fetches events for subscribers is not opened before this time */
	/* The time at which the unread output of all clients rose above CONGESTED_BYTES; 0 while the output is within that limit. */
	uint64_t congested_ms;
	bool waits; /* delivery waits until the clients have read some of their output */
};

/* The search for the prefixes that the subscriptions still need. */
struct narrowing {
	uint64_t due_ms; /* when the next search begins, or 0 if none is needed */
	bool runs;
	struct cover cover;
};

struct bridge_clients {
	struct clients_options options;
	event_callback_fn on_socket_event; /* libevent calls this with the client whose socket is ready */
	struct client_queue all;
	struct client_queue ready;
	STAILQ_HEAD(, bridge_client) dirty;
	uint32_t n;
	uint64_t accepted;
	uint64_t started_ms;
	uint64_t now_ms; /* the time of this event loop iteration */
	bool stopping;
	uint32_t work;		/* the units of work spent in this event loop iteration; options.work_budget is the limit */
	uint32_t gathered_work; /* the work of the iterations whose requests are not sent yet */
	size_t input_bytes;
	size_t output_bytes;
	struct client_waits login_waits, table_waits;
	uint32_t n_undecided;		  /* connections that wait for the table of applications; `n` does not count them */
	bool lacked_input, lacked_output; /* clients may be waiting because INPUT_BYTES_AHEAD, or OUTPUT_BYTES_SCARCE, was reached */
	/* The bytes still held by connections that were closed because memory is short. These bytes are freed at the end of this event loop
	 * iteration. */
	size_t leaving_bytes;
	uint64_t shed;	 /* the number of connections that were closed to save memory */
	uint8_t *shared; /* the read buffer that all connections share, of SHARED_SIZE bytes */
	struct line_protocol line;
	struct resp *resp;
	struct notify notify;
	struct narrowing narrowing;
};

/* gather.c */
/* Tells the engine whether to hold requests back for one more iteration. `work` is the work that this iteration has done for clients. */
void gather_decide(struct bridge_clients *clients, uint32_t work);
/* Counts the work for the replies that the engine has delivered since gather_decide. */
void gather_add_reply_work(struct bridge_clients *clients);
/* Returns true while requests are held back. The event loop must not sleep then. */
bool gather_pending(const struct bridge_clients *clients);

/* codecs.c */
bool codecs_start(struct bridge_clients *clients); /* Returns false if out of memory. */
/* Works like codec.read for a client that is_new, and chooses its codec as soon as the input shows the protocol. */
int codecs_read_first(struct bridge_client *client, uint8_t *bytes, size_t len, struct codec_input *ret_input);

/* subscribers.c */
/* Delivers events to subscribed Redis clients. Call it in each event loop iteration, after the requests are served. */
void client_notify_tick(struct bridge_clients *clients, uint64_t now_ms);
/* Returns true if the next event loop iteration has events to deliver to subscribers. */
bool client_notify_pending(const struct bridge_clients *clients);
void client_notify_subscribe(void *arg, struct kv_watch_prefix prefix, bool begins); /* resp_options.subscribe */
void client_notify_stop(struct bridge_clients *clients);

/* input.c */
/* Resumes the connections with unread replies when a shortage of memory has ended. They may have more replies and input again. */
void clients_resume_read_ahead(struct bridge_clients *clients);
/* Continues a connection: first the requests in its stream, then the input in its buffer. */
void client_continue(struct bridge_client *client, uint64_t now_ms);
void client_readable(struct bridge_client *client);

/* requests.c */
bool client_is_blocked(const struct bridge_client *client);
/* Handles complete requests until the client is blocked or has used up its budget for this event loop iteration. Returns the number of
 * bytes consumed. */
size_t client_consume(struct bridge_client *client, uint8_t *bytes, size_t len, uint64_t now_ms);

/* output.c */
size_t client_output_capacity(const void *owner);
/* Writes a reply to the output. A text that the bridge made itself is copied unchanged; the codec formats every other reply. */
void client_emit(struct bridge_client *client, const struct answer *answer);
void client_emit_change(void *owner, uint8_t form, const struct kv_event *event, uint64_t at);
/* Replies to a request with a text that its codec has already formatted. */
void client_answer_text(struct bridge_client *client, const void *data, size_t size);
/* Replies to a request with an error. `call` is NULL if the client's input has not become a call. */
void client_reject(struct bridge_client *client, const struct request_call *call, struct line_problem problem);
/* Writes as much output as the socket accepts. */
void client_write(struct bridge_client *client);
/* Writes an unrequested message between two replies. Closes the connection if too many messages are unread. */
void client_push(struct bridge_client *client, const void *data, size_t size);

/* memory_limit.c */
/* Ends a connection to save memory. Its output buffer is freed at once, and its other memory at the end of the event loop iteration. */
void client_shed(struct bridge_client *client);
/* Adds the growth of the output buffer to the total; `before` is its previous capacity. This may close connections, including this
 * client's. */
void client_count_growth(struct bridge_client *client, size_t before);
/* Closes the largest connections if the bridge's total memory exceeds its limit. Each pass closes the connections above a size
 * threshold, and then halves the threshold. */
void clients_limit_memory(struct bridge_clients *clients);

/* client.c */
/* Creates a client for an accepted connection. Returns false if out of memory, and then leaves `fd` open. */
bool client_new(struct bridge_clients *clients, struct socket_listener *listener, int fd, struct kv_user user);
void client_copy_rights(struct bridge_client *client); /* Passes the rights of the client's listener to its codec. */
/* Appends a wait to the queue. Returns NULL if out of memory. */
struct client_wait *client_wait_begin(struct client_waits *waits, struct bridge_client *client, uint64_t deadline_ms);
void client_wait_end(struct client_waits *waits, struct client_wait **wait); /* Frees *wait unless it is NULL, and sets it to NULL. */
void client_mark_ready(struct bridge_client *client);
void client_mark_dirty(struct bridge_client *client);
/* Sets the events for which the socket is polled: EV_READ, EV_WRITE, both or neither. With neither, a client that holds or watches keys
 * is still polled for disconnection. */
void client_watch(struct bridge_client *client, short what);
/* Serves no further request of the connection, which ends after the replies to the earlier ones. */
void client_quit(struct bridge_client *client);
/* Marks the client to be freed at the end of the event loop iteration, because its connection is broken or memory for its replies is
 * short. */
void client_kill(struct bridge_client *client);
/* Stops serving a live client, but keeps its locks until client_kill. */
void client_revoke(struct bridge_client *client);
/* Records that the client has closed its connection. Its keys are released when the requests that it has sent are done. */
void client_disconnected(struct bridge_client *client);
bool client_is_finished(const struct bridge_client *client);
/* Ends the connection of a client that has left if it would wait indefinitely: in its last request, a watch, or for a key that another
 * client holds. The requests after that wait are dropped, because they may rely on the lock. */
void client_end_if_abandoned(struct bridge_client *client);
/* Most Redis clients write a whole pipeline before they read the first reply. If the bridge stopped reading, both sides would wait forever.
 * So the bridge reads such requests ahead and buffers them. Requests after QUIT are dropped. During a long stall, the bridge
 * reads ahead in either protocol (sockets/deadlock.c). */
bool client_may_read_ahead(const struct bridge_client *client);
void client_release_input(struct bridge_client *client);
void client_release_output(struct bridge_client *client);
void client_free(struct bridge_client *client);

static inline struct bridge_client *client_of_codec(struct codec_state *codec_state)
{
	return (struct bridge_client *)(void *)((uint8_t *)codec_state - offsetof(struct bridge_client, codec_state));
}

static inline bool client_is_dead(const struct bridge_client *client)
{
	return client->state >= CLIENT_DROPPED;
}

static inline bool client_input_has_ended(const struct bridge_client *client)
{
	return client->input == INPUT_ENDED || client->input == INPUT_STOPPED;
}

/* Returns true if the bridge treats the end of this client's input as a disconnection. As in Redis, it does so for a TCP client, because
 * TCP cannot tell a close from a half-close. */
static inline bool client_leaves_at_end(const struct bridge_client *client)
{
	return client->is_tcp;
}

#endif
