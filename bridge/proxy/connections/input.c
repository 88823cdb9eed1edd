/* Reads and buffers a connection's input, and resumes a connection that had to wait. */
#include "bridge/proxy/connections/internal.h"

#include "common/base/assert.h"

#include <errno.h>
#include <string.h>

/* The requests to a cache are rejected first, so that they cannot make the write of a session fail. */
static bool lacks_input_memory(const struct bridge_client *client)
{
	const struct bridge_clients *clients = client->clients;
	if (clients->input_bytes < INPUT_BYTES_AHEAD)
		return false;
	return clients->input_bytes >= INPUT_BYTES_MAX || resp_client_uses_cache(clients->resp, &client->codec_state);
}

/* Reserves space for `size` more bytes in the client's own buffer. Returns false if out of memory, or if all connections together have too
 * much input. */
static bool reserve_input(struct bridge_client *client, size_t size)
{
	struct bridge_clients *clients = client->clients;
	size_t before = client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	bool grows = client->in.capacity - client->in.at - client->in.len < size;
	/* A client whose input buffer is empty may exceed the limit on the input of all clients. Such a buffer receives only the
	 * leftover of one socket read, at most SHARED_SIZE bytes. */
	if (grows && client->in.len > 0 && lacks_input_memory(client))
		return false;
	if (!buffer_reserve(clients->options.pool, &client->in, size))
		return false;
	clients->input_bytes -= before;
	clients->input_bytes += client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	return true;
}

/* Copies the input that client_consume() left in the shared buffer to the client's own buffer. */
static void keep_rest(struct bridge_client *client, const uint8_t *bytes, size_t len)
{
	raft_assert(client->in.bytes == NULL && len <= SHARED_SIZE);
	if (len == 0)
		return;
	if (!reserve_input(client, len)) {
		/* close the connection, because input that cannot be stored may contain complete requests, which must not vanish
		 * silently */
		client_kill(client);
		return;
	}
	memcpy(client->in.bytes, bytes, len);
	client->in.len = (uint32_t)len;
}

/* Moves leftover input from a large buffer to a small buffer, because the input may stay there for a long time. */
static void shrink_input(struct bridge_client *client)
{
	struct buffer rest = {0};
	if (!buffer_reserve(client->clients->options.pool, &rest, client->in.len))
		return;
	memcpy(rest.bytes, client->in.bytes + client->in.at, client->in.len);
	rest.len = client->in.len;
	client_release_input(client);
	client->in = rest;
}

static void consume_own(struct bridge_client *client, uint64_t now_ms)
{
	size_t n = client_consume(client, client->in.bytes + client->in.at, client->in.len, now_ms);
	raft_assert(n <= client->in.len);
	client->in.at += (uint32_t)n;
	client->in.len -= (uint32_t)n;
	if (client->in.len == 0)
		client_release_input(client);
	else if (client->in.capacity > INPUT_KEPT_MAX && client->in.len <= SHARED_REST_MAX)
		shrink_input(client);
}

/* Returns the buffer for the next read, with the unconsumed input at its start. If that input is short, it is copied to the shared
 * buffer, and that buffer is returned. */
static uint8_t *choose_buffer(struct bridge_client *client, size_t *ret_capacity)
{
	struct bridge_clients *clients = client->clients;
	size_t rest = client->in.len;
	if (rest <= SHARED_REST_MAX) {
		if (rest > 0)
			memcpy(clients->shared, client->in.bytes + client->in.at, rest);
		client_release_input(client);
		*ret_capacity = SHARED_SIZE - rest;
		return clients->shared;
	}
	if (!reserve_input(client, SHARED_SIZE))
		return NULL;
	*ret_capacity = client->in.capacity - client->in.at - rest;
	return client->in.bytes + client->in.at;
}

/* Rejects the unfinished request for lack of memory, and skips the rest of it. */
static void reject_unfinished(struct bridge_client *client)
{
	struct codec_state *codec_state = &client->codec_state;
	raft_assert(client->partial);
	client_reject(client, NULL, (struct line_problem){.error = LINE_E_BUSY, .text = CALL_NO_MEMORY_TEXT});
	codec_state->codec->skip(codec_state, client->in.bytes + client->in.at, client->in.len);
	client_release_input(client);
}

static void handle_end(struct bridge_client *client, ssize_t n)
{
	if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return;
	client->input = client->input == INPUT_OPEN ? INPUT_ENDED : INPUT_STOPPED;
	if (n < 0 || client_leaves_at_end(client))
		client_disconnected(client);
	client_watch(client, client->watched & EV_WRITE);
	client_mark_ready(client);
}

/* Raises the client's limit for unread replies. Otherwise a client that reads only after sending its last request would deadlock with the
 * bridge. */
static void raise_output_limit(struct bridge_client *client)
{
	if (client->input_blocked || !client->codec_state.codec->writes_first)
		return;
	client->input_blocked = client->drained = true;
	client_mark_ready(client);
}

/* Buffers more input of a client whose requests cannot be served now. Returns false if reading must wait, either for the client to read its
 * replies or for memory to become free. */
