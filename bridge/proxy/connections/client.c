/* Creates and frees one connection, and changes its state. */
#include "bridge/proxy/connections/internal.h"

#include "common/base/assert.h"
#include "common/base/allocator.h"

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

struct client_wait *client_wait_begin(struct client_waits *waits, struct bridge_client *client, uint64_t deadline_ms)
{
	struct client_wait *wait = memory_get(sizeof *wait);
	if (wait == NULL)
		return NULL;
	*wait = (struct client_wait){.client = client, .deadline_ms = deadline_ms};
	TAILQ_INSERT_TAIL(&waits->queue, wait, entry);
	waits->n++;
	return wait;
}

void client_wait_end(struct client_waits *waits, struct client_wait **wait)
{
	if (*wait == NULL)
		return;
	TAILQ_REMOVE(&waits->queue, *wait, entry);
	waits->n--;
	memory_free(*wait);
	*wait = NULL;
}

/* Connections ------------------------------------------------------------------------------------------ */

void client_watch(struct bridge_client *client, short what)
{
	if ((what & (EV_READ | EV_WRITE)) == 0)
		what = stream_watches(client->stream) || stream_holds(client->stream) ? WATCH_GONE : 0;
	if (client->watched == what || client->state >= CLIENT_REVOKED)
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

void client_revoke(struct bridge_client *client)
{
	(void)client_socket_watch(client, 0);
	client->watched = 0;
	client->state = CLIENT_REVOKED;
	client_release_output(client);
}

void client_end_if_abandoned(struct bridge_client *client)
{
	bool only_watches = stream_watches(client->stream) && client_input_has_ended(client) && client->in.len == 0;
	if (client->peer != PEER_CONNECTED && (only_watches || stream_queues_for_key(client->stream)))
		client_kill(client);
}

void client_disconnected(struct bridge_client *client)
{
	if (client->peer == PEER_CONNECTED)
		client->peer = PEER_GONE;
	client_end_if_abandoned(client);
}

bool client_is_finished(const struct bridge_client *client)
{
	if (client->state == CLIENT_CLOSING || client->state == CLIENT_REVOKED || client->out.len > 0 || !stream_is_idle(client->stream))
		return false;
	return client->state == CLIENT_QUITTING || (client_input_has_ended(client) && client->in.len == 0);
}

bool client_may_read_ahead(const struct bridge_client *client)
{
	/* After the client's input buffer has filled up, the socket is read again only when the buffer is less than half full. This
	 * avoids many tiny reads. */
	size_t max = client->input_blocked ? CLIENT_AHEAD_MAX / 2 : CLIENT_AHEAD_MAX;
	bool keeps = (client->codec_state.codec->writes_first && client->in.len < max) || client->in.len < client->stall.input_max;
	return client->out.len > 0 && client->login_wait == NULL && !client_input_has_ended(client) &&
	       (keeps || client->state == CLIENT_QUITTING);
}

void client_release_input(struct bridge_client *client)
{
	if (client->in.capacity > SHARED_REST_MAX)
		client->clients->input_bytes -= client->in.capacity;
	buffer_release(client->clients->options.pool, &client->in);
}

void client_release_output(struct bridge_client *client)
{
	client->clients->output_bytes -= client->out.capacity;
	buffer_release(client->clients->options.pool, &client->out);
}

void client_free(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	client_kill(client);
	if (client->codec_state.codec->end != NULL)
		client->codec_state.codec->end(&client->codec_state);
	stream_free(client->stream);
	client_wait_end(&clients->login_waits, &client->login_wait);
	client_wait_end(&clients->table_waits, &client->table_wait);
	if (client->is_ready)
		TAILQ_REMOVE(&clients->ready, client, ready);
	if (client->is_dirty)
		STAILQ_REMOVE(&clients->dirty, client, bridge_client, dirty);
	TAILQ_REMOVE(&clients->all, client, all);
	raft_assert(clients->n > 0);
	clients->n--;
	client->listener->n_connections--;
	client_release_input(client);
	client_release_output(client);
	client_socket_close(client);
	memory_free(client);
}

void client_copy_rights(struct bridge_client *client)
{
	client->codec_state.may_flush = client->listener->may_flush;
	client->codec_state.forbids_flush = client->listener->forbids_flush;
	client->codec_state.flush_advice = client->listener->flush_advice;
}

static void await_login(struct bridge_client *client)
{
	client->login_wait = client_wait_begin(&client->clients->login_waits, client, clock_now_ms() + LOGIN_TIMEOUT_MS);
	if (client->login_wait == NULL)
		client_kill(client);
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
	client->is_tcp = listener->redis;
	client->is_new = !listener->redis;
	client->codec_state = (struct codec_state){.codec = listener->redis ? resp_codec(clients->resp) : &clients->line.codec,
						   .space = &listener->space,
						   .guarded = listener->redis,
						   .by_password = listener->by_password};
	client_copy_rights(client);
	client->fd = fd;
	TAILQ_INSERT_TAIL(&clients->all, client, all);
	clients->n++;
	listener->n_connections++;
	clients->accepted++;
	client_watch(client, EV_READ);
	if (listener->by_password)
		await_login(client);
	return true;
}
