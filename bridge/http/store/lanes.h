/* The gateway's connections to the bridge. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_LANES_H
#define RAFT_KV_BRIDGE_HTTP_STORE_LANES_H

#include "bridge/link/link.h"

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
	LANE_SESSION_READS, /* On LANE_SESSIONS, each renewal's read would wait for the commit of the previous renewal. */
	LANE_MAY_BE_STALE,  /* These linearizable reads are given up early, and repeated on LANE_STALE. */
	LANE_STALE,
	LANE_PROBES,
	LANE_PINGS,
	LANE_COUNT,
};

void lanes_init(struct event_base *base, const char *socket_path);
const struct bridge_address *lanes_address(void); /* A watch needs this for its own link. */
struct reply_line lanes_no_quorum(void);	  /* Returns the line that ends a read for which the gateway waits no longer. */

struct store_call;
typedef void (*lane_handler)(struct store_call *call, void *context, const struct reply_line *line);

/* Returns the buffer to which the caller must append one request. The handler gets each line of the reply, or else REPLY_CLOSED. */
struct evbuffer *lane_request(enum lane_id id, lane_handler handler, struct store_call *call, void *context);
void lanes_flush(void); /* Sends all requests at once. */
bool lane_is_idle(enum lane_id id);
/* Closes the lane, and so fails its requests, if they have waited this long without any reply. */
void lane_expire(enum lane_id id, uint64_t after_ms);
/* Returns the CLOCK_BOOTTIME of the latest reply that needed a quorum, or else of the gateway's start. */
uint64_t lanes_confirmed_ms(void);

#endif
