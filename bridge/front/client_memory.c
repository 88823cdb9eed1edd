/*
 * See client_internal.h: two limits for what all connections take together. One is for answers, messages, subscriptions and watched keys,
 * and holds at every moment. The other is for all memory (base/memory.h), and is restored after each turn. At either, the connections that
 * take the most end.
 */
#include "bridge/front/client_internal.h"

#include "bridge/base/memory.h"
#include "daemon/service/service.h"

#define SHED_MAX (OUTPUT_BYTES_MAX - OUTPUT_BYTES_MAX / 8) /* what is left after that */

static size_t size_of(const struct client *client)
{
	return client->out.capacity + stream_kept_bytes(client->stream) +
	       resp_kept_bytes(client->clients->resp, &client->speaker);
}

static size_t sum_of(const struct clients *clients)
{
	size_t kept = resp_all_kept_bytes(clients->resp) + engine_kept_bytes(clients->options.engine);
	return clients->output_bytes + (kept > clients->leaving_bytes ? kept - clients->leaving_bytes : 0);
}

/* Its answers go at once, the rest at the end of the turn. */
static void shed(struct client *client)
{
	struct clients *clients = client->clients;
	clients->leaving_bytes += stream_kept_bytes(client->stream) + resp_kept_bytes(clients->resp, &client->speaker);
	clients->output_bytes -= client->out.capacity;
	buffer_release(clients->options.pool, &client->out);
	clients->shed++;
	client_kill(client);
}

/* The largest; one that is being written to is left for later. */
static size_t find_largest(const struct clients *clients)
{
	const struct client *client;
	size_t largest = 0;
	TAILQ_FOREACH(client, &clients->all, all)
	{
		if (!client->dead && !client->writing && size_of(client) > largest)
			largest = size_of(client);
	}
	return largest;
}

/* Each round ends those that take more than half of what the largest one does: there are few rounds, however many connections there are. */
static void shed_largest(struct clients *clients)
{
	uint64_t before = clients->shed;
	size_t largest;
	while (sum_of(clients) > SHED_MAX && (largest = find_largest(clients)) > 0) {
		struct client *client;
		TAILQ_FOREACH(client, &clients->all, all)
		{
			if (!client->dead && !client->writing && size_of(client) > largest / 2 &&
			    sum_of(clients) > SHED_MAX)
				shed(client);
		}
	}
	service_log_lasting(4, "clients-memory", NULL,
			    "closed %llu connections: all together had %u MiB of unread answers, messages and "
			    "subscriptions, and these the most",
			    (unsigned long long)(clients->shed - before), OUTPUT_BYTES_MAX / 1024 / 1024);
}

void client_count_growth(struct client *client, size_t before)
{
	struct clients *clients = client->clients;
	clients->output_bytes += client->out.capacity - before;
	if (sum_of(clients) > OUTPUT_BYTES_MAX)
		shed_largest(clients);
}

static size_t all_of(const struct client *client)
{
	return size_of(client) + client->in.capacity + stream_request_bytes(client->stream);
}

/* In rounds, as shed_largest. The threshold halves, so small connections end last. */
void clients_limit_memory(struct clients *clients)
{
	const size_t target = MEMORY_MAX - MEMORY_MAX / 8;
	uint64_t before = clients->shed;
	if (memory_used() <= MEMORY_MAX)
		return;
	for (size_t threshold = MEMORY_MAX; threshold > 0 && memory_used() > target; threshold /= 2) {
		struct client *next, *client = TAILQ_FIRST(&clients->all);
		for (; client != NULL && memory_used() > target; client = next) {
			next = TAILQ_NEXT(client, all);
			if (all_of(client) < threshold)
				continue;
			client_free(client);
			clients->shed++;
		}
	}
	service_log_lasting(
		4, "clients-memory", NULL,
		"closed %llu connections: all together had %zu MiB of requests and answers, and these the most",
		(unsigned long long)(clients->shed - before), MEMORY_MAX / 1024 / 1024);
}

void client_shed_slow(struct client *client)
{
	shed(client);
	service_log_lasting(4, "clients-memory", NULL,
			    "closed a connection: it had more than %u MiB of messages that its client did not read",
			    CLIENT_UNREAD_MAX / 1024 / 1024);
}
