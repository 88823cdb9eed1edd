/*
 * What the files of front/ share. Only socket.c and listen.c make system calls; the simulator runs the others.
 */
#ifndef RAFT_KV_BRIDGE_FRONT_INTERNAL_H
#define RAFT_KV_BRIDGE_FRONT_INTERNAL_H

#include "bridge/base/key_space.h"
#include "bridge/engine/stats.h"
#include "bridge/front/client.h"
#include "bridge/line/line_protocol.h"
#include "bridge/resp/resp.h"
#include "bridge/front/sockets.h"
#include "daemon/keys/reports.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <sys/queue.h>

#define CLIENT_OUTPUT_MAX (1024u * 1024u) /* unread answers of one connection; one more of any size may follow */
#define CLIENT_STUFFED_OUTPUT (30u * 1024u * 1024u) /* unread answers of a connection that is `stuffed` */
#define SHARED_SIZE (64u * 1024u)		    /* of the buffer that connections without a rest read into */
#define SHARED_REST_MAX (16u * 1024u)		    /* a rest up to this size is copied there first */
#define INPUT_BYTES_MAX (256u * 1024u * 1024u)	    /* of requests that are unfinished, or wait, of all connections */
#define INPUT_BYTES_AHEAD (INPUT_BYTES_MAX / 4 * 3) /* from here on, no client may run ahead */
#define CLIENT_AHEAD_MAX (32u * 1024u * 1024u)	    /* requests of one Redis client that does not read yet */
#define INPUT_KEPT_MAX (1024u * 1024u)		    /* a larger buffer is not kept for a small rest */
#define OUTPUT_BYTES_MAX (512u * 1024u * 1024u)	    /* of the unread answers and subscriptions of all connections */
#define OUTPUT_BYTES_SCARCE (384u * 1024u * 1024u)  /* from here on, a connection may have only CLIENT_OUTPUT_MIN unread */
#define CLIENT_UNREAD_MAX (32u * 1024u * 1024u)	    /* unread messages of one connection, beyond its answers */
#define MEMORY_MAX ((size_t)INPUT_BYTES_MAX + OUTPUT_BYTES_MAX) /* of memory_used */
#define CLIENT_TURN_WORK 1024u /* after this much work for one connection, the others get their turn */
#define BYTES_PER_WORK 256u    /* of a request */
#define ANSWER_BYTES_PER_WORK 128u
#define CLIENT_OUTPUT_MIN (64u * 1024u)
#define WATCH_GONE EV_ET /* nothing is read or written, but the end of the connection ends its holds and its watch */

/* A listening socket. */
struct listener {
	struct event event;
	struct clients *clients;
	const struct socket_place *place;
	uint32_t n; /* connections */
	uint64_t requests; /* since the start; not those that the bridge answers by itself */
};

/* Most connections are idle most of the time: what each costs counts. */
struct client {
	TAILQ_ENTRY(client) all;
	TAILQ_ENTRY(client) ready;   /* if is_ready */
	STAILQ_ENTRY(client) dirty;  /* if is_dirty */
	struct clients *clients;
	struct stream *stream;
	struct speaker speaker;
	struct event event;
	int fd;
	short watched; /* EV_READ, EV_WRITE; or WATCH_GONE */
	uint8_t listener; /* which of clients->listeners */
	bool is_ready : 1;
	bool is_dirty : 1;
	bool eof : 1;	   /* nothing more is read */
	bool quitting : 1; /* nothing more is served */
	bool partial : 1;  /* `in` holds the beginning of a request, and no more */
	bool waits : 1;	   /* the next request depends on answers: it is read when all before it are answered */
	bool leaving : 1;  /* the bridge stops, and serves nothing more that the client sends */
	bool closing : 1;  /* the bridge stops: all is answered, and the client is given time to read it */
	bool dead : 1;	   /* to be freed at the end of the turn */
	bool late : 1;	   /* more input came while the connection had to wait, at read_ms at the latest */
	bool drained : 1;  /* unread answers had stopped the connection, and now there is room again */
	bool stuffed : 1;  /* the client reads nothing and sends more than can be kept, so its answers may take more room */
	bool writing : 1;  /* its output is being added to */

	struct buffer in;
	uint64_t read_ms; /* when the complete requests in `in` were read, or could first have been served */
	struct buffer out;
};
TAILQ_HEAD(client_queue, client);

