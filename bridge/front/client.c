/* Passes a connection's input to the engine, writes the replies, and limits the memory of all connections. */
#include "bridge/front/internal.h"

#include "kv/client/base/memory.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/service/service.h"

#include <errno.h>
#include <string.h>
#include <syslog.h>

static bool client_may_read_ahead(const struct bridge_client *client);
static void client_continue(struct bridge_client *client, uint64_t now_ms);

/* Lists ------------------------------------------------------------------------------------------------ */

void client_mark_ready(struct bridge_client *client)
{
	if (client_is_dead(client) || client->is_ready)
		return;
	client->is_ready = true;
	TAILQ_INSERT_TAIL(&client->clients->ready, client, ready);
}

void client_mark_dirty(struct bridge_client *client)
{
	if (client->is_dirty)
		return;
	client->is_dirty = true;
	STAILQ_INSERT_TAIL(&client->clients->dirty, client, dirty);
}

/* Connections ------------------------------------------------------------------------------------------ */

void client_watch(struct bridge_client *client, short what)
{
	if ((what & (EV_READ | EV_WRITE)) == 0)
		what = stream_watches(client->stream) || stream_holds(client->stream) ? WATCH_GONE : 0;
	if (client->watched == what || client_is_dead(client))
		return;
	bool done = client_socket_watch(client, what);
	client->watched = done ? what : 0;
	if (!done)
		client_kill(client);
}

void client_quit(struct bridge_client *client)
{
	if (client->state == CLIENT_SERVING)
		client->state = CLIENT_QUITTING;
	else if (client->state == CLIENT_DROPPED)
		client->state = CLIENT_CLOSED;
}

void client_kill(struct bridge_client *client)
{
	if (client_is_dead(client))
		return;
	(void)client_socket_watch(client, 0);
	client->watched = 0;
	client->state = client->state == CLIENT_SERVING ? CLIENT_DROPPED : CLIENT_CLOSED;
	client_mark_dirty(client);
}

/* Ends the connection of a client that has left if it would wait indefinitely: in its last request, a watch, or for a key that another
 * client holds. The requests after that wait are dropped, because they may rely on the lock. */
static void end_if_abandoned(struct bridge_client *client)
{
	bool only_watches = stream_watches(client->stream) && client_input_has_ended(client) && client->in.len == 0;
	if (client->peer != PEER_CONNECTED && (only_watches || stream_queues_for_key(client->stream)))
		client_kill(client);
}

void client_disconnected(struct bridge_client *client)
{
	if (client->peer == PEER_CONNECTED)
		client->peer = PEER_GONE;
	end_if_abandoned(client);
}

bool client_is_finished(const struct bridge_client *client)
{
	if (client->state == CLIENT_CLOSING || client->out.len > 0 || !stream_is_idle(client->stream))
		return false;
	return client->state == CLIENT_QUITTING || (client_input_has_ended(client) && client->in.len == 0);
}

static void release_input(struct bridge_client *client)
{
	if (client->in.capacity > SHARED_REST_MAX)
		client->clients->input_bytes -= client->in.capacity;
	buffer_release(client->clients->options.pool, &client->in);
}

static void release_output(struct bridge_client *client)
{
	client->clients->output_bytes -= client->out.capacity;
	buffer_release(client->clients->options.pool, &client->out);
}

static void client_free(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	client_kill(client);
	if (client->codec_state.codec->end != NULL)
		client->codec_state.codec->end(&client->codec_state);
	stream_free(client->stream);
	if (client->is_ready)
		TAILQ_REMOVE(&clients->ready, client, ready);
	if (client->is_dirty)
		STAILQ_REMOVE(&clients->dirty, client, bridge_client, dirty);
	TAILQ_REMOVE(&clients->all, client, all);
	raft_assert(clients->n > 0);
	clients->n--;
	client->listener->n_connections--;
	release_input(client);
	release_output(client);
	client_socket_close(client);
	memory_free(client);
}

