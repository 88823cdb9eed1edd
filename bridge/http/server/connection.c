#include "bridge/http/server/connection.h"

#include "bridge/http/server/admission.h"
#include "bridge/http/server/counters.h"
#include "common/base/assert.h"
#include "common/service/service.h"
#include "common/base/allocator.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <syslog.h>

/* Every endpoint accepts much less, but up to this size a rejection does not end the connection. OpenTofu first sends its whole state, and
 * splits it only after a reply with the words "too large". */
#define BODY_SIZE_MAX (32u * 1024u * 1024u)
#define IDLE_MAX_S 120 /* This is longer than the 90 s after which Go's clients close an idle connection themselves. */
/* evhttp makes three allocations for each header, so a byte of very short headers takes this much memory. */
#define HEAD_BYTE_COST 64u
#define CONNECTION_BUCKETS 4096u

struct client_connection {
	LIST_ENTRY(client_connection) in_bucket;
	TAILQ_ENTRY(client_connection) in_unauthenticated;
	struct bufferevent *stream;
	bool awaits_reply; /* The gateway has got a request, so the next reply is not one of evhttp's own. */
	bool is_rejected;  /* The connection has had its last reply, and its input is dropped. */

	/* These fields describe the request that is arriving. */
	struct request_preview preview;
	struct http_problem token_problem;
	size_t received;
	size_t charged; /* This counts against the budget for requests that have not shown the token. */
};

static struct {
	LIST_HEAD(connection_bucket, client_connection) buckets[CONNECTION_BUCKETS];
	TAILQ_HEAD(, client_connection) unauthenticated; /* These connections are charged. The one that has stalled longest is first. */
	struct connection_quota quota;
	size_t charged;
} connections;

static struct connection_bucket *bucket_of(struct bufferevent *stream)
{
	return &connections.buckets[(unsigned)bufferevent_getfd(stream) % CONNECTION_BUCKETS];
}

static const char *reason_phrase(int status)
{
	return status == 400 ? "Bad Request" : status == 403 ? "Forbidden" : status == 413 ? "Content Too Large" : "Too Many Requests";
}

/* Sends a rejection past evhttp, which cannot reply before it has the whole request. */
static void send_rejection(struct bufferevent *stream, struct http_problem problem)
{
	char text[512];
	(void)snprintf(text, sizeof text,
		       "HTTP/1.1 %d %s\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n"
		       "X-Raft-Outcome: not-executed\r\nContent-Length: %zu\r\n\r\n%s\n",
		       problem.status, reason_phrase(problem.status), strlen(problem.text) + 1, problem.text);
	(void)send(bufferevent_getfd(stream), text, strlen(text), MSG_NOSIGNAL);
	counters_add_reply(problem.status);
}

/* Unfinished requests ---------------------------------------------------------------------------------- */

static void reject(struct client_connection *connection, struct http_problem problem)
{
	if (!connection->is_rejected) {
		send_rejection(connection->stream, problem);
		http_log_rejection(problem);
	}
	connection->is_rejected = true;
	(void)shutdown(bufferevent_getfd(connection->stream), SHUT_WR);
}

/* evhttp frees the connection and its request after the running callback has returned. */
static void close_soon(struct client_connection *connection)
{
	bufferevent_disable(connection->stream, EV_READ);
	bufferevent_trigger_event(connection->stream, BEV_EVENT_READING | BEV_EVENT_EOF, BEV_TRIG_DEFER_CALLBACKS);
}

static void charge(struct client_connection *connection, size_t size)
{
	if (connection->charged > 0)
		TAILQ_REMOVE(&connections.unauthenticated, connection, in_unauthenticated);
	connections.charged += size - connection->charged;
	connection->charged = size;
	if (size > 0)
		TAILQ_INSERT_TAIL(&connections.unauthenticated, connection, in_unauthenticated);
}

