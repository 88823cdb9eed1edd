/* See client.h: what connections can speak, and what these codecs are told of the bridge. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/config/config.h"

#include <stddef.h>
#include <sys/random.h>

static void get_facts(void *arg, struct resp_facts *ret_facts)
{
	const struct clients *clients = arg;
	*ret_facts = (struct resp_facts){.connections = clients->n,
					 .connections_max = clients->options.connections_max,
					 .accepted = clients->accepted,
					 .waiting = clients_get_stats(clients).holds.waiting,
					 .members = clients->options.config->n_members,
					 .uptime_s = (clock_now_ms() - clients->started_ms) / 1000,
					 .has_leader = session_has_leader(clients->options.session)};
}

static size_t get_unread(void *arg, const struct speaker *speaker)
{
	const struct client *client =
		(const struct client *)(const void *)((const uint8_t *)speaker - offsetof(struct client, speaker));
	(void)arg;
	return client->out.capacity;
}

static void push(void *arg, struct speaker *speaker, const void *bytes, size_t size)
{
	struct client *client = (struct client *)(void *)((uint8_t *)speaker - offsetof(struct client, speaker));
	(void)arg;
	client_push(client, bytes, size);
}

bool codecs_start(struct clients *clients)
{
	clients->started_ms = clock_now_ms();
	struct resp_options options = {.pool = clients->options.pool,
				       .time_us = clock_wall_us,
				       .get_facts = get_facts,
				       .push = push,
				       .get_unread = get_unread,
				       .arg = clients,
				       .password = clients->options.sockets->redis_password};
	if (getrandom(&options.random, sizeof options.random, 0) != sizeof options.random)
		return false;
	clients->resp = resp_new(&options);
	if (clients->resp == NULL)
		return false;
	line_protocol_init(&clients->line);
	first_codec_init(&clients->first, &clients->line.codec, resp_codec(clients->resp));
	return true;
}

void codecs_stop(struct clients *clients)
{
	line_protocol_fini(&clients->line);
	clients->resp = resp_free(clients->resp);
}