bool client_new(struct bridge_clients *clients, struct socket_listener *listener, int fd, struct kv_user user)
{
	struct bridge_client *client = memory_zero(1, sizeof *client);
	if (client != NULL)
		client->stream = stream_new(clients->options.engine, client);
	if (client == NULL || client->stream == NULL) {
		memory_free(client);
		return false;
	}
	client->user = user;
	client->clients = clients;
	client->listener = listener;
	client->is_new = !listener->redis;
	client->codec_state = (struct codec_state){.codec = listener->redis ? resp_codec(clients->resp) : &clients->line.codec,
						   .space = &listener->space,
						   .guarded = listener->redis,
						   .may_flush = listener->may_flush};
	client->fd = fd;
	TAILQ_INSERT_TAIL(&clients->all, client, all);
	clients->n++;
	listener->n_connections++;
	clients->accepted++;
	client_watch(client, EV_READ);
	return true;
}

/* Memory ----------------------------------------------------------------------------------------------- */

/*
 * Two memory limits apply to all connections together. The first limit covers replies, messages, subscriptions and watched keys, and is
 * checked whenever they grow. The second limit covers all memory of the bridge (base/memory.h), and is checked after each event loop
 * iteration. When either limit is exceeded, the connections that use most memory are closed.
 */
#define SHED_MAX (OUTPUT_BYTES_MAX - OUTPUT_BYTES_MAX / 8) /* connections are closed until their total memory is below this size */

static size_t size_of(const struct bridge_client *client)
{
	return client->out.capacity + stream_buffered_bytes(client->stream) +
	       resp_client_memory(client->clients->resp, &client->codec_state);
}

static size_t sum_of(const struct bridge_clients *clients)
{
	size_t kept = resp_total_memory(clients->resp) + engine_buffered_bytes(clients->options.engine);
	return clients->output_bytes + (kept > clients->leaving_bytes ? kept - clients->leaving_bytes : 0);
}

/* Ends a connection to save memory. Its output buffer is freed at once, and its other memory at the end of the event loop iteration. */
static void shed(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	clients->leaving_bytes += stream_buffered_bytes(client->stream) + resp_client_memory(clients->resp, &client->codec_state);
	release_output(client);
	clients->shed++;
	client_kill(client);
}

static void report_shed(uint64_t n, size_t limit, const char *what)
{
	service_log_lasting(LOG_WARNING, "clients-memory", NULL,
			    "client memory limit reached (%zu MiB of %s); closed the %llu largest connections", limit / 1024 / 1024, what,
			    (unsigned long long)n);
}

/* Closes the connections that use most memory. Each pass closes the connections above a size threshold, and then halves the threshold.
 * So few passes are needed for any number of connections, and small connections go last. A connection is skipped while a reply is being
 * added to its output. */
static void shed_largest(struct bridge_clients *clients)
{
	uint64_t before = clients->shed;
	struct bridge_client *client;
	for (size_t threshold = OUTPUT_BYTES_MAX; threshold > 0 && sum_of(clients) > SHED_MAX; threshold /= 2) {
		TAILQ_FOREACH (client, &clients->all, all) {
			if (!client_is_dead(client) && !client->writing && size_of(client) >= threshold && sum_of(clients) > SHED_MAX)
				shed(client);
		}
	}
	report_shed(clients->shed - before, OUTPUT_BYTES_MAX, "unread replies, messages and subscriptions");
}

/* Adds the growth of the output buffer to the total; `before` is its previous capacity. This may close connections, including this
 * client's. */
static void client_count_growth(struct bridge_client *client, size_t before)
{
	struct bridge_clients *clients = client->clients;
	clients->output_bytes += client->out.capacity - before;
	if (sum_of(clients) > OUTPUT_BYTES_MAX)
		shed_largest(clients);
}

static size_t all_of(const struct bridge_client *client)
{
	return size_of(client) + client->in.capacity + stream_request_bytes(client->stream);
}

