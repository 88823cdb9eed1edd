/* Handles what the engine reports about a connection's requests. */
#include "bridge/proxy/connections/internal.h"

static void submit_follow_up(struct bridge_client *client)
{
	const struct request_call *call = client->codec_state.follow_up;
	client->codec_state.follow_up = NULL;
	if (!client_is_dead(client) && !stream_follow_up(client->stream, call, client->codec_state.space))
		client_kill(client);
}

static void on_answered(void *owner, const struct answer *answer)
{
	struct bridge_client *client = owner;
	bool ends = answer->request_kind == REQUEST_WATCH && client->codec_state.codec->ends_with_watch;
	/* In some protocols the reply to a watch request ends the connection. While the bridge is stopping, it closes such a connection
	 * without sending that reply. */
	if (!ends || !client->clients->stopping)
		client_emit(client, answer);
	if (client->codec_state.follow_up != NULL)
		submit_follow_up(client);
	if (ends) {
		client_quit(client);
		client_mark_dirty(client);
	}
	if (answer->request_kind == REQUEST_HOLD)
		client_limit_silence(client);
	if (answer->request_kind != REQUEST_LOCAL && (client->in.len > 0 || (client->watched & EV_READ) == 0))
		client_mark_ready(client);
}

static void on_lost(void *owner, const struct line_problem *why)
{
	struct bridge_client *client = owner;
	/* Notify the client that it has lost a lock, unless it has quit and already got its last reply. */
	if (client->state == CLIENT_SERVING || !stream_is_idle(client->stream))
		client_emit(client, &(struct answer){.request_kind = REQUEST_LOCAL, .kind = ANSWER_PROBLEM, .problem = why});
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

const struct stream_events clients_stream_events = {.answered = on_answered,
						    .changed = client_emit_change,
						    .lost = on_lost,
						    .capacity = client_output_capacity,
						    .ready = on_ready,
						    .user = get_user};
