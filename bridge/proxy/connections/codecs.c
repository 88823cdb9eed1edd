/* Connects the two codecs to the bridge. This file chooses the codec of a connection, and implements the Redis codec's callbacks. */
#include "bridge/proxy/connections/internal.h"

#include "common/service/service.h"

#include <syslog.h>

/* Chooses the Redis protocol if the input begins with an array, or with a Redis command in uppercase. Otherwise the connection keeps its
 * initial codec, that of the line protocol. */
int codecs_read_first(struct bridge_client *client, uint8_t *bytes, size_t len, struct codec_input *ret_input)
{
	size_t size = 0;
	while (ret_input->consumed < len && (bytes[ret_input->consumed] == '\r' || bytes[ret_input->consumed] == '\n'))
		ret_input->consumed++; /* empty lines are ignored in both protocols */
	if (ret_input->consumed > 0)
		return CODEC_EMPTY;
	while (size < len && bytes[size] != ' ' && bytes[size] != '\t' && bytes[size] != '\r' && bytes[size] != '\n')
		size++;
	bool is_redis = bytes[0] == '*' || resp_is_command(bytes, size, size == len);
	if (is_redis && bytes[0] != '*' && size == len)
		return CODEC_MORE;
	if (is_redis)
		client->codec_state.codec = resp_codec(client->clients->resp);
	client->is_new = false;
	return client->codec_state.codec->read(&client->codec_state, bytes, len, ret_input);
}

/* Callbacks of the Redis codec ------------------------------------------------------------------------ */

static void get_server_stats(void *arg, struct resp_server_stats *ret_stats)
{
	const struct bridge_clients *clients = arg;
	*ret_stats = (struct resp_server_stats){.connections = clients->n,
						.connections_max = clients->options.connections_max,
						.accepted = clients->accepted,
						.waiting = engine_get_stats(clients->options.engine).holds.waiting,
						.members = clients->options.config->n_members,
						.uptime_s = (clock_now_ms() - clients->started_ms) / 1000,
						.has_leader = engine_leader_id(clients->options.engine) != 0};
}

static void describe(void *arg, const struct codec_state *codec_state, struct resp_connection *ret_connection)
{
	const struct bridge_client *client =
		(const struct bridge_client *)(const void *)((const uint8_t *)codec_state - offsetof(struct bridge_client, codec_state));
	(void)arg;
	*ret_connection = (struct resp_connection){.unread = client->out.capacity, .idle_ms = clock_now_ms() - client->read_ms};
	if (client->is_tcp) {
		client_socket_address(client->fd, true, ret_connection->address);
		client_socket_address(client->fd, false, ret_connection->local_address);
	}
}

static void push(void *arg, struct codec_state *codec_state, const void *bytes, size_t size)
{
	(void)arg;
	client_push(client_of_codec(codec_state), bytes, size);
}

static void warn(enum resp_warning warning, const char *text)
{
	if (warning == RESP_WARNING_NUMSUB)
		service_log(LOG_WARNING, "redis-numsub", "%s", text);
	else
		service_log(LOG_WARNING, "redis-rejected", "%s", text);
}

const struct resp_rejection *clients_get_rejections(const struct bridge_clients *clients, uint32_t *ret_n)
{
	return resp_get_rejections(clients->resp, ret_n);
}

bool codecs_start(struct bridge_clients *clients)
{
	clients->started_ms = clock_now_ms();
	struct resp_options options = {.pool = clients->options.pool,
				       .random = clients->options.random,
				       .timeout_ms = clients->options.config->redis_timeout_ms,
				       .time_us = clock_wall_us,
				       .get_server_stats = get_server_stats,
				       .push = push,
				       .subscribe = client_notify_subscribe,
				       .describe = describe,
				       .warn = warn,
				       .applications = clients->options.applications,
				       .arg = clients,
				       .password = clients->options.redis_password};
	line_protocol_init(&clients->line);
	clients->line.is_redis_name = resp_is_command;
	clients->line.cluster_name = clients->options.config->cluster_name;
	clients->line.diagnose = clients->options.diagnose;
	clients->line.diagnose_arg = clients;
	clients->resp = resp_new(&options);
	return clients->resp != NULL;
}
