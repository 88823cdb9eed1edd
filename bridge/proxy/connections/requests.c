/* Parses a connection's input with its codec, and passes the requests to the engine. */
#include "bridge/proxy/connections/internal.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"

bool client_is_blocked(const struct bridge_client *client)
{
	return client->state != CLIENT_SERVING || client->table_wait != NULL || (client->waits && !stream_is_idle(client->stream)) ||
	       !stream_accepts(client->stream);
}

static void handle_call(struct bridge_client *client, struct request_call *call, uint64_t now_ms)
{
	const struct key_space *space = call->space != NULL ? call->space : client->codec_state.space;
	struct line_problem problem;
	if (call->kind == REQUEST_WATCH || call->kind == REQUEST_HOLD || call->kind == REQUEST_STATUS)
		client->clients->work += SPECIAL_REQUEST_WORK;
	if (!key_space_allows(space, call, &problem)) {
		if (problem.error == LINE_E_DENIED)
			client_log_rejection(client->fd, space->name, problem.text);
		client_reject(client, call, problem);
		return;
	}
	if (client->peer == PEER_UNREACHABLE && (call->kind == REQUEST_READ || call->kind == REQUEST_STALE)) {
		/* A read has no effect, so the members need not serve the backlog of a client that will never see the values. */
		client_reject(client, call, (struct line_problem){.error = LINE_E_BUSY, .text = "gone"});
		return;
	}
	if (!stream_submit(client->stream, call, space, client->read_ms, now_ms))
		client_reject(client, call, (struct line_problem){.error = LINE_E_BUSY, .text = CALL_NO_MEMORY_TEXT});
	if (call->kind == REQUEST_HOLD)
		client_limit_silence(client);
}

/* Ends the connection of a client that has sent too much without authenticating. `unfinished` is the size of its incomplete request. */
static void limit_unauthenticated(struct bridge_client *client, size_t consumed, size_t unfinished)
{
	static const char error[] = "-NOAUTH Authentication required.\r\n";
	client->login_wait->consumed += consumed;
	if (client->login_wait->consumed + unfinished <= LOGIN_BYTES_MAX)
		return;
	if (unfinished > 0)
		client_answer_text(client, error, strlen(error));
	client_quit(client);
	client_mark_dirty(client);
}

size_t client_consume(struct bridge_client *client, uint8_t *bytes, size_t len, uint64_t now_ms)
{
	struct bridge_clients *clients = client->clients;
	struct codec_input input;
	size_t at = 0;
	client->partial = false;
	uint32_t work_max = (uint32_t)min_u64(clients->work + CONNECTION_WORK_BUDGET, clients->options.work_budget);
	while (at < len && clients->work < work_max && !client->partial && !client_is_blocked(client)) {
		if (stream_watches(client->stream) && client->codec_state.codec->ends_with_watch) {
			stream_end_watch(client->stream);
			return len;
		}
		input.consumed = input.work = 0;
		input.last = client->waits = false;
		client->codec_state.busy = !stream_is_idle(client->stream);
		client->codec_state.holds = stream_holds(client->stream);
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
			client_answer_text(client, input.answer, input.answer_size);
			break;
		case CODEC_PROBLEM:
			client_reject(client, NULL, input.problem);
			break;
		case CODEC_WAIT:
			raft_assert(input.consumed == 0);
			/* Parsing pauses until the client's earlier requests have ended. A watch request causes no pause, because new
			 * input from the client ends its watch. */
			client->waits = !stream_is_idle(client->stream);
			break;
		}
		if (r != CODEC_WAIT)
			client->table_outcome = TABLE_NOT_AWAITED;
		if (client->login_wait != NULL)
			limit_unauthenticated(client, input.consumed, client->partial ? len - at : 0);
		if (input.last) {
			client_quit(client);
			client_mark_dirty(client);
		}
	}
	if (at < len && clients->work >= work_max)
		client_mark_ready(client);
	return at;
}
