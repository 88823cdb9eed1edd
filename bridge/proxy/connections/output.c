/* Formats a connection's replies, buffers them, and writes them to the socket. */
#include "bridge/proxy/connections/internal.h"

#include "common/base/assert.h"
#include "common/service/service.h"

#include <errno.h>
#include <syslog.h>

static size_t client_output_max(const struct bridge_client *client)
{
	if (client->clients->output_bytes >= OUTPUT_BYTES_SCARCE)
		return CLIENT_OUTPUT_MIN;
	return client->input_blocked ? CLIENT_PIPELINE_OUTPUT_MAX : CLIENT_OUTPUT_MAX;
}

size_t client_output_capacity(const void *owner)
{
	const struct bridge_client *client = owner;
	size_t max = client_output_max(client);
	return client->out.len < max ? max - client->out.len : 0;
}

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

void client_emit(struct bridge_client *client, const struct answer *answer)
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

void client_emit_change(void *owner, uint8_t form, const struct kv_event *event, uint64_t at)
{
	struct bridge_client *client = owner;
	struct output output;
	const struct buffer before = client->out;
	if (!begin_output(client, &output))
		return;
	client->codec_state.codec->change(&client->codec_state, form, event, at, &output);
	end_output(client, &output, &before, 0);
}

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

void client_answer_text(struct bridge_client *client, const void *data, size_t size)
{
	answer_local(client, local_text(data, size));
}

void client_reject(struct bridge_client *client, const struct request_call *call, struct line_problem problem)
{
	struct answer answer = {.request_kind = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = &problem};
	if (call != NULL) {
		answer.form = call->form;
		answer.reply_type = call->reply_type;
	}
	answer_local(client, answer);
}

void client_push(struct bridge_client *client, const void *data, size_t size)
{
	const struct answer message = local_text(data, size);
	if (client_is_dead(client) || client->out.len <= client_output_max(client) + CLIENT_UNREAD_MAX) {
		client_emit(client, &message);
		return;
	}
	client_shed(client);
	service_log_lasting(LOG_WARNING, "clients-memory", NULL,
			    "closed the connection of a slow subscriber with more than %u MiB of unread messages",
			    CLIENT_UNREAD_MAX / 1024 / 1024);
}

/* Writing ---------------------------------------------------------------------------------------------- */

void client_write(struct bridge_client *client)
{
	struct buffer *out = &client->out;
	bool was_full = stream_buffered_bytes(client->stream) >= client_output_capacity(client);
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
		client->stall = (struct client_stall){0};
	}
	stream_resume(client->stream);
	client->input_blocked = client->input_blocked && out->len > 0;
	client->drained |= was_full && stream_buffered_bytes(client->stream) < client_output_capacity(client);
	short reads = client_may_read_ahead(client) ? EV_READ : client->watched & EV_READ;
	client_watch(client, (short)(reads | (out->len > 0 ? EV_WRITE : 0)));
	if (out->len == 0)
		client_release_output(client);
	if (client->in.len > 0 || ((client->watched & EV_READ) == 0 && !client_input_has_ended(client)))
		client_mark_ready(client);
}
