#include "common/config/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

socklen_t config_address_convert(const struct config_listen *listen, union config_socket_address *ret)
{
	memset(ret, 0, sizeof *ret);
	if (inet_pton(AF_INET, listen->host, &ret->v4.sin_addr) == 1) {
		ret->v4.sin_family = AF_INET;
		ret->v4.sin_port = htons(listen->port);
		return sizeof ret->v4;
	}
	if (inet_pton(AF_INET6, listen->host, &ret->v6.sin6_addr) == 1) {
		ret->v6.sin6_family = AF_INET6;
		ret->v6.sin6_port = htons(listen->port);
		return sizeof ret->v6;
	}
	return 0;
}

struct config_address_text config_address_format(const struct config_listen *listen)
{
	struct config_address_text ret;
	struct in6_addr v6;
	char host[CONFIG_LISTEN_HOST_MAX + 1];
	if (inet_pton(AF_INET6, listen->host, &v6) == 1 && inet_ntop(AF_INET6, &v6, host, sizeof host) != NULL)
		(void)snprintf(ret.text, sizeof ret.text, "[%s]:%u", host, listen->port);
	else
		(void)snprintf(ret.text, sizeof ret.text, "%s:%u", listen->host, listen->port);
	return ret;
}

bool config_address_is_same(const struct config_listen *a, const struct config_listen *b)
{
	return strcmp(config_address_format(a).text, config_address_format(b).text) == 0;
}

/* On Linux, the IPv6 wildcard also takes the port of all IPv4 addresses. */
static bool wildcard_includes(const struct config_listen *wildcard, const char *host)
{
	union config_socket_address address;
	if (config_address_convert(wildcard, &address) == 0)
		return false;
	if (address.any.sa_family == AF_INET6)
		return IN6_IS_ADDR_UNSPECIFIED(&address.v6.sin6_addr);
	return address.v4.sin_addr.s_addr == htonl(INADDR_ANY) && strchr(host, ':') == NULL;
}

bool config_address_includes(const struct config_listen *a, const struct config_listen *b)
{
	return a->port != 0 && a->port == b->port && (config_address_is_same(a, b) || wildcard_includes(a, b->host));
}

bool config_address_overlaps(const struct config_listen *a, const struct config_listen *b)
{
	return config_address_includes(a, b) || config_address_includes(b, a);
}

bool config_address_overlaps_endpoint(const struct config_listen *listen, const char *endpoint)
{
	struct config_listen other = {.port = (uint16_t)config_port_of(endpoint)};
	if (other.port == 0)
		return false;
	const char *host = endpoint + strlen("tcp://");
	const int bracket = host[0] == '[';
	(void)snprintf(other.host, sizeof other.host, "%.*s", (int)(strrchr(host, ':') - host) - 2 * bracket, host + bracket);
	return config_address_overlaps(listen, &other);
}
