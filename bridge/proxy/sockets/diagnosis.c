/* Writes the reply to `diagnose`, with a line for each TCP port and for each Redis command that was rejected recently. */
#include "bridge/proxy/sockets/diagnosis.h"

#include "bridge/proxy/connections/internal.h"
#include "bridge/proxy/sockets/tcp_listen.h"
#include "common/base/minmax.h"
#include "common/config/address.h"

#include <inttypes.h>
#include <stdio.h>

#define REMEMBER_MS (UINT64_C(25) * 3600 * 1000) /* A job that runs once a day is always reported. */
#define LINE_SIZE 256u

/* No word of the reply needs an escape, so double quotes suffice. */

static struct config_address_text format_or_off(const struct config_listen *address)
{
	return address->port != 0 ? config_address_format(address) : (struct config_address_text){"off"};
}

/* Writes the PORT line of the reply to `diagnose`, and returns its length. */
static size_t write_port(char *line, const char *setting, const struct config_listen *wanted, const struct socket_listener *listener,
			 const char *error)
{
	struct config_listen bound = {.port = 0};
	if (listener != NULL)
		(void)tcp_listen_get_address(listener->fd, &bound);
	(void)snprintf(line, LINE_SIZE, "PORT %s %s %s \"%.80s\"\n", setting, format_or_off(wanted).text, format_or_off(&bound).text,
		       error);
	return strlen(line);
}

static size_t write_rejection(char *line, const struct resp_rejection *rejection)
{
	const uint64_t now_us = clock_wall_us(), age_ms = (now_us - min_u64(now_us, rejection->last_us)) / 1000;
	if (rejection->last_us == 0 || age_ms >= REMEMBER_MS)
		return 0;
	(void)snprintf(line, LINE_SIZE, "REJECTED \"%s\" %" PRIu64 "\n", rejection->name, age_ms / 1000);
	return strlen(line);
}

const char *diagnosis_write_reply(void *arg)
{
	static char text[(RESP_REJECTIONS_MAX + 3) * LINE_SIZE];
	const struct bridge_clients *clients = arg;
	const struct sockets *sockets = clients->options.sockets;
	const struct config *config = sockets->config;
	char *end = text;
	end += write_port(end, "redis_listen", &config->redis_listen, sockets->redis_port, sockets->redis_port_error);
	end += write_port(end, "app_listen", &config->app_listen, sockets->app_port,
			  sockets->app_port_error != 0 ? strerror(sockets->app_port_error) : "");
	uint32_t n_rejections = 0;
	const struct resp_rejection *rejections = clients_get_rejections(clients, &n_rejections);
	for (uint32_t k = 0; k < n_rejections; k++)
		end += write_rejection(end, &rejections[k]);
	memcpy(end, "OK\n", sizeof "OK\n");
	return text;
}