/* Closes the largest connections if the bridge's total memory exceeds its limit. Each pass closes the connections above a size
 * threshold, and then halves the threshold. */
static void clients_limit_memory(struct bridge_clients *clients)
{
	const size_t target = MEMORY_MAX - MEMORY_MAX / 8;
	uint64_t before = clients->shed;
	if (memory_used() <= MEMORY_MAX)
		return;
	for (size_t threshold = MEMORY_MAX; threshold > 0 && memory_used() > target; threshold /= 2) {
		struct bridge_client *next, *client = TAILQ_FIRST(&clients->all);
		for (; client != NULL && memory_used() > target; client = next) {
			next = TAILQ_NEXT(client, all);
			if (all_of(client) < threshold)
				continue;
			client_free(client);
			/* Free its subscriptions at once, or more connections would be closed than necessary. */
			(void)resp_sweep(clients->resp, UINT32_MAX);
			clients->shed++;
		}
	}
	report_shed(clients->shed - before, MEMORY_MAX, "requests and replies");
}

/* Output ----------------------------------------------------------------------------------------------- */

static size_t client_output_max(const struct bridge_client *client)
{
	if (client->clients->output_bytes >= OUTPUT_BYTES_SCARCE)
		return CLIENT_OUTPUT_MIN;
	return client->input_blocked ? CLIENT_PIPELINE_OUTPUT_MAX : CLIENT_OUTPUT_MAX;
}

static size_t get_capacity(const void *owner)
{
	const struct bridge_client *client = owner;
	size_t max = client_output_max(client);
	return client->out.len < max ? max - client->out.len : 0;
}

/* Callbacks from the engine ----------------------------------------------------------------------------- */

/* Returns false if nothing may be written to this connection any more. */
static bool begin_output(struct bridge_client *client, struct output *ret_output)
{
	*ret_output = (struct output){.pool = client->clients->options.pool, .buffer = &client->out};
	client->writing = client->state < CLIENT_CLOSING;
	return client->writing;
}

/* Accounts for the CPU work and the memory of the output that the codec has just written for the client. `read` is the number of bytes
 * that the codec read to produce this output. */
static void end_output(struct bridge_client *client, const struct output *output, const struct buffer *before, size_t read)
{
	client->clients->work += 1 + output->work + (uint32_t)((read + client->out.len - before->len) / ANSWER_BYTES_PER_WORK);
	client->writing = false;
	if (output->failed)
		client_kill(client);
	client_mark_dirty(client);
	if (client->out.capacity != before->capacity)
		client_count_growth(client, before->capacity);
}

/* Writes a reply to the output. A text that the bridge made itself is copied unchanged; the codec formats every other reply. */
static void emit(struct bridge_client *client, const struct answer *answer)
{
	struct output output;
	const struct buffer before = client->out;
	raft_assert(answer->kind != ANSWER_NONE);
	if (!begin_output(client, &output))
		return;
	if (answer->request_kind == REQUEST_LOCAL && answer->kind == ANSWER_TEXT)
		output_add(&output, answer->data, answer->size);
	else
		client->codec_state.codec->write(&client->codec_state, answer, &output);
	end_output(client, &output, &before, (size_t)answer->size + answer->body_size + answer->context_size);
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct bridge_client *client = owner;
	bool ends = answer->request_kind == REQUEST_WATCH && client->codec_state.codec->ends_with_watch;
	/* In some protocols the reply to a watch request ends the connection. While the bridge is stopping, it closes such a connection
	 * without sending that reply. */
	if (!ends || !client->clients->stopping)
		emit(client, answer);
	if (ends) {
		client_quit(client);
		client_mark_dirty(client);
	}
	if (answer->request_kind == REQUEST_HOLD)
		client_limit_silence(client);
	if (answer->request_kind != REQUEST_LOCAL && (client->in.len > 0 || (client->watched & EV_READ) == 0))
		client_mark_ready(client);
}

