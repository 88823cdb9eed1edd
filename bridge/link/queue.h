/* Pipelines requests on one link, and matches the replies with them. The bridge replies in the order of the requests. */
#ifndef RAFT_KV_BRIDGE_LINK_QUEUE_H
#define RAFT_KV_BRIDGE_LINK_QUEUE_H

#include "bridge/link/link.h"

#include <sys/queue.h>

typedef void (*link_reply_handler)(void *context, const struct reply_line *line);

/* link_fail on its link ends all requests. The next request connects again. */
struct link_queue {
	struct bridge_link link; /* It comes first, so that the link's handler finds the queue. */
	STAILQ_HEAD(, queued_request) requests;
	uint64_t silent_since_ms;
};

void link_queue_init(struct link_queue *queue, const struct bridge_address *address);
/* Returns the buffer to which the caller must append one request. The handler gets each line of the reply, or else REPLY_CLOSED. */
struct evbuffer *link_queue_request(struct link_queue *queue, link_reply_handler handler, void *context);
bool link_queue_is_idle(const struct link_queue *queue);
/* Returns how long the requests have waited without any reply, or 0 if there are none. */
uint64_t link_queue_silence_ms(const struct link_queue *queue);

#endif
