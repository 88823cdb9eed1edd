/* Limits the memory of all connections together. */
#include "bridge/proxy/connections/internal.h"

#include "common/service/service.h"
#include "common/base/allocator.h"

#include <syslog.h>

/*
 * Two memory limits apply to all connections together. The first limit covers replies, messages, subscriptions and watched keys, and is
 * checked whenever they grow. The second limit covers all memory of the bridge (common/base/allocator.h), and is checked after each event
 * loop iteration. When either limit is exceeded, the connections that use most memory are closed.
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

void client_shed(struct bridge_client *client)
{
	struct bridge_clients *clients = client->clients;
	clients->leaving_bytes += stream_buffered_bytes(client->stream) + resp_client_memory(clients->resp, &client->codec_state);
	client_release_output(client);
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
				client_shed(client);
		}
	}
	report_shed(clients->shed - before, OUTPUT_BYTES_MAX, "unread replies, messages and subscriptions");
}

void client_count_growth(struct bridge_client *client, size_t before)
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

void clients_limit_memory(struct bridge_clients *clients)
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
