/* The set of all connections, and its part of each event loop iteration. */
#include "bridge/proxy/connections/internal.h"

#include "common/base/assert.h"
#include "common/base/minmax.h"
#include "common/base/allocator.h"

#include <errno.h>

int clients_new(const struct clients_options *options, struct bridge_clients **ret_clients)
{
	struct bridge_clients *clients = memory_zero(1, sizeof *clients);
	if (clients == NULL)
		return -ENOMEM;
	raft_assert(options->connections_max > 0);
	clients->options = *options;
	TAILQ_INIT(&clients->all);
	TAILQ_INIT(&clients->ready);
	STAILQ_INIT(&clients->dirty);
	TAILQ_INIT(&clients->login_waits.queue);
	TAILQ_INIT(&clients->table_waits.queue);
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

/* Returns the arrival time of the client's oldest unanswered request, or UINT64_MAX if it has none. */
static uint64_t waits_since_ms(const struct bridge_client *client)
{
	const bool has_input = client->in.len > 0 || client->late;
	return min_u64(stream_waits_since_ms(client->stream), has_input ? client->read_ms : UINT64_MAX);
}

/* No client library times out this early by default, so a shorter interruption, such as a leadership transfer, makes none of them resend. A
 * client that has left by then has only sent its requests without waiting for the replies. */
#define RESEND_AFTER_MS 500U

static bool has_waited_long(const struct bridge_clients *clients, uint64_t now_ms)
{
	for (const struct bridge_client *client = TAILQ_FIRST(&clients->all); client != NULL; client = TAILQ_NEXT(client, all))
		if (client->codec_state.codec->resends && now_ms - min_u64(waits_since_ms(client), now_ms) >= RESEND_AFTER_MS)
			return true;
	return false;
}

/* A Redis library that times out during a failover closes its connection, and sends the command again on a new one. So the writes of a
 * client that has left must not reach the new leader, which would apply them twice. The socket itself is asked, because the bridge does not
 * poll every waiting client, and the end of the input can follow requests that are still unread. */
static void drop_abandoned_writes(struct bridge_clients *clients, uint64_t now_ms)
{
	const uint64_t outage_ms = engine_take_failover(clients->options.engine);
	if (outage_ms == 0)
		return;
	const bool is_long = has_waited_long(clients, now_ms);
	for (struct bridge_client *client = TAILQ_FIRST(&clients->all); client != NULL; client = TAILQ_NEXT(client, all)) {
		/* A request's age counts from when the bridge read it. A pipelined request may have waited in the socket much longer, while
		 * earlier ones timed out. A connection that has had a timeout therefore always counts as having waited. */
		const bool has_waited = stream_has_timed_out(client->stream) || (is_long && waits_since_ms(client) <= outage_ms);
		if (client->codec_state.codec->resends && has_waited && client_socket_has_left(client))
			stream_drop_writes(client->stream);
	}
}

void clients_resume(struct bridge_clients *clients, uint64_t now_ms)
{
	struct client_queue ready = TAILQ_HEAD_INITIALIZER(ready);
	struct bridge_client *client;
	drop_abandoned_writes(clients, now_ms);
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
