/* See client.h: answers to bytes, which are written once a turn. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/base/assert.h"

#include <errno.h>

size_t client_output_max(const struct client *client)
{
	if (client->clients->output_bytes >= OUTPUT_BYTES_SCARCE)
		return CLIENT_OUTPUT_MIN;
	return client->stuffed ? CLIENT_STUFFED_OUTPUT : CLIENT_OUTPUT_MAX;
}

static size_t get_room(const void *owner)
{
	const struct client *client = owner;
	size_t max = client_output_max(client);
	return client->out.len < max ? max - client->out.len : 0;
}

/* What the engine tells -------------------------------------------------------------------------------- */

/* False: nothing is written to this connection any more. */
static bool begin_output(struct client *client, struct output *ret_output)
{
	*ret_output = (struct output){.pool = client->clients->options.pool, .buffer = &client->out};
	client->writing = !client->dead && !client->closing;
	return client->writing;
}

static void end_output(struct client *client, const struct output *output, size_t capacity_before)
{
	client->writing = false;
	if (output->failed)
		client_kill(client);
	client_mark_dirty(client);
	client_count_output(client, capacity_before);
}

/* A request that the codec answered itself has the answer's bytes; the codec writes all others. */
static void emit(struct client *client, const struct answer *answer)
{
	struct output output;
	size_t before = client->out.capacity;
	raft_assert(answer->kind != ANSWER_NONE);
	if (!begin_output(client, &output))
		return;
	if (answer->asked == REQUEST_LOCAL && answer->kind == ANSWER_TEXT)
		output_add(&output, answer->data, answer->size);
	else
		client->speaker.codec->write(&client->speaker, answer, &output);
	end_output(client, &output, before);
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct client *client = owner;
	bool ends = answer->asked == REQUEST_WATCH && client->speaker.codec->ends_with_watch;
	if (!ends || !client->clients->stopping) /* else the end of the connection says enough */
		emit(client, answer);
	if (ends) {
		client->quitting = true;
		client_mark_dirty(client);
	}
	if (answer->asked == REQUEST_HOLD)
		client_limit_silence(client);
	if (answer->asked != REQUEST_LOCAL && (client->in.len > 0 || (client->watched & EV_READ) == 0))
		client_mark_ready(client);
}

static void on_changed(void *owner, uint8_t form, const struct kv_event *event, uint64_t at)
{
	struct client *client = owner;
	struct output output;
	size_t before = client->out.capacity;
	if (!begin_output(client, &output))
		return;
	client->speaker.codec->change(&client->speaker, form, event, at, &output);
	end_output(client, &output, before);
}

static void on_lost(void *owner, const struct line_problem *why)
{
	struct client *client = owner;
	if (!client->quitting || !stream_is_idle(client->stream)) /* else it has had its last answer */
		emit(client, &(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = why});
	client->quitting = true;
}

static void on_ready(void *owner)
{
	client_continue(owner, clock_now_ms());
}

const struct stream_events clients_stream_events = {
	.answered = on_answered, .changed = on_changed, .lost = on_lost, .room = get_room, .ready = on_ready};

/* The bridge's own answers ----------------------------------------------------------------------------- */

static void answer_local(struct client *client, const struct answer *answer)
{
	if (!stream_add_answer(client->stream, answer))
		client_kill(client);
	else if (!stream_is_idle(client->stream))
		client_count_growth(client, client->out.capacity); /* the stream keeps the answer */
}

void client_answer(struct client *client, const void *data, size_t size)
{
	raft_assert(size <= UINT32_MAX);
	answer_local(
		client,
		&(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_TEXT, .data = data, .size = (uint32_t)size});
}

void client_answer_problem(struct client *client, const struct line_problem *problem)
{
	answer_local(client, &(struct answer){.asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = problem});
}

void client_push(struct client *client, const void *data, size_t size)
{
	if (!client->dead && client->out.len > client_output_max(client) + CLIENT_UNREAD_MAX)
		client_shed_slow(client); /* it would get messages for ever */
	else
		emit(client,
		     &(struct answer){
			     .asked = REQUEST_LOCAL, .kind = ANSWER_TEXT, .data = data, .size = (uint32_t)size});
}

void client_refuse(struct client *client, const struct request_call *call, const struct line_problem *problem)
{
	answer_local(client,
		     &(struct answer){
			     .asked = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .form = call->form, .problem = problem});
}

/* Writing ---------------------------------------------------------------------------------------------- */

void client_write(struct client *client)
{
	struct buffer *out = &client->out;
	bool was_full = stream_kept_bytes(client->stream) >= get_room(client);
	raft_assert(!client->dead);
	while (out->len > 0) {
		ssize_t n = client_socket_send(client, out->bytes + out->at, out->len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
			break;
		if (n <= 0) {
			client_kill(client);
			return;
		}
		raft_assert((size_t)n <= out->len);
		out->at += (uint32_t)n;
		out->len -= (uint32_t)n;
	}
	stream_resume(client->stream);
	client->stuffed = client->stuffed && out->len > 0;
	client->drained |= was_full && stream_kept_bytes(client->stream) < get_room(client);
	short reads = client_may_run_ahead(client) ? EV_READ : client->watched & EV_READ;
	client_watch(client, (short)(reads | (out->len > 0 ? EV_WRITE : 0)));
	if (out->len == 0 && out->bytes != NULL) {
		client->clients->output_bytes -= out->capacity;
		buffer_release(client->clients->options.pool, out);
	}
	if (client->in.len > 0 || ((client->watched & EV_READ) == 0 && !client->eof))
		client_mark_ready(client);
}
