/* See client.h: bytes to requests, and when a connection must wait. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/base/assert.h"

#include <errno.h>
#include <string.h>

static const char no_memory_text[] = "the bridge is short of memory; the request was not executed, try again";

/* Requests --------------------------------------------------------------------------------------------- */

static bool is_blocked(const struct client *client)
{
	return client->dead || client->quitting || (client->waits && !stream_is_idle(client->stream)) ||
	       !stream_takes(client->stream);
}

static void take_call(struct client *client, struct request_call *call, uint64_t now_ms)
{
	const struct key_space *space = client->speaker.space;
	struct line_problem problem;
	if (!key_space_allows(space, call, &problem)) {
		if (problem.error == LINE_E_DENIED)
			client_report_refused(client->clients, client->fd, space->name, problem.text);
		client_refuse(client, call, &problem);
		return;
	}
	if (!stream_submit(client->stream, call, space, client->read_ms, now_ms))
		client_refuse(client, call, &(struct line_problem){.error = LINE_E_BUSY, .text = no_memory_text});
	if (call->kind == REQUEST_HOLD)
		client_limit_silence(client);
}

/* Takes complete requests off the front as long as the client may go on, and returns how many bytes that were. With a long input the others
 * have their turn in between. */
static size_t consume(struct client *client, uint8_t *bytes, size_t len, uint64_t now_ms)
{
	struct clients *clients = client->clients;
	struct codec_input input;
	size_t at = 0;
	client->partial = false;
	input.pauses = clients->work >= clients->options.turn_work;
	while (at < len && at < SHARED_SIZE && !client->partial && !input.pauses && !is_blocked(client)) {
		if (stream_watches(client->stream) && client->speaker.codec->ends_with_watch) {
			stream_end_watch(client->stream);
			return len;
		}
		input.taken = 0;
		input.last = client->waits = false;
		client->speaker.busy = !stream_is_idle(client->stream);
		int r = client->speaker.codec->read(&client->speaker, bytes + at, len - at, &input);
		raft_assert(input.taken <= len - at);
		at += input.taken;
		clients->work += 1 + (uint32_t)(input.taken / 4096) + (input.pauses ? CLIENTS_TURN_WORK / 4 : 0);
		if (stream_watches(client->stream) && r != CODEC_MORE && r != CODEC_EMPTY)
			stream_end_watch(client->stream);
		switch ((enum codec_result)r) {
		case CODEC_MORE:
			client->partial = true;
			break;
		case CODEC_EMPTY:
			break;
		case CODEC_CALL:
			client->clients->listeners[client->listener].requests++;
			take_call(client, &input.call, now_ms);
			break;
		case CODEC_ANSWERED:
			client_answer(client, input.answer, input.answer_size);
			break;
		case CODEC_PROBLEM:
			client_answer_problem(client, &input.problem);
			break;
		case CODEC_WAIT:
			raft_assert(input.taken == 0);
			client->waits = !stream_is_idle(client->stream); /* else it was a watch, which has just ended */
			break;
		}
		if (input.last) {
			client->quitting = true;
			client_mark_dirty(client);
		}
	}
	if (at < len && (input.pauses || at >= SHARED_SIZE))
		client_mark_ready(client);
	return at;
}

/* Input ------------------------------------------------------------------------------------------------ */

static void release_input(struct client *client)
{
	if (client->in.capacity > SHARED_REST_MAX)
		client->clients->input_bytes -= client->in.capacity;
	buffer_release(client->clients->options.pool, &client->in);
}

/* Room for size more bytes in the client's own buffer. False: no memory, or all connections together have too much. */
static bool reserve_input(struct client *client, size_t size)
{
	struct clients *clients = client->clients;
	size_t before = client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	bool grows = client->in.capacity - client->in.at - client->in.len < size;
	/* What one turn's reading leaves is always kept: it is not more than SHARED_SIZE. */
	if (grows && client->in.len > 0 && clients->input_bytes >= INPUT_BYTES_MAX)
		return false;
	if (!buffer_reserve(clients->options.pool, &client->in, size))
		return false;
	clients->input_bytes -= before;
	clients->input_bytes += client->in.capacity > SHARED_REST_MAX ? client->in.capacity : 0;
	return true;
}

