/* See client.h: watching and ending connections. */
#include "bridge/front/client_internal.h"

#include "bridge/base/memory.h"
#include "daemon/base/assert.h"

#include <errno.h>

/* Lists ------------------------------------------------------------------------------------------------ */

void client_mark_ready(struct client *client)
{
	if (client->dead || client->is_ready)
		return;
	client->is_ready = true;
	TAILQ_INSERT_TAIL(&client->clients->ready, client, ready);
}

void client_mark_dirty(struct client *client)
{
	if (client->is_dirty)
		return;
	client->is_dirty = true;
	STAILQ_INSERT_TAIL(&client->clients->dirty, client, dirty);
}

/* Connections ------------------------------------------------------------------------------------------ */

void client_watch(struct client *client, short what)
{
	if ((what & (EV_READ | EV_WRITE)) == 0)
		what = stream_watches(client->stream) || stream_holds(client->stream) ? WATCH_GONE : 0;
	if (client->watched == what || client->dead)
		return;
	bool done = client_socket_watch(client, what);
	client->watched = done ? what : 0;
	if (!done)
		client_kill(client);
}

void client_kill(struct client *client)
{
	if (client->dead)
		return;
	(void)client_socket_watch(client, 0);
	client->watched = 0;
	client->dead = true;
	client_mark_dirty(client);
}

bool client_is_finished(const struct client *client)
{
	if (client->closing || client->out.len > 0 || !stream_is_idle(client->stream))
		return false;
	return client->quitting || (client->eof && client->in.len == 0);
}

void client_free(struct client *client)
{
	struct clients *clients = client->clients;
	client_kill(client);
	if (client->speaker.codec->end != NULL)
		client->speaker.codec->end(&client->speaker);
	stream_free(client->stream);
	if (client->is_ready)
		TAILQ_REMOVE(&clients->ready, client, ready);
	if (client->is_dirty)
		STAILQ_REMOVE(&clients->dirty, client, client, dirty);
	TAILQ_REMOVE(&clients->all, client, all);
	raft_assert(clients->n > 0);
	clients->n--;
	clients->listeners[client->listener].n--;
	if (client->in.capacity > SHARED_REST_MAX)
		clients->input_bytes -= client->in.capacity;
	clients->output_bytes -= client->out.capacity;
	buffer_release(clients->options.pool, &client->in);
	buffer_release(clients->options.pool, &client->out);
	client_socket_close(client);
	memory_free(client);
}

bool client_new(struct listener *listener, int fd)
{
	struct clients *clients = listener->clients;
	struct client *client = memory_zero(1, sizeof *client);
	if (client != NULL)
		client->stream = stream_new(clients->options.engine, client);
	if (client == NULL || client->stream == NULL) {
		memory_free(client);
		return false;
	}
	client->clients = clients;
	client->listener = (uint8_t)(listener - clients->listeners);
	client->speaker =
		(struct speaker){.codec = listener->place->redis ? resp_codec(clients->resp) : &clients->first.codec,
				 .space = &listener->place->space,
				 .guarded = listener->place->redis,
				 .may_flush = listener->place->may_flush};
	client->fd = fd;
	TAILQ_INSERT_TAIL(&clients->all, client, all);
	clients->n++;
	listener->n++;
	clients->accepted++;
	client_watch(client, EV_READ);
	return true;
}

/* All connections --------------------------------------------------------------------------------------- */

int clients_new(const struct clients_options *options, struct clients **ret_clients)
{
	struct clients *clients = memory_zero(1, sizeof *clients);
	if (clients == NULL)
		return -ENOMEM;
	raft_assert(options->connections_max > 0 && options->sockets->n > 0);
	clients->options = *options;
	TAILQ_INIT(&clients->all);
	TAILQ_INIT(&clients->ready);
	STAILQ_INIT(&clients->dirty);
	clients->shared = memory_get(SHARED_SIZE);
	if (clients->shared == NULL || !codecs_start(clients) || !listeners_start(clients)) {
		codecs_stop(clients);
		memory_free(clients->shared);
		memory_free(clients);
		return -ENOMEM;
	}
	*ret_clients = clients;
	return 0;
}

struct clients *clients_free(struct clients *clients)
{
	if (clients == NULL)
		return NULL;
	client_notify_stop(clients);
	while (!TAILQ_EMPTY(&clients->all))
		client_free(TAILQ_FIRST(&clients->all));
	raft_assert(clients->n == 0 && clients->input_bytes == 0 && clients->output_bytes == 0);
	listeners_stop(clients);
	memory_free(clients->listeners);
	codecs_stop(clients);
	memory_free(clients->shared);
	memory_free(clients);
	return NULL;
}

uint32_t clients_count(const struct clients *clients)
{
	return clients->n;
}

struct clients_stats clients_get_stats(const struct clients *clients)
{
	return (struct clients_stats){
		.connections = clients->n,
		.connections_max = clients->options.connections_max,
		.accepted = clients->accepted,
		.input_bytes = clients->input_bytes,
		.input_bytes_max = INPUT_BYTES_MAX,
		.output_bytes = clients->output_bytes + engine_kept_bytes(clients->options.engine) +
				resp_all_kept_bytes(clients->resp),
		.output_bytes_max = OUTPUT_BYTES_MAX,
		.shed = clients->shed,
		.redis = resp_get_stats(clients->resp),
	};
}

/* Turns ------------------------------------------------------------------------------------------------ */

void clients_resume(struct clients *clients, uint64_t now_ms)
{
	struct client_queue ready = TAILQ_HEAD_INITIALIZER(ready);
	struct client *client;
	/* Those that become ready by this are left for the next turn: none can keep the others waiting. Connections that have waited get a
	 * budget of their own, or new input would always use it up before them. */
	TAILQ_CONCAT(&ready, &clients->ready, ready);
	clients->work = 0;
	while ((client = TAILQ_FIRST(&ready)) != NULL && clients->work < clients->options.turn_work) {
		TAILQ_REMOVE(&ready, client, ready);
		client->is_ready = false;
		client_continue(client, now_ms);
	}
	TAILQ_CONCAT(&ready, &clients->ready, ready);
	TAILQ_CONCAT(&clients->ready, &ready, ready);
	client_notify_turn(clients, now_ms);
}

void clients_flush(struct clients *clients)
{
	struct client *client;
	while ((client = STAILQ_FIRST(&clients->dirty)) != NULL) {
		if (!client->dead)
			client_write(client);
		if (clients->stopping)
			client_socket_leave(client);
		if (client->dead || client_is_finished(client)) {
			client_free(client);
			continue;
		}
		STAILQ_REMOVE(&clients->dirty, client, client, dirty);
		client->is_dirty = false;
	}
	clients->leaving_bytes = clients->work = 0;
	clients_limit_memory(clients);
	clients_let_run_ahead(clients);
}

bool clients_pending(const struct clients *clients)
{
	return !TAILQ_EMPTY(&clients->ready) || !STAILQ_EMPTY(&clients->dirty) || client_notify_pending(clients);
}