static void on_changed(void *owner, uint8_t form, const struct kv_event *event, uint64_t at)
{
	struct bridge_client *client = owner;
	struct output output;
	const struct buffer before = client->out;
	if (!begin_output(client, &output))
		return;
	client->codec_state.codec->change(&client->codec_state, form, event, at, &output);
	end_output(client, &output, &before, 0);
}

static void on_lost(void *owner, const struct line_problem *why)
{
	struct bridge_client *client = owner;
	/* Notify the client that it has lost a lock, unless it has quit and already got its last reply. */
	if (client->state == CLIENT_SERVING || !stream_is_idle(client->stream))
		emit(client, &(struct answer){.request_kind = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = why});
	client_quit(client);
}

static void on_ready(void *owner)
{
	client_continue(owner, ((struct bridge_client *)owner)->clients->now_ms);
}

static struct kv_user get_user(const void *owner)
{
	return ((const struct bridge_client *)owner)->user;
}

const struct stream_events clients_stream_events = {
	.answered = on_answered, .changed = on_changed, .lost = on_lost, .capacity = get_capacity, .ready = on_ready, .user = get_user};

/* The bridge's own replies ----------------------------------------------------------------------------- */

static void answer_local(struct bridge_client *client, struct answer answer)
{
	if (!stream_add_answer(client->stream, &answer))
		client_kill(client);
	else if (!stream_is_idle(client->stream))
		/* checks the memory limit of all connections, because a reply that was just queued in the stream takes memory */
		client_count_growth(client, client->out.capacity);
}

static struct answer local_text(const void *data, size_t size)
{
	raft_assert(size <= UINT32_MAX);
	return (struct answer){.request_kind = REQUEST_LOCAL, .kind = ANSWER_TEXT, .data = data, .size = (uint32_t)size};
}

/* Replies to a request with an error. `form` tells the codec how to format the reply, and is 0 if the request was rejected during parsing.
 */
static void reject(struct bridge_client *client, uint8_t form, struct line_problem problem)
{
	answer_local(client, (struct answer){.request_kind = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .form = form, .problem = &problem});
}

void client_push(struct bridge_client *client, const void *data, size_t size)
{
	const struct answer message = local_text(data, size);
	if (client_is_dead(client) || client->out.len <= client_output_max(client) + CLIENT_UNREAD_MAX) {
		emit(client, &message);
		return;
	}
	shed(client);
	service_log_lasting(LOG_WARNING, "clients-memory", NULL,
			    "closed the connection of a slow subscriber with more than %u MiB of unread messages",
			    CLIENT_UNREAD_MAX / 1024 / 1024);
}

/* Writing ---------------------------------------------------------------------------------------------- */

