/* See client.h: bytes to requests, and when a connection must wait. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/base/assert.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

static const char no_memory_text[] = "the bridge is short of memory; the request was not executed, try again";

/* Waiting ---------------------------------------------------------------------------------------------- */

static bool is_full(const struct client *client)
{
	uint64_t reads = client->unanswered[GROUP_READS] + client->n_logged;
	if (client->n_requests >= CLIENT_REQUESTS_MAX || client->n_parked > 0 || client->n_logged >= CLIENT_LOGGED_MAX)
		return true;
	if (client->out.len + client->stash_bytes >= client_output_max(client))
		return true;
	/* Who has not read anything may be about to ask for a thousand of the largest values, and not to read them. */
	return reads >= CLIENT_READS_MIN &&
	       (client->estimate == 0 || reads * client->estimate >= CLIENT_VALUES_EXPECTED);
}

bool client_is_blocked(const struct client *client)
{
	return client->dead || client->quitting || client->held != NULL || (client->waits && client->head != NULL) ||
	       is_full(client) || !session_has_room(client->clients->options.session);
}

/* If it waits for what all share, it is woken when there is some. Otherwise one of its own answers wakes it. */
static void wait_for_room(struct client *client)
{
	struct clients *clients = client->clients;
	if (client->dead || client->list != LIST_NONE)
		return;
	if (!session_has_room(clients->options.session)) {
		client->list = LIST_STARVED;
		TAILQ_INSERT_TAIL(&clients->starved, client, waiting);
	} else if (client_waits_for_values(client, client->held)) {
		client->list = LIST_RETURNING;
		TAILQ_INSERT_TAIL(&clients->returning, client, waiting);
	}
}

/* Requests --------------------------------------------------------------------------------------------- */

static void submit(struct client *client, struct request *request, uint64_t now_ms)
{
	struct clients *clients = client->clients;
	if (request->client == NULL)
		client_append(client, request);
	request->expected_size = client_expected_size(client);
	client->deleting |= request->repeats;
	if (request->kind == REQUEST_HOLD) {
		client_limit_silence(client);
		client_hold(client, request);
		client_watch(client, client->watched); /* it may begin while nothing is read */
		return;
	}
	if (request->kind == REQUEST_WATCH) {
		client_watch_begin(client, request, now_ms);
		client_watch(client, client->watched);
		return;
	}
	if (session_submit(clients->options.session, request, request->since_ms, now_ms) == 0)
		return;
	request->answer = ANSWER_PROBLEM;
	request->problem = (struct line_problem){.error = LINE_E_BUSY, .text = no_memory_text};
	(void)clients_answered(&clients, request, NULL, 0); /* a problem always fits */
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
	struct request *request = request_new(client->clients->options.pool, call, space);
	if (request == NULL) {
		client_refuse(client, call, &(struct line_problem){.error = LINE_E_BUSY, .text = no_memory_text});
		return;
	}
	request->since_ms = client->read_ms;
	client_choose_way(client, request, now_ms);
	if (client_must_hold(client, request))
		client->held = request;
	else
		submit(client, request, now_ms);
}

/* Takes complete requests off the front as long as the client may go on, and returns how many bytes that were. With a long input the others
 * have their turn in between. */
static size_t consume(struct client *client, uint8_t *bytes, size_t len, uint64_t now_ms)
{
	struct codec_input input;
	size_t at = 0;
	client->partial = input.pauses = false;
	while (at < len && at < SHARED_SIZE && !client->partial && !input.pauses && !client_is_blocked(client)) {
		if (client->watching && client->speaker.codec->ends_with_watch) {
			client_watch_end(client);
			return len;
		}
		input.taken = 0;
		input.last = client->waits = false;
		client->speaker.busy = client->head != NULL;
		int r = client->speaker.codec->read(&client->speaker, bytes + at, len - at, &input);
		raft_assert(input.taken <= len - at);
		at += input.taken;
		if (client->watching && r != CODEC_MORE && r != CODEC_EMPTY)
			client_watch_end(client);
		switch ((enum codec_result)r) {
		case CODEC_MORE:
			client->partial = true;
			break;
		case CODEC_EMPTY:
			break;
		case CODEC_CALL:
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
			client->waits = client->head != NULL; /* else it was a watch, which has just ended */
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
	ssize_t n = recv(client->fd, bytes, room, 0);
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
	if (client_is_blocked(client)) {
		/* What waits here fails with what it waits for, and not after it: see set_deadline in session.c. */
		if (client->in.len == 0 && !client->late)
			client->read_ms = clock_now_ms();
		client->late = true;
		/* The watch ends only now, not when the wait began: most waits are over before there is more input. */
		if (!run_ahead(client))
			client_watch(client, client->watched & EV_WRITE);
		wait_for_room(client);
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
	ssize_t n = recv(client->fd, bytes + rest, room, 0); /* cheaper than read() */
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
	if ((client->in.len > 0 || client->held != NULL) && client_is_blocked(client))
		wait_for_room(client);
}

/* Going on --------------------------------------------------------------------------------------------- */

/* Asks again for values that there was no room for, first come first; as many as will fit by what answers were like. */
static void unpark(struct client *client, uint64_t now_ms)
{
	struct session *session = client->clients->options.session;
	size_t max = client_output_max(client);
	size_t used = client->out.len + client->stash_bytes;
	struct request *request = client->head;
	size_t n = used < max / 2 ? (max - used) / (client->estimate + 1) : 0;
	if (n == 0 && client->out.len < max / 2 && request != NULL && request->parked)
		n = 1; /* the next one in turn is always let through */
	for (; request != NULL && n > 0; request = request->next) {
		if (request->answer != ANSWER_NONE || request_group(request) != GROUP_READS)
			continue;
		n--; /* those on their way need their room too */
		if (!request->parked)
			continue;
		request->expected_size = client_expected_size(client);
		/* One that has failed by way of the log has had its time when there is no leader. */
		uint64_t read_ms = request->overtakes ? request->since_ms : now_ms;
		if (!session_has_room(session) || session_submit(session, request, read_ms, now_ms) < 0)
			return; /* later, with the next answer or when there is room */
		request->parked = request->overtakes = false;
		raft_assert(client->n_parked > 0);
		client->n_parked--;
	}
}

static void finish_input(struct client *client)
{
	if (client->in.len == 0 || !client->partial || client_is_blocked(client))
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
		if (client->held != NULL)
			client->held->since_ms = now_ms;
	}
	client->drained = false;
	client_free_stranded(client);
	if (client->n_parked > 0)
		unpark(client, now_ms);
	if (client->held != NULL && !client_must_hold(client, client->held) &&
	    session_has_room(client->clients->options.session)) {
		struct request *request = client->held;
		client->held = NULL;
		submit(client, request, now_ms);
	}
	if (client->in.len > 0)
		consume_own(client, now_ms);
	if (client->eof)
		finish_input(client);
	if (client_is_blocked(client) || (client->n_parked > 0 && !session_has_room(client->clients->options.session)))
		wait_for_room(client);
	else if (!client->eof)
		client_watch(client, (short)((client->watched & EV_WRITE) | EV_READ));
	if (client_is_finished(client))
		client_mark_dirty(client);
}