/* Keeps what consume left in the shared buffer. */
static void keep_rest(struct client *client, const uint8_t *bytes, size_t len)
{
	raft_assert(client->in.bytes == NULL && len <= SHARED_SIZE);
	if (len == 0)
		return;
	if (!reserve_input(client, len)) {
		client_kill(client); /* complete requests may be in it: they cannot be dropped in silence */
		return;
	}
	memcpy(client->in.bytes, bytes, len);
	client->in.len = (uint32_t)len;
}

/* A small rest may wait for long. */
static void shrink_input(struct client *client)
{
	struct buffer rest = {0};
	if (!buffer_reserve(client->clients->options.pool, &rest, client->in.len))
		return;
	memcpy(rest.bytes, client->in.bytes + client->in.at, client->in.len);
	rest.len = client->in.len;
	release_input(client);
	client->in = rest;
}

static void consume_own(struct client *client, uint64_t now_ms)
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

/* Where to read to, behind the rest that is not consumed; a small rest moves to the shared buffer. */
static uint8_t *choose_buffer(struct client *client, size_t *ret_room)
{
	struct clients *clients = client->clients;
	size_t rest = client->in.len;
	if (rest <= SHARED_REST_MAX) {
		if (rest > 0)
			memcpy(clients->shared, client->in.bytes + client->in.at, rest);
		release_input(client);
		*ret_room = SHARED_SIZE - rest;
		return clients->shared;
	}
	if (!reserve_input(client, SHARED_SIZE))
		return NULL;
	*ret_room = client->in.capacity - client->in.at - rest;
	return client->in.bytes + client->in.at;
}

/* The request that is being read cannot be kept: it is answered now and skipped up to its end. */
static void give_request_up(struct client *client)
{
	struct speaker *speaker = &client->speaker;
	raft_assert(client->partial);
	client_answer_problem(client, &(struct line_problem){.error = LINE_E_BUSY, .text = no_memory_text});
	speaker->codec->skip(speaker, client->in.bytes + client->in.at, client->in.len);
	release_input(client);
}

static void take_end(struct client *client, ssize_t n)
{
	if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return;
	if (n < 0 || client_leaves_at_end(client)) {
		client_kill(client);
		return;
	}
	client->eof = true;
	client_watch(client, client->watched & EV_WRITE);
	client_mark_ready(client);
}

/* Most Redis clients write a whole pipeline before they read the first answer. If the bridge stopped reading, both sides would wait for ever.
 * So it reads these requests and keeps them. Requests after QUIT are dropped. */
bool client_may_run_ahead(const struct client *client)
{
	size_t max = client->stuffed ? CLIENT_AHEAD_MAX / 2 : CLIENT_AHEAD_MAX; /* then in large pieces */
	bool keeps = client->speaker.codec->writes_first && client->in.len < max;
	return client->out.len > 0 && !client->eof && (keeps || client->quitting);
}

/* Without this, clients that read only after their last request, and the bridge, would wait for each other. */
static void stuff(struct client *client)
{
	if (client->stuffed || !client->speaker.codec->writes_first)
		return;
	client->stuffed = client->drained = true;
	client_mark_ready(client);
}