/* Writes as much output as the socket accepts. */
static void client_write(struct bridge_client *client)
{
	struct buffer *out = &client->out;
	bool was_full = stream_buffered_bytes(client->stream) >= get_capacity(client);
	raft_assert(!client_is_dead(client));
	while (out->len > 0) {
		ssize_t n = client_socket_send(client, out->bytes + out->at, out->len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
			break;
		if (n < 0 && (errno == EPIPE || errno == ECONNRESET)) {
			client_disconnected(client);
			client->peer = PEER_UNREACHABLE;
			n = out->len; /* only the output is discarded */
		}
		if (n <= 0) {
			client_kill(client);
			return;
		}
		raft_assert((size_t)n <= out->len);
		out->at += (uint32_t)n;
		out->len -= (uint32_t)n;
	}
	stream_resume(client->stream);
	client->input_blocked = client->input_blocked && out->len > 0;
	client->drained |= was_full && stream_buffered_bytes(client->stream) < get_capacity(client);
	short reads = client_may_read_ahead(client) ? EV_READ : client->watched & EV_READ;
	client_watch(client, (short)(reads | (out->len > 0 ? EV_WRITE : 0)));
	if (out->len == 0)
		release_output(client);
	if (client->in.len > 0 || ((client->watched & EV_READ) == 0 && !client_input_has_ended(client)))
		client_mark_ready(client);
}

/* Requests --------------------------------------------------------------------------------------------- */

static bool is_blocked(const struct bridge_client *client)
{
	return client->state != CLIENT_SERVING || (client->waits && !stream_is_idle(client->stream)) || !stream_accepts(client->stream);
}

static void handle_call(struct bridge_client *client, struct request_call *call, uint64_t now_ms)
{
	const struct key_space *space = client->codec_state.space;
	struct line_problem problem;
	if (call->kind == REQUEST_WATCH || call->kind == REQUEST_HOLD || call->kind == REQUEST_STATUS)
		client->clients->work += SPECIAL_REQUEST_WORK;
	if (!key_space_is_all(space) && !key_space_allows(space, call, &problem)) {
		if (problem.error == LINE_E_DENIED)
			client_log_rejection(client->fd, space->name, problem.text);
		reject(client, call->form, problem);
		return;
	}
	if (client->peer == PEER_UNREACHABLE && (call->kind == REQUEST_READ || call->kind == REQUEST_STALE)) {
		/* A read has no effect, so the members need not serve the backlog of a client that will never see the values. */
		reject(client, call->form, (struct line_problem){.error = LINE_E_BUSY, .text = "gone"});
		return;
	}
	if (!stream_submit(client->stream, call, space, client->read_ms, now_ms))
		reject(client, call->form, (struct line_problem){.error = LINE_E_BUSY, .text = CALL_NO_MEMORY_TEXT});
	if (call->kind == REQUEST_HOLD)
		client_limit_silence(client);
}

/* Handles complete requests until the client is blocked or has used up its budget for this event loop iteration. Returns the number of
 * bytes consumed. */
static size_t consume(struct bridge_client *client, uint8_t *bytes, size_t len, uint64_t now_ms)
{
	struct bridge_clients *clients = client->clients;
	struct codec_input input;
	size_t at = 0;
	client->partial = false;
	uint32_t work_max = (uint32_t)min_u64(clients->work + CONNECTION_WORK_BUDGET, clients->options.work_budget);
	while (at < len && clients->work < work_max && !client->partial && !is_blocked(client)) {
		if (stream_watches(client->stream) && client->codec_state.codec->ends_with_watch) {
			stream_end_watch(client->stream);
			return len;
		}
		input.consumed = input.work = 0;
		input.last = client->waits = false;
		client->codec_state.busy = !stream_is_idle(client->stream);
		int r = client->is_new ? codecs_read_first(client, bytes + at, len - at, &input)
				       : client->codec_state.codec->read(&client->codec_state, bytes + at, len - at, &input);
		raft_assert(input.consumed <= len - at);
		at += input.consumed;
		clients->work += 1 + (uint32_t)(input.consumed / BYTES_PER_WORK) + input.work;
		if (stream_watches(client->stream) && r != CODEC_MORE && r != CODEC_EMPTY)
			stream_end_watch(client->stream);
		switch ((enum codec_verdict)r) {
		case CODEC_MORE:
			client->partial = true;
			break;
		case CODEC_EMPTY:
			break;
		case CODEC_CALL:
			client->listener->requests++;
			handle_call(client, &input.call, now_ms);
			break;
		case CODEC_ANSWERED:
			answer_local(client, local_text(input.answer, input.answer_size));
			break;
		case CODEC_PROBLEM:
			reject(client, 0, input.problem);
			break;
		case CODEC_WAIT:
			raft_assert(input.consumed == 0);
			/* Parsing pauses until the client's earlier requests have ended. A watch request causes no pause, because new
			 * input from the client ends its watch. */
			client->waits = !stream_is_idle(client->stream);
			break;
		}
		if (input.last) {
			client_quit(client);
			client_mark_dirty(client);
		}
	}
	if (at < len && clients->work >= work_max)
		client_mark_ready(client);
	return at;
}

/* Input ------------------------------------------------------------------------------------------------ */

/* Reserves space for `size` more bytes in the client's own buffer. Returns false if out of memory, or if all connections together have too
 * much input. */
static bool reserve_input(struct bridge_client *client, size_t size)
{
	struct bridge_clients *clients = client->clients;
	size_t before = client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	bool grows = client->in.capacity - client->in.at - client->in.len < size;
	/* A client whose input buffer is empty may exceed the limit on the input of all clients. Such a buffer receives only the
	 * leftover of one socket read, at most SHARED_SIZE bytes. */
	if (grows && client->in.len > 0 && clients->input_bytes >= INPUT_BYTES_MAX)
		return false;
	if (!buffer_reserve(clients->options.pool, &client->in, size))
		return false;
	clients->input_bytes -= before;
	clients->input_bytes += client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	return true;
}

/* Copies the input that consume() left in the shared buffer to the client's own buffer. */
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
	release_input(client);
	client->in = rest;
}

