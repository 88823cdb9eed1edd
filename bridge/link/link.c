#include "bridge/link/link.h"

#include "common/base/assert.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <sys/socket.h>
#include <unistd.h>

#define LIBEVENT_READ_MAX 4096u
#define READ_AHEAD_SIZE (60u * 1024u)

void bridge_address_init(struct bridge_address *address, struct event_base *base, const char *socket_path)
{
	*address = (struct bridge_address){.base = base, .socket.sun_family = AF_UNIX};
	raft_assert(strlen(socket_path) < sizeof address->socket.sun_path);
	memcpy(address->socket.sun_path, socket_path, strlen(socket_path));
}

void link_close(struct bridge_link *link)
{
	if (link->stream != NULL)
		bufferevent_free(link->stream);
	*link = (struct bridge_link){.address = link->address, .handler = link->handler};
}

void link_fail(struct bridge_link *link, const char *code, const char *text)
{
	link_close(link);
	link->handler(link, &(struct reply_line){.kind = REPLY_CLOSED, .key = bytes_of(code), .value = bytes_of(text)});
}

/* A handler may close its link, and even free it. libevent keeps the stream until its callback returns, but clears the argument. */
static bool is_open(struct bufferevent *stream)
{
	void *link = NULL;
	bufferevent_getcb(stream, NULL, NULL, NULL, &link);
	return link != NULL;
}

/* libevent reads at most LIBEVENT_READ_MAX bytes in an event loop iteration, which would split a batch of replies into many small ones. */
static void read_ahead(struct bufferevent *stream, struct evbuffer *input)
{
	static uint8_t bytes[READ_AHEAD_SIZE];
	if (evbuffer_get_length(input) < LIBEVENT_READ_MAX)
		return;
	ssize_t n = recv(bufferevent_getfd(stream), bytes, sizeof bytes, 0);
	if (n <= 0) /* If the connection has ended, libevent's next read reports that. */
		return;
	evbuffer_unfreeze(input, 0);
	evbuffer_add(input, bytes, (size_t)n);
	evbuffer_freeze(input, 0);
}

static void reject_input(struct bridge_link *link)
{
	link_fail(link, "unknown", "the reply is not in the line protocol; --socket must name a socket of raft-bridge");
}

/* Handles the complete lines of the text, as long as the link stays open. Returns their size. */
static size_t handle_lines(struct bridge_link *link, uint8_t *text, size_t size)
{
	struct bufferevent *stream = link->stream;
	size_t at = 0;
	for (uint8_t *end; is_open(stream) && (end = memchr(text + at, '\n', size - at)) != NULL; at = (size_t)(end - text) + 1) {
		struct reply_line line;
		reply_line_parse(text + at, (size_t)(end - text) - at, &line);
		if (line.kind != REPLY_UNREADABLE)
			link->handler(link, &line);
		else
			reject_input(link);
	}
	return at;
}

static void on_input(struct bufferevent *stream, void *arg)
{
	struct bridge_link *link = arg;
	struct evbuffer *input = bufferevent_get_input(stream);
	read_ahead(stream, input);
	while (is_open(stream)) {
		struct evbuffer_ptr from;
		evbuffer_ptr_set(input, &from, link->scanned, EVBUFFER_PTR_SET);
		ev_ssize_t end = evbuffer_search_eol(input, &from, NULL, EVBUFFER_EOL_LF).pos;
		link->scanned = end < 0 ? evbuffer_get_length(input) : 0;
		if (link->scanned > LINE_SIZE_MAX + LINE_DETAILS_SIZE_MAX)
			reject_input(link);
		if (end < 0)
			return;
		uint8_t *text = evbuffer_pullup(input, end + 1);
		raft_assert(text != NULL);
		evbuffer_drain(input, handle_lines(link, text, evbuffer_get_contiguous_space(input)));
	}
}

static void on_event(struct bufferevent *stream, short what, void *arg)
{
	struct bridge_link *link = arg;
	char text[256];
	(void)stream;
	(void)what;
	if (link->connect_error == 0) {
		link_fail(link, "unknown", "the connection to raft-bridge was lost");
		return;
	}
	(void)snprintf(text, sizeof text, "cannot connect to raft-bridge at %s: %s", link->address->socket.sun_path,
		       strerror(link->connect_error));
	if (link->address->on_unreachable != NULL)
		link->address->on_unreachable(text);
	link_fail(link, "no_bridge", text);
}

struct evbuffer *link_output(struct bridge_link *link)
{
	if (link->stream != NULL)
		return bufferevent_get_output(link->stream);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || connect(fd, (const struct sockaddr *)&link->address->socket, sizeof link->address->socket) < 0) {
		link->connect_error = errno;
		if (fd >= 0)
			(void)close(fd);
		fd = -1;
	}
	link->stream = bufferevent_socket_new(link->address->base, fd, BEV_OPT_CLOSE_ON_FREE);
	raft_assert(link->stream != NULL);
	bufferevent_setcb(link->stream, on_input, NULL, on_event, link);
	bufferevent_set_max_single_write(link->stream, LINE_SIZE_MAX);
	if (fd >= 0) {
		bufferevent_enable(link->stream, EV_READ);
	} else {
		bufferevent_disable(link->stream, EV_WRITE);
		bufferevent_trigger_event(link->stream, BEV_EVENT_ERROR, BEV_TRIG_DEFER_CALLBACKS);
	}
	return bufferevent_get_output(link->stream);
}

void link_flush(struct bridge_link *link)
{
	if (link->stream == NULL || link->connect_error != 0)
		return;
	struct evbuffer *output = bufferevent_get_output(link->stream);
	evbuffer_unfreeze(output, 1);
	(void)evbuffer_write(output, bufferevent_getfd(link->stream)); /* After a failure, libevent tries again and reports it. */
	evbuffer_freeze(output, 1);
}