static void evict_stalled_requests(void)
{
	while (connections.charged > budget_unauthenticated_max()) {
		struct client_connection *oldest = TAILQ_FIRST(&connections.unauthenticated);
		charge(oldest, 0);
		reject(oldest, (struct http_problem){429, "too many unfinished requests have not sent the token; try again"});
		close_soon(oldest);
	}
}

/* Passes the last `size` bytes of the input to the preview. */
static void preview_input(struct client_connection *connection, struct evbuffer *input, size_t size)
{
	struct request_preview *preview = &connection->preview;
	struct evbuffer_ptr at;
	struct evbuffer_iovec part;
	connection->received += size;
	if (preview->state == PREVIEW_DONE || size == 0)
		return;
	/* Finding the end of a long buffer takes time, and the inside of a chunk need not be seen. */
	if (preview->state == PREVIEW_CHUNK_DATA && size < preview->chunk_size) {
		preview->chunk_size -= size;
		return;
	}
	bool was_in_head = preview->state == PREVIEW_HEAD;
	evbuffer_ptr_set(input, &at, evbuffer_get_length(input) - size, EVBUFFER_PTR_SET);
	for (; size > 0 && evbuffer_peek(input, -1, &at, &part, 1) > 0; size -= part.iov_len) {
		preview_feed(preview, part.iov_base, part.iov_len);
		evbuffer_ptr_set(input, &at, part.iov_len, EVBUFFER_PTR_ADD);
	}
	if (was_in_head && preview->state != PREVIEW_HEAD)
		connection->token_problem = admission_check_early(preview);
}

/* evhttp has the same limits, but closes the connection at once, so a client that is still sending would not get the reply. A request that
 * follows one with an unsent reply is left to evhttp, because the client would take the rejection for that reply. */
static struct http_problem check_size(const struct client_connection *connection)
{
	if (connection->awaits_reply || evbuffer_get_length(bufferevent_get_output(connection->stream)) > 0)
		return NO_PROBLEM;
	if (connection->preview.head_size > HEADERS_SIZE_MAX)
		return bad_request("the request is too large: the limit for its URL and headers is 16384 bytes");
	if (connection->preview.body_size > BODY_SIZE_MAX)
		return (struct http_problem){413,
					     "the request is too large: the limit is 524288 bytes for a value, and 1048576 bytes for JSON"};
	return NO_PROBLEM;
}

/* This callback sees new input before evhttp does. */
static void on_input_changed(struct evbuffer *input, const struct evbuffer_cb_info *change, void *arg)
{
	struct client_connection *connection = arg;
	if (change->n_added == 0)
		return;
	preview_input(connection, input, change->n_added);
	bool has_token = connection->preview.state != PREVIEW_HEAD && connection->token_problem.status == 0;
	const struct http_problem size_problem = check_size(connection);
	if (connection->is_rejected) {
		/* Many clients read their reply only after they have sent everything, so the connection stays open for that long. */
		if (connection->received > 2 * BODY_SIZE_MAX)
			close_soon(connection);
	} else if (size_problem.status != 0) {
		reject(connection, size_problem);
	} else if (connection->token_problem.status != 0 && connection->received > HEADERS_SIZE_MAX + SMALL_SIZE_MAX) {
		reject(connection, connection->token_problem);
	} else if (budget_is_short(connection->received)) {
		reject(connection, budget_memory_problem);
		close_soon(connection);
	} else {
		charge(connection, has_token ? 0 : connection->received * HEAD_BYTE_COST);
		evict_stalled_requests();
	}
	if (connection->is_rejected)
		evbuffer_drain(input, evbuffer_get_length(input));
}

void connection_end_request(struct evhttp_request *request)
{
	struct bufferevent *stream = evhttp_connection_get_bufferevent(evhttp_request_get_connection(request));
	struct evbuffer *input = bufferevent_get_input(stream);
	struct client_connection *connection = LIST_FIRST(bucket_of(stream));
	while (connection->stream != stream)
		connection = LIST_NEXT(connection, in_bucket);
	charge(connection, 0);
	preview_reset(&connection->preview);
	connection->token_problem = NO_PROBLEM;
	connection->received = 0;
	connection->awaits_reply = true;
	preview_input(connection, input, evbuffer_get_length(input)); /* These bytes belong to the next request. */
}

