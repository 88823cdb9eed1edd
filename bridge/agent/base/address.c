#include "bridge/agent/base/address.h"

#include "common/config/config.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#define PREFER_PUBLIC_SOURCE 2 /* This is IPV6_PREFER_SRC_PUBLIC of <linux/in6.h>, which the C library does not define. */

union ip_socket_address address_with_port(struct ip_address ip, uint16_t port)
{
	union ip_socket_address address = {.ipv6 = {.sin6_family = ip.size == 4 ? AF_INET : AF_INET6, .sin6_port = htons(port)}};
	if (ip.size == 4)
		memcpy(&address.ipv4.sin_addr, ip.bytes, 4);
	else
		memcpy(&address.ipv6.sin6_addr, ip.bytes, 16);
	return address;
}

static struct ip_address ip_of(const struct sockaddr *address)
{
	struct ip_address ip = {0};
	if (address != NULL && address->sa_family == AF_INET) {
		ip.size = 4;
		memcpy(ip.bytes, (const char *)address + offsetof(struct sockaddr_in, sin_addr), 4);
	} else if (address != NULL && address->sa_family == AF_INET6) {
		ip.size = 16;
		memcpy(ip.bytes, (const char *)address + offsetof(struct sockaddr_in6, sin6_addr), 16);
	}
	return ip;
}

bool address_is_loopback(struct ip_address ip)
{
	return ip.size == 4 ? ip.bytes[0] == IN_LOOPBACKNET : memcmp(ip.bytes, &in6addr_loopback, sizeof ip.bytes) == 0;
}

bool address_is_local(struct ip_address ip)
{
	struct ifaddrs *all;
	bool is_local = address_is_loopback(ip);
	if (is_local || ip.size == 0 || getifaddrs(&all) < 0)
		return is_local;
	for (const struct ifaddrs *interface = all; interface != NULL; interface = interface->ifa_next) {
		struct ip_address own = ip_of(interface->ifa_addr);
		is_local |= memcmp(&own, &ip, sizeof ip) == 0;
	}
	freeifaddrs(all);
	return is_local;
}

/* One search for a route through the list of members. */
struct route_search {
	bool resolves_names;
	int lookup_error; /* the last error of getaddrinfo, or 0 */
};

/* Connecting a UDP socket makes the kernel choose the route, and sends nothing. The result has the size 0 if there is no route. */
static struct ip_address source_of_route(const struct addrinfo *target)
{
	union ip_socket_address source = {.ipv6 = {0}};
	int fd = socket(target->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return ip_of(NULL);
	/* With privacy extensions, the kernel would prefer a temporary address, which expires and on which few services listen. */
	if (target->ai_family == AF_INET6)
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &(int){PREFER_PUBLIC_SOURCE}, sizeof(int));
	if (connect(fd, target->ai_addr, target->ai_addrlen) == 0)
		(void)getsockname(fd, &source.any, &(socklen_t){sizeof source});
	(void)close(fd);
	return ip_of(&source.any);
}

static struct ip_address source_towards(struct route_search *search, const char *endpoint)
{
	char host[CONFIG_ENDPOINT_MAX];
	struct addrinfo hints = {.ai_socktype = SOCK_DGRAM, .ai_flags = search->resolves_names ? 0 : AI_NUMERICHOST}, *targets;
	if (config_port_of(endpoint) == 0)
		return ip_address_parse("127.0.0.1");
	const char *start = endpoint + strlen("tcp://"), *port = strrchr(endpoint, ':');
	int brackets = start[0] == '[';
	(void)snprintf(host, sizeof host, "%.*s", (int)(port - start) - 2 * brackets, start + brackets);
	int r = getaddrinfo(host, port + 1, &hints, &targets);
	if (r != 0 && search->resolves_names)
		search->lookup_error = r;
	if (r != 0)
		return ip_of(NULL);
	struct ip_address source = source_of_route(targets);
	freeaddrinfo(targets);
	return source;
}

static int search_route(struct route_search *search, const char *config_path, char ret_address[INET6_ADDRSTRLEN],
			struct error_message *problem)
{
	char message[CONFIG_MESSAGE_SIZE] = "";
	struct config config;
	struct ip_address ip = {0};
	if (config_read(config_path, &config, config_collect, message) != 0)
		return error_set(problem, -EINVAL, "%s", message);
	/* A host's own name often resolves to 127.0.1.1, so a loopback address counts only if all members have one. */
	bool is_found = false, has_all_routes = true;
	for (unsigned k = 0; k < config.n_members && !is_found; k++) {
		ip = source_towards(search, config.members[k].client);
		has_all_routes &= ip.size > 0;
		is_found = ip.size > 0 && !address_is_loopback(ip);
	}
	if (is_found || has_all_routes) {
		(void)inet_ntop(ip.size == 4 ? AF_INET : AF_INET6, ip.bytes, ret_address, INET6_ADDRSTRLEN);
		return 0;
	}
	if (search->lookup_error != 0)
		return error_set(problem, -ENETUNREACH, "the name of a member in %s does not resolve: %s", config_path,
				 gai_strerror(search->lookup_error));
	return error_set(problem, -ENETUNREACH, "no route leads to a member in %s", config_path);
}

int address_detect_without_names(const char *config_path, char ret_address[INET6_ADDRSTRLEN])
{
	struct error_message problem;
	return search_route(&(struct route_search){.resolves_names = false}, config_path, ret_address, &problem);
}

int address_detect(const char *config_path, char ret_address[INET6_ADDRSTRLEN], struct error_message *problem)
{
	return search_route(&(struct route_search){.resolves_names = true}, config_path, ret_address, problem);
}
