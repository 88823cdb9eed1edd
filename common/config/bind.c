/* Parses the setting `listen`, for a member that others reach at an address which its host does not have, as behind NAT. */
#include "common/config/parse.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

const char *config_parse_address(const char *text, char ret[CONFIG_LISTEN_HOST_MAX + 3])
{
	char bare[CONFIG_LISTEN_HOST_MAX + 1];
	struct in6_addr address;
	size_t size = strlen(text);
	bool has_brackets = size > 2 && text[0] == '[' && text[size - 1] == ']';
	size -= has_brackets ? 2 : 0;
	if (size <= CONFIG_LISTEN_HOST_MAX) {
		memcpy(bare, text + has_brackets, size);
		bare[size] = '\0';
		bool is_v6 = inet_pton(AF_INET6, bare, &address) == 1;
		if (is_v6 || (!has_brackets && inet_pton(AF_INET, bare, &address) == 1)) {
			(void)snprintf(ret, CONFIG_LISTEN_HOST_MAX + 3, is_v6 ? "[%s]" : "%s", bare);
			return NULL;
		}
	}
	return "expected a numeric address of this host without a port, such as 10.0.0.5, or 0.0.0.0 for all its IPv4 addresses; the ports "
	       "are those of peer and client";
}

const char *config_bound_endpoint(const struct config_member *member, const char *endpoint, char buffer[CONFIG_ENDPOINT_MAX + 1])
{
	unsigned port = member->listen[0] != '\0' ? config_port_of(endpoint) : 0;
	if (port == 0)
		return endpoint;
	(void)snprintf(buffer, CONFIG_ENDPOINT_MAX + 1, "tcp://%s:%u", member->listen, port);
	return buffer;
}