static bool read_ahead(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	struct buffer *in = &client->in;
	uint8_t *bytes = clients->shared;
	size_t capacity = SHARED_SIZE;
	if ((client->watched & EV_WRITE) == 0)
		return false;
	if (!client_may_read_ahead(client)) {
		raise_output_limit(client);
		return false;
	}
	if (client->state == CLIENT_QUITTING) {
		client_release_input(client); /* after QUIT, all input is discarded */
	} else {
		if (clients->input_bytes >= INPUT_BYTES_AHEAD) {
			clients->lacked_input = true;
			raise_output_limit(client);
			return false;
		}
		if (!reserve_input(client, SHARED_REST_MAX)) {
			client_kill(client);
			return true;
		}
		bytes = in->bytes + in->at + in->len;
		capacity = in->capacity - in->at - in->len;
	}
	ssize_t n = client_socket_receive(client, bytes, capacity);
	if (n <= 0) {
		if (in->len == 0)
			client_release_input(client);
		handle_end(client, n);
	} else if (client->state == CLIENT_SERVING) {
		in->len += (uint32_t)n;
		client->partial = client->late = false;
	}
	return true;
}

void clients_resume_read_ahead(struct bridge_clients *clients)
{
	bool lacks_output = clients->output_bytes >= OUTPUT_BYTES_SCARCE, lacks_input = clients->input_bytes >= INPUT_BYTES_AHEAD;
	bool has_ended = (clients->lacked_output && !lacks_output) || (clients->lacked_input && !lacks_input);
	clients->lacked_output = lacks_output;
	clients->lacked_input &= lacks_input;
	for (struct bridge_client *client = TAILQ_FIRST(&clients->all); has_ended && client != NULL; client = TAILQ_NEXT(client, all)) {
		if (client_is_dead(client) || client->out.len == 0)
			continue;
		client_mark_ready(client);
		if (client_may_read_ahead(client))
			client_watch(client, EV_READ | EV_WRITE);
	}
}

void client_readable(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	if (client_is_dead(client) || client_input_has_ended(client))
		return;
	if (client_is_blocked(client)) {
		/* Record when the client's input arrived. During a cluster outage, the timeouts of its requests count from that time, so
		 * that all requests of a pipeline fail together. */
		if (client->in.len == 0 && !client->late)
			client->read_ms = clock_now_ms();
		client->late = true;
		/* The bridge stops polling a blocked client's socket only when input arrives that it cannot buffer. It does not stop
		 * earlier, because most clients are unblocked before they send more input. */
		if (!read_ahead(client))
			client_watch(client, client->watched & EV_WRITE);
		return;
	}
	if (client->in.len > 0 && !client->partial) {
		client_mark_ready(client); /* nothing is read now, because the client's buffer still has complete requests */
		return;
	}
	size_t capacity, rest = client->in.len;
	uint8_t *bytes = choose_buffer(client, &capacity);
	if (bytes == NULL) {
		reject_unfinished(client);
		return;
	}
	ssize_t n = client_socket_receive(client, bytes + rest, capacity);
	size_t len = rest + (n > 0 ? (size_t)n : 0);
	uint64_t now_ms = clock_now_ms();
	if (!client->late)
		client->read_ms = now_ms; /* the input's arrival time is now, because the bridge has not delayed reading it */
	client->late = false;
	if (bytes == clients->shared) {
		size_t consumed = client_consume(client, bytes, len, now_ms);
		keep_rest(client, bytes + consumed, len - consumed);
	} else {
		client->in.len = (uint32_t)len;
		consume_own(client, now_ms);
	}
	if (n <= 0)
		handle_end(client, n);
	else if (client->partial) /* scanning and copying an unfinished request count against the work budget of this event loop iteration
				   */
		clients->work += (uint32_t)n / (BYTES_PER_WORK / 2);
}

/* Resuming --------------------------------------------------------------------------------------------- */

static void finish_input(struct bridge_client *client)
{
	if (client->in.len == 0 || !client->partial || client_is_blocked(client))
		return;
	/* The client's input has ended in the middle of a request. A stopping bridge sends no error for this, because the bridge itself
	 * stopped reading. */
	const char *text = client->codec_state.codec->unfinished;
	if (!client->clients->stopping && text != NULL)
		client_reject(client, NULL, (struct line_problem){.error = LINE_E_BAD_REQUEST, .text = text});
	client_release_input(client);
}

void client_continue(struct bridge_client *client, uint64_t now_ms)
{
	if (client_is_dead(client))
		return;
	if (client->drained) {
		client->read_ms = now_ms;
		client->late = false;
	}
	client->drained = false;
	stream_resume(client->stream);
	if (client->in.len > 0)
		consume_own(client, now_ms);
	if (client_input_has_ended(client))
		finish_input(client);
	client_end_if_abandoned(client);
	/* The socket is polled even if the client is blocked, because the bridge must notice the disconnect of a client that watches or
	 * holds a key. */
	client_watch(client, client_is_blocked(client) || client_input_has_ended(client) ? client->watched
											 : (short)((client->watched & EV_WRITE) | EV_READ));
	if (client_is_finished(client))
		client_mark_dirty(client);
}