static void consume_own(struct bridge_client *client, uint64_t now_ms)
{
	size_t n = consume(client, client->in.bytes + client->in.at, client->in.len, now_ms);
	raft_assert(n <= client->in.len);
	client->in.at += (uint32_t)n;
	client->in.len -= (uint32_t)n;
	if (client->in.len == 0)
		release_input(client);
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
		release_input(client);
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
	reject(client, 0, (struct line_problem){.error = LINE_E_BUSY, .text = CALL_NO_MEMORY_TEXT});
	codec_state->codec->skip(codec_state, client->in.bytes + client->in.at, client->in.len);
	release_input(client);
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

/* Most Redis clients write a whole pipeline before they read the first reply. If the bridge stopped reading, both sides would wait forever.
 * So the bridge reads such requests ahead and buffers them. Requests after QUIT are dropped. */
static bool client_may_read_ahead(const struct bridge_client *client)
{
	/* After the client's input buffer has filled up, the socket is read again only when the buffer is less than half full. This
	 * avoids many tiny reads. */
	size_t max = client->input_blocked ? CLIENT_AHEAD_MAX / 2 : CLIENT_AHEAD_MAX;
	bool keeps = client->codec_state.codec->writes_first && client->in.len < max;
	return client->out.len > 0 && !client_input_has_ended(client) && (keeps || client->state == CLIENT_QUITTING);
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
		release_input(client); /* after QUIT, all input is discarded */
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
			release_input(client);
		handle_end(client, n);
	} else if (client->state == CLIENT_SERVING) {
		in->len += (uint32_t)n;
		client->partial = client->late = false;
	}
	return true;
}

/* Resumes the connections with unread replies when a shortage of memory has ended. They may have more replies and input again. */
static void clients_resume_read_ahead(struct bridge_clients *clients)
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
	if (is_blocked(client)) {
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
		size_t consumed = consume(client, bytes, len, now_ms);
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
	if (client->in.len == 0 || !client->partial || is_blocked(client))
		return;
	/* The client's input has ended in the middle of a request. A stopping bridge sends no error for this, because the bridge itself
	 * stopped reading. */
	const char *text = client->codec_state.codec->unfinished;
	if (!client->clients->stopping && text != NULL)
		reject(client, 0, (struct line_problem){.error = LINE_E_BAD_REQUEST, .text = text});
	release_input(client);
}

/* Continues a connection: first the requests in its stream, then the input in its buffer. */
static void client_continue(struct bridge_client *client, uint64_t now_ms)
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
	end_if_abandoned(client);
	/* The socket is polled even if the client is blocked, because the bridge must notice the disconnect of a client that watches or
	 * holds a key. */
	client_watch(client, is_blocked(client) || client_input_has_ended(client) ? client->watched
										  : (short)((client->watched & EV_WRITE) | EV_READ));
	if (client_is_finished(client))
		client_mark_dirty(client);
}

/* All connections --------------------------------------------------------------------------------------- */