/* False: nothing more is read before the client takes answers, or other clients need less memory. */
static bool run_ahead(struct client *client)
{
	struct clients *clients = client->clients;
	struct buffer *in = &client->in;
	uint8_t *bytes = clients->shared;
	size_t room = SHARED_SIZE;
	if ((client->watched & EV_WRITE) == 0)
		return false;
	if (!client_may_run_ahead(client)) {
		stuff(client);
		return false;
	}
	if (client->quitting) {
		release_input(client); /* nobody will serve this, nor what is read here */
	} else {
		if (clients->input_bytes >= INPUT_BYTES_AHEAD) {
			clients->holds_back = true;
			stuff(client);
			return false;
		}
		if (!reserve_input(client, SHARED_REST_MAX)) {
			client_kill(client);
			return true;
		}
		bytes = in->bytes + in->at + in->len;
		room = in->capacity - in->at - in->len;
	}
	ssize_t n = client_socket_receive(client, bytes, room);
	if (n <= 0) {
		if (in->len == 0)
			release_input(client);
		take_end(client, n);
	} else if (!client->quitting) {
		in->len += (uint32_t)n;
		client->partial = client->late = false;
	}
	return true;
}

void clients_let_run_ahead(struct clients *clients)
{
	struct client *client;
	bool was_scarce = clients->scarce;
	clients->scarce = clients->output_bytes >= OUTPUT_BYTES_SCARCE;
	if (was_scarce && !clients->scarce) {
		TAILQ_FOREACH(client, &clients->all, all)
		{
			if (!client->dead && client->out.len > 0)
				client_mark_ready(client); /* its answers may take more room again */
		}
	}
	if (!clients->holds_back || clients->input_bytes >= INPUT_BYTES_AHEAD)
		return;
	clients->holds_back = false;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (!client->dead && client->watched == EV_WRITE && client_may_run_ahead(client))
			client_watch(client, EV_READ | EV_WRITE);
	}
}

void client_readable(struct client *client)
{
	struct clients *clients = client->clients;
	if (client->dead || client->eof)
		return;
	if (is_blocked(client)) {
		/* What waits here fails with what it waits for, and not after it: see begins_ms in session.c. */
		if (client->in.len == 0 && !client->late)
			client->read_ms = clock_now_ms();
		client->late = true;
		/* The watch ends only now, not when the wait began: most waits are over before there is more input. */
		if (!run_ahead(client))
			client_watch(client, client->watched & EV_WRITE);
		return;
	}
	if (client->in.len > 0 && !client->partial) {
		client_mark_ready(client); /* it may go on, with what it has */
		return;
	}
	size_t room, rest = client->in.len;
	uint8_t *bytes = choose_buffer(client, &room);
	if (bytes == NULL) {
		give_request_up(client);
		return;
	}
	ssize_t n = client_socket_receive(client, bytes + rest, room);
	size_t len = rest + (n > 0 ? (size_t)n : 0);
	uint64_t now_ms = clock_now_ms();
	if (!client->late)
		client->read_ms = now_ms; /* no complete request was left from before */
	client->late = false;
	if (bytes == clients->shared) {
		size_t consumed = consume(client, bytes, len, now_ms);
		keep_rest(client, bytes + consumed, len - consumed);
	} else {
		client->in.len = (uint32_t)len;
		consume_own(client, now_ms);
	}
	if (n <= 0)
		take_end(client, n);
}

/* Going on --------------------------------------------------------------------------------------------- */

static void finish_input(struct client *client)
{
	if (client->in.len == 0 || !client->partial || is_blocked(client))
		return;
	/* What is left is cut off. When the bridge stops, the client may just not have come to the rest yet. */
	const char *text = client->speaker.codec->unfinished;
	if (!client->clients->stopping && text != NULL)
		client_answer_problem(client, &(struct line_problem){.error = LINE_E_BAD_REQUEST, .text = text});
	release_input(client);
}

void client_continue(struct client *client, uint64_t now_ms)
{
	if (client->dead)
		return;
	if (client->drained) {
		client->read_ms = now_ms;
		client->late = false;
	}
	client->drained = false;
	stream_resume(client->stream);
	if (client->in.len > 0)
		consume_own(client, now_ms);
	if (client->eof)
		finish_input(client);
	/* Also while nothing is read: a watch or a hold may have begun, which ends with the connection. */
	client_watch(client, is_blocked(client) || client->eof ? client->watched
							       : (short)((client->watched & EV_WRITE) | EV_READ));
	if (client_is_finished(client))
		client_mark_dirty(client);
}
