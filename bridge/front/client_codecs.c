/* See client.h: what connections can speak, and what these codecs are told of the bridge. */
#include "bridge/front/client_internal.h"

#include "bridge/clock.h"
#include "daemon/config/config.h"

#include <stddef.h>

static void get_facts(void *arg, struct resp_facts *ret_facts)
{
	const struct clients *clients = arg;
	*ret_facts = (struct resp_facts){.connections = clients->n,
					 .connections_max = clients->options.connections_max,
					 .accepted = clients->accepted,
					 .waiting = engine_get_stats(clients->options.engine).holds.waiting,
					 .members = clients->options.config->n_members,
					 .uptime_s = (clock_now_ms() - clients->started_ms) / 1000,
					 .has_leader = engine_leader_id(clients->options.engine) != 0};
}

static void describe(void *arg, const struct speaker *speaker, struct resp_connection *ret_connection)
{
	const struct client *client =
		(const struct client *)(const void *)((const uint8_t *)speaker - offsetof(struct client, speaker));
	(void)arg;
	*ret_connection =
		(struct resp_connection){.unread = client->out.capacity, .idle_ms = clock_now_ms() - client->read_ms};
	if (client_is_remote(client)) {
		client_socket_address(client->fd, true, ret_connection->address);
		client_socket_address(client->fd, false, ret_connection->local_address);
	}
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
				       .random = clients->options.random,
				       .time_us = clock_wall_us,
				       .get_facts = get_facts,
				       .push = push,
				       .describe = describe,
				       .arg = clients,
				       .password = clients->options.sockets->redis_password};
	clients->resp = resp_new(&options);
	if (clients->resp == NULL)
		return false;
	line_protocol_init(&clients->line);
	clients->line.is_redis_name = resp_is_command;
	first_codec_init(&clients->first, &clients->line.codec, resp_codec(clients->resp));
	return true;
}

void codecs_stop(struct clients *clients)
{
	line_protocol_fini(&clients->line);
	clients->resp = resp_free(clients->resp);
}
