/* A connection to the bridge, which speaks the line protocol. */
#ifndef RAFT_KV_BRIDGE_LINK_LINK_H
#define RAFT_KV_BRIDGE_LINK_LINK_H

#include "bridge/link/words.h"
#include "kv/client/base/reply_line.h"

#include <event2/event.h>
#include <sys/un.h>

/* All links of a program share this structure. */
struct bridge_address {
	struct event_base *base;
	struct sockaddr_un socket;
	void (*on_unreachable)(const char *text); /* If it is set, it learns of each failed attempt to connect. */
};

/* The owner sets the first two fields, and zeroes the others. The handler may close the link, and then free it. The words of
 * a line are valid only during the call of the handler. */
struct bridge_link {
	const struct bridge_address *address;
	void (*handler)(struct bridge_link *link, const struct reply_line *line);
	struct bufferevent *stream; /* It is NULL while the link is closed. */
	size_t scanned;		    /* This much of the input is known to have no newline. */
	int connect_error;
};

/* The path must fit into sun_path. */
void bridge_address_init(struct bridge_address *address, struct event_base *base, const char *socket_path);
/* Connects if necessary, and returns the buffer for requests. The handler learns of a failure later, from the event loop. */
struct evbuffer *link_output(struct bridge_link *link);
void link_flush(struct bridge_link *link); /* Sends the requests at once, instead of in the next event loop iteration. */
void link_close(struct bridge_link *link);
void link_fail(struct bridge_link *link, const char *code, const char *text); /* Closes the link, and passes REPLY_CLOSED to its handler. */

#endif