/* Replies ---------------------------------------------------------------------------------------------- */

/* evhttp rejects malformed and oversized requests itself, and they show only in its output. */
static void record_own_reply(struct evbuffer *output)
{
	char line[sizeof "HTTP/1.1 400"] = "";
	const uint8_t *bytes = evbuffer_pullup(output, sizeof line - 1);
	if (bytes != NULL)
		memcpy(line, bytes, sizeof line - 1);
	int status = (int)strtol(line + strlen("HTTP/1.1 "), NULL, 10);
	if (status < 400)
		return;
	counters_add_reply(status);
	http_log_rejection((struct http_problem){status, "it is not valid HTTP without TLS, or its headers or its body are too large"});
}

static void on_output_changed(struct evbuffer *output, const struct evbuffer_cb_info *change, void *arg)
{
	struct client_connection *connection = arg;
	if (change->orig_size > 0 || change->n_added == 0)
		return;
	if (!connection->awaits_reply)
		record_own_reply(output);
	connection->awaits_reply = false;
}

/* Opening and closing ---------------------------------------------------------------------------------- */

static void on_closed(void *state)
{
	struct client_connection *connection = state;
	evbuffer_remove_cb(bufferevent_get_input(connection->stream), on_input_changed, connection);
	evbuffer_remove_cb(bufferevent_get_output(connection->stream), on_output_changed, connection);
	charge(connection, 0);
	preview_reset(&connection->preview);
	LIST_REMOVE(connection, in_bucket);
	memory_free(connection);
}

static void *on_opened(struct bufferevent *stream)
{
	struct client_connection *connection = memory_zero(1, sizeof *connection);
	raft_assert(connection != NULL);
	connection->stream = stream;
	LIST_INSERT_HEAD(bucket_of(stream), connection, in_bucket);
	bufferevent_set_max_single_write(stream, JSON_SIZE_MAX);
	evbuffer_add_cb(bufferevent_get_input(stream), on_input_changed, connection);
	evbuffer_add_cb(bufferevent_get_output(stream), on_output_changed, connection);
	return connection;
}

static void on_rejected(struct bufferevent *stream)
{
	service_log_lasting(LOG_WARNING, "http-connections", NULL, "rejected a connection, because %u are open", connections_count());
	send_rejection(stream, (struct http_problem){429, "there are too many connections"});
}

static void on_accept_failed(struct evconnlistener *socket, void *arg)
{
	service_log_lasting(LOG_WARNING, "http-connections", NULL, "cannot accept a connection: %s", strerror(errno));
	listener_pause(socket, arg);
}

/* All clients of a gateway share one quota. */
static struct connection_quota *find_quota(void *arg, int fd)
{
	(void)arg;
	(void)fd;
	return &connections.quota;
}

int connections_listen(struct http_listener *listener, struct event_base *base, int fd)
{
	static const struct http_listener_hooks hooks = {.find_quota = find_quota,
							 .rejected = on_rejected,
							 .opened = on_opened,
							 .closed = on_closed,
							 .accept_failed = on_accept_failed};
	int r = http_listener_open(listener, base, fd, &hooks, NULL);
	if (r < 0)
		return r;
	evhttp_set_max_headers_size(listener->http, HEADERS_SIZE_MAX);
	evhttp_set_max_body_size(listener->http, BODY_SIZE_MAX);
	evhttp_set_timeout(listener->http, IDLE_MAX_S);
	return 0;
}

unsigned connections_count(void)
{
	return connections.quota.n_connections;
}

unsigned connections_limit(void)
{
	return connections.quota.connections_max;
}

bool connections_have_output(void)
{
	return connections.quota.unsent_size > 0;
}

void connections_init(unsigned connections_max)
{
	connections.quota.connections_max = connections_max;
	TAILQ_INIT(&connections.unauthenticated);
}
