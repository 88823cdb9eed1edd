/* Connections to the bridge, which speak the line protocol. */
#ifndef RAFT_KV_BRIDGE_HTTP_LINK_H
#define RAFT_KV_BRIDGE_HTTP_LINK_H

#include "bridge/http/records.h"
#include "kv/client/base/line_details.h"

#include <event2/event.h>

enum link_line_kind {
	LINK_KEY, /* This is the only kind of line that does not end the reply to a request. */
	LINK_OK,
	LINK_MORE,
	LINK_COUNT,
	LINK_MISMATCH,
	LINK_TTL, /* The key of the line is the remaining time. */
	LINK_NOT_FOUND,
	LINK_PONG,
	LINK_AT,
	LINK_PUT,
	LINK_DELETE, /* A watch reports a DELETE or an EXPIRE. */
	LINK_ERROR,  /* The key of the line is the error's code, and its value is the text. */
	LINK_CLOSED, /* The connection has ended. The line has a code and a text like an error. */
};

/* A line from the bridge. Its words are valid only during the call of a handler. */
struct link_line {
	enum link_line_kind kind;
	uint64_t revision;
	struct line_word key, value;
	struct kv_details details;
};

struct bridge_link {
	struct bufferevent *stream; /* It is NULL while the link is closed. */
	size_t scanned;		    /* This much of the input is known to have no newline. */
	int connect_error;
	void (*handler)(struct bridge_link *link, const struct link_line *line);
};

void links_init(struct event_base *base, const char *socket_path);
/* Connects if necessary, and returns the buffer for requests. The handler learns of a failure later, from the event loop. */
struct evbuffer *link_output(struct bridge_link *link);
void link_close(struct bridge_link *link);
struct link_line link_no_quorum(void); /* Returns the line that ends a read for which the gateway waits no longer. */

/* The bridge answers a connection's requests in order. So each kind of request has a connection of its own, which all clients share, and
 * a read or a renewal never waits for a large write. */
enum lane_id {
	LANE_READS,
	LANE_LISTS,
	LANE_URGENT_READS, /* These two lanes replace the first two if call_is_urgent. */
	LANE_URGENT_LISTS,
	LANE_WRITES,
	LANE_LARGE_WRITES,
	LANE_SESSIONS,
	LANE_MAY_BE_STALE, /* These linearizable reads are given up early, and repeated on LANE_STALE. */
	LANE_STALE,
	LANE_PROBES,
	LANE_PINGS,
	LANE_COUNT,
};

struct http_call;
typedef void (*lane_handler)(struct http_call *call, void *context, const struct link_line *line);

/* Returns the buffer to which the caller must append one request. The handler gets each line of the reply, or else LINK_CLOSED. */
struct evbuffer *lane_request(enum lane_id id, lane_handler handler, struct http_call *call, void *context);
bool lane_is_idle(enum lane_id id);
/* Closes the lane, and so fails its requests, if they have waited this long without any reply. */
void lane_expire(enum lane_id id, uint64_t after_ms);
/* Returns the CLOCK_BOOTTIME of the latest reply that needed a quorum, or else of the gateway's start. */
uint64_t lanes_confirmed_ms(void);

#endif
