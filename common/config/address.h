/* Formats and compares the TCP address of a struct config_listen. */
#ifndef RAFT_KV_COMMON_CONFIG_ADDRESS_H
#define RAFT_KV_COMMON_CONFIG_ADDRESS_H

#include "common/config/config.h"

#include <netinet/in.h>

union config_socket_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

struct config_address_text {
	char text[CONFIG_LISTEN_HOST_MAX + sizeof "[]:65535"];
};

/* Returns the size of the socket address, or 0 if the host is not a numeric address. */
socklen_t config_address_convert(const struct config_listen *listen, union config_socket_address *ret);
/* Returns HOST:PORT, with an IPv6 host in brackets. All spellings of an address give the same text. */
struct config_address_text config_address_format(const struct config_listen *listen);
bool config_address_is_same(const struct config_listen *a, const struct config_listen *b);
/* Returns true if a socket at `a` also accepts the connections to `b`. */
bool config_address_includes(const struct config_listen *a, const struct config_listen *b);
/* Returns true if one host cannot listen at both addresses. */
bool config_address_overlaps(const struct config_listen *a, const struct config_listen *b);
/* Like config_address_overlaps, for a member's endpoint. A host name is not resolved, so it overlaps only with a wildcard address. */
bool config_address_overlaps_endpoint(const struct config_listen *listen, const char *endpoint);

#endif