/* The events for Redis's subscribers. */
struct notify {
	struct watch *watch;   /* NULL: nobody subscribes, or the watch has ended */
	uint64_t after;	       /* the entry after which the watch begins; RESP_AFTER_NOW: the leader chooses */
	bool has_keys;	       /* the watch brings changes of keys */
	bool has_begun;	       /* the watch has told something */
	bool has_gap;	       /* events are missing */
	uint64_t open_ms;      /* no watch is opened before this time */
	struct buffer backlog; /* each event as struct kv_event, key and value */
	uint64_t crowded_ms;   /* since then the clients have too many unread bytes; 0: they have fewer */
	bool waits;	       /* delivery waits until clients have read some of these bytes */
};

struct clients {
	struct clients_options options;
	struct listener *listeners; /* as many as there are sockets */
	struct event accept_again;
	struct event open_again; /* tries to listen at redis_listen */
	struct event look_again; /* whether closing clients have read their answers; only while the bridge stops */
	struct client_queue all;
	struct client_queue ready;
	STAILQ_HEAD(, client) dirty;
	uint32_t n;
	uint64_t accepted;
	uint64_t started_ms;
	bool stopping;
	uint32_t work; /* spent of options.turn_work */
	size_t input_bytes;
	bool holds_back; /* some clients may not run ahead any more: see clients_let_run_ahead */
	size_t output_bytes;
	bool scarce;	      /* in the last turn, there was little room for answers */
	size_t leaving_bytes; /* kept for connections that were shed in this turn, and are freed at its end */
	uint64_t shed;	      /* connections that were closed to save memory */
	uint8_t *shared; /* SHARED_SIZE */
	struct codec first; /* of connections that have not said anything yet */
	struct line_protocol line;
	struct resp *resp;
	struct notify notify;
	struct reports refused; /* the pairs of user and socket that the journal has named */
};

/* listen.c */
bool listeners_start(struct clients *clients); /* False: no memory */
void listeners_stop(struct clients *clients);
/* While a connection holds a key, the bridge must notice soon that the client's host is gone. */
void client_limit_silence(const struct client *client);

/* socket.c */
bool client_socket_watch(struct client *client, short what); /* as client_watch, or WATCH_GONE. False: no memory */
/* As recv and send, without waiting. */
ssize_t client_socket_receive(struct client *client, uint8_t *bytes, size_t size);
ssize_t client_socket_send(struct client *client, const uint8_t *bytes, size_t size);
/* As Redis shows the addresses of TCP. Leaves the text as it is for other sockets. */
void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE]);
void client_socket_close(struct client *client);
void client_socket_leave(struct client *client); /* the bridge stops: ends the connection if its time has come */
/* Input that is unread when a connection is closed ends it with an error for the other side, and nc then drops the answers that it has
 * not read yet. */
void client_drop_input(struct clients *clients, int fd);
/* Names the user and the process at the other end of a Unix socket: each user once in ten minutes. name: of the socket's section, or "". */
void client_report_refused(struct clients *clients, int fd, const char *name, const char *why);

/* codecs.c */
bool codecs_start(struct clients *clients); /* False: no memory */
void codecs_stop(struct clients *clients);  /* Also after codecs_start has failed */
void client_notify_turn(struct clients *clients, uint64_t now_ms); /* in each turn, after the requests */
bool client_notify_pending(const struct clients *clients);	   /* the next turn has events to deliver */
void client_notify_stop(struct clients *clients);

/* client.c */
bool client_new(struct listener *listener, int fd); /* False: no memory; fd is not closed */
void client_mark_ready(struct client *client);
void client_mark_dirty(struct client *client);
/* EV_READ, EV_WRITE. With neither, a connection that holds or watches keys is still watched for its end. */
void client_watch(struct client *client, short what);
/* Its connection is broken, or memory for its answers is short. Freed at the end of the turn. */
void client_kill(struct client *client);
bool client_is_finished(const struct client *client);
void client_readable(struct client *client);
/* Something that no request asked for, between two answers. Ends the connection if it does not read. */
void client_push(struct client *client, const void *data, size_t size);

static inline bool client_is_remote(const struct client *client) /* by TCP */
{
	return client->clients->listeners[client->listener].place->redis;
}

/* On TCP, a client that has closed its connection looks like one that still reads. One that waits for a key or for changes has left, as in
 * Redis. */
static inline bool client_leaves_at_end(const struct client *client)
{
	return client_is_remote(client) && (stream_watches(client->stream) || stream_awaits_key(client->stream));
}

#endif
