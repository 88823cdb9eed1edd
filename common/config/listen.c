/*
 * Places of which each member has its own: where metrics and health are served (config_parse_listen in parse.h).
 *
 * Metrics are served nowhere by default. A loopback address or a Unix socket stays on the host; anything else has to be asked for in
 * words that say what it means, as whoever connects is shown everything, and nothing is encrypted.
 */
#include "common/config/parse.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#define OPEN_PREFIX "open-to-network "
#define TCP_PREFIX "tcp://"
#define TEXT_MAX 256u

const char config_not_loopback[] = "this is not a loopback address: anyone who can connect can read everything that is served, without a "
				   "password or encryption. If you intend that, write: open-to-network tcp://address:port";

/* Replaces each %i. Returns NULL, or what is wrong. */
static const char *expand(const char *text, uint64_t id, char ret[TEXT_MAX])
{
	size_t len = 0;

	for (const char *at = text; *at != '\0'; at++) {
		if (*at != '%')
			ret[len++] = *at;
		else if (*++at != 'i')
			return "only 'i' may follow '%': it stands for the member's id";
		else if (id == 0)
			return "'%i' stands for a member's id, and cannot be used here";
		else
			len += (size_t)snprintf(ret + len, TEXT_MAX - len, "%llu", (unsigned long long)id);
		if (len >= TEXT_MAX)
			return "it is too long";
	}
	ret[len] = '\0';
	return NULL;
}

/* Takes host and port apart; the host is a numeric address. */
static const char *take_address(char *text, struct config_listen *listen, bool *ret_loopback)
{
	static const char form[] = "expected an address like tcp://127.0.0.1:7601 or tcp://[::1]:7601, with a numeric host";
	char *host = text, *colon = strrchr(text, ':');
	bool v6 = text[0] == '[';
	struct in_addr v4_address;
	struct in6_addr v6_address;
	uint64_t port;

	if (colon == NULL)
		return form;
	*colon = '\0';
	if (v6) {
		if (colon == text + 1 || colon[-1] != ']')
			return form;
		colon[-1] = '\0';
		host++;
	}
	if (strlen(host) > CONFIG_LISTEN_HOST_MAX)
		return form;
	if (v6 && inet_pton(AF_INET6, host, &v6_address) == 1)
		*ret_loopback = IN6_IS_ADDR_LOOPBACK(&v6_address);
	else if (!v6 && inet_pton(AF_INET, host, &v4_address) == 1)
		*ret_loopback = ntohl(v4_address.s_addr) >> 24 == IN_LOOPBACKNET;
	else
		return form;
	if (!config_parse_u64(colon + 1, 1, 65535, &port))
		return "the port must be a number from 1 to 65535";
	memcpy(listen->host, host, strlen(host) + 1);
	listen->port = (uint16_t)port;
	return NULL;
}

static const char *take_tcp(char *text, bool open, struct config_listen *listen)
{
	bool loopback = false;
	const char *why = take_address(text, listen, &loopback);

	if (why == NULL && !loopback && !open)
		return config_not_loopback;
	if (why == NULL && loopback && open)
		return "a loopback address is not open to the network: leave out 'open-to-network'";
	return why;
}

static const char *take_path(const char *text, struct config_listen *listen)
{
	const char *why = config_check_socket_path(text);

	if (why == NULL)
		memcpy(listen->path, text, strlen(text) + 1);
	return why;
}

const char *config_parse_listen(const char *text, uint64_t id, struct config_listen *ret)
{
	struct config_listen listen = {0};
	char expanded[TEXT_MAX];
	char *rest = expanded;
	const char *why = expand(text, id, expanded);

	if (why != NULL)
		return why;
	bool open = strncmp(rest, OPEN_PREFIX, strlen(OPEN_PREFIX)) == 0;
	if (open)
		rest += strlen(OPEN_PREFIX);
	if (strncmp(rest, TCP_PREFIX, strlen(TCP_PREFIX)) == 0)
		why = take_tcp(rest + strlen(TCP_PREFIX), open, &listen);
	else if (!open && rest[0] == '/')
		why = take_path(rest, &listen);
	else if (open || strcmp(rest, "off") != 0)
		why = "expected off, the absolute path of a socket, or tcp://127.0.0.1:port";
	if (why == NULL)
		*ret = listen;
	return why;
}