int clients_new(const struct clients_options *options, struct bridge_clients **ret_clients)
{
	struct bridge_clients *clients = memory_zero(1, sizeof *clients);
	if (clients == NULL)
		return -ENOMEM;
	raft_assert(options->connections_max > 0 && options->sockets->n > 0);
	clients->options = *options;
	TAILQ_INIT(&clients->all);
	TAILQ_INIT(&clients->ready);
	STAILQ_INIT(&clients->dirty);
	clients->shared = memory_get(SHARED_SIZE);
	if (clients->shared == NULL || !codecs_start(clients)) {
		memory_free(clients->shared);
		memory_free(clients);
		return -ENOMEM;
	}
	*ret_clients = clients;
	return 0;
}

struct bridge_clients *clients_free(struct bridge_clients *clients)
{
	if (clients == NULL)
		return NULL;
	client_notify_stop(clients);
	while (!TAILQ_EMPTY(&clients->all))
		client_free(TAILQ_FIRST(&clients->all));
	raft_assert(clients->n == 0 && clients->input_bytes == 0 && clients->output_bytes == 0);
	line_protocol_fini(&clients->line);
	resp_free(clients->resp);
	memory_free(clients->shared);
	memory_free(clients);
	return NULL;
}

uint32_t clients_count(const struct bridge_clients *clients)
{
	return clients->n;
}

uint32_t clients_work(const struct bridge_clients *clients)
{
	return clients->work;
}

struct clients_stats clients_get_stats(const struct bridge_clients *clients)
{
	return (struct clients_stats){
		.connections = clients->n,
		.connections_max = clients->options.connections_max,
		.accepted = clients->accepted,
		.input_bytes = clients->input_bytes,
		.input_bytes_max = INPUT_BYTES_MAX,
		.output_bytes = clients->output_bytes + engine_buffered_bytes(clients->options.engine) + resp_total_memory(clients->resp),
		.output_bytes_max = OUTPUT_BYTES_MAX,
		.memory_max = MEMORY_MAX,
		.shed = clients->shed,
		.redis = resp_get_stats(clients->resp),
	};
}

/* Event loop iterations -------------------------------------------------------------------------------- */

void clients_resume(struct bridge_clients *clients, uint64_t now_ms)
{
	struct client_queue ready = TAILQ_HEAD_INITIALIZER(ready);
	struct bridge_client *client;
	uint32_t input_work = clients->work;
	/* Only the connections that are ready now are resumed, so that no connection can monopolise an event loop iteration. They get a
	 * fresh work budget, because they would starve if new input used up the budget in every iteration. */
	TAILQ_CONCAT(&ready, &clients->ready, ready);
	clients->work = 0;
	clients->now_ms = now_ms;
	while ((client = TAILQ_FIRST(&ready)) != NULL && clients->work < clients->options.work_budget) {
		TAILQ_REMOVE(&ready, client, ready);
		client->is_ready = false;
		client_continue(client, now_ms);
	}
	TAILQ_CONCAT(&ready, &clients->ready, ready);
	TAILQ_CONCAT(&clients->ready, &ready, ready);
	client_notify_tick(clients, now_ms);
	gather_decide(clients, input_work + clients->work);
}

void clients_flush(struct bridge_clients *clients)
{
	struct bridge_client *client;
	while ((client = STAILQ_FIRST(&clients->dirty)) != NULL) {
		if (!client_is_dead(client))
			client_write(client);
		if (clients->stopping)
			client_socket_leave(client);
		if (client_is_dead(client) || client_is_finished(client)) {
			client_free(client);
			continue;
		}
		STAILQ_REMOVE(&clients->dirty, client, bridge_client, dirty);
		client->is_dirty = false;
	}
	gather_add_reply_work(clients);
	clients->leaving_bytes = clients->work = 0;
	clients_limit_memory(clients);
	clients_resume_read_ahead(clients);
}

bool clients_pending(const struct bridge_clients *clients)
{
	return !TAILQ_EMPTY(&clients->ready) || !STAILQ_EMPTY(&clients->dirty) || client_notify_pending(clients) || gather_pending(clients);
}
