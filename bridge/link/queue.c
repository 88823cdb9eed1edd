#include "bridge/link/queue.h"

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/allocator.h"

struct queued_request {
	STAILQ_ENTRY(queued_request) next;
	link_reply_handler handler;
	void *context;
};

static void on_line(struct bridge_link *link, const struct reply_line *line)
{
	struct link_queue *queue = (struct link_queue *)link;
	struct queued_request *request = STAILQ_FIRST(&queue->requests);
	if (request == NULL) {
		link_close(link);
		return;
	}
	if (line->kind == REPLY_KEY) {
		request->handler(request->context, line);
		return;
	}
	/* The requests that end here leave the queue first, because their handlers may send new ones. */
	if (line->kind == REPLY_CLOSED) {
		STAILQ_INIT(&queue->requests);
	} else {
		STAILQ_REMOVE_HEAD(&queue->requests, next);
		STAILQ_NEXT(request, next) = NULL;
		queue->silent_since_ms = clock_ms(CLOCK_BOOTTIME);
	}
	while (request != NULL) {
		struct queued_request ended = *request;
		memory_free(request);
		request = STAILQ_NEXT(&ended, next);
		ended.handler(ended.context, line);
	}
}

void link_queue_init(struct link_queue *queue, const struct bridge_address *address)
{
	*queue = (struct link_queue){.link = {.address = address, .handler = on_line}};
	STAILQ_INIT(&queue->requests);
}

struct evbuffer *link_queue_request(struct link_queue *queue, link_reply_handler handler, void *context)
{
	struct queued_request *request = memory_get(sizeof *request);
	raft_assert(request != NULL);
	*request = (struct queued_request){.handler = handler, .context = context};
	if (link_queue_is_idle(queue))
		queue->silent_since_ms = clock_ms(CLOCK_BOOTTIME);
	STAILQ_INSERT_TAIL(&queue->requests, request, next);
	return link_output(&queue->link);
}

bool link_queue_is_idle(const struct link_queue *queue)
{
	return STAILQ_EMPTY(&queue->requests);
}

uint64_t link_queue_silence_ms(const struct link_queue *queue)
{
	return link_queue_is_idle(queue) ? 0 : clock_ms(CLOCK_BOOTTIME) - queue->silent_since_ms;
}
