#include "bridge/agent/base/address.h"

#include "common/config/config.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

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

static bool is_loopback(struct ip_address ip)
{
	return ip.size == 4 ? ip.bytes[0] == IN_LOOPBACKNET : memcmp(ip.bytes, &in6addr_loopback, sizeof ip.bytes) == 0;
}

bool address_is_local(struct ip_address ip)
{
	struct ifaddrs *all;
	bool is_local = is_loopback(ip);
	if (is_local || ip.size == 0 || getifaddrs(&all) < 0)
		return is_local;
	for (const struct ifaddrs *interface = all; interface != NULL; interface = interface->ifa_next) {
		struct ip_address own = ip_of(interface->ifa_addr);
		is_local |= memcmp(&own, &ip, sizeof ip) == 0;
	}
	freeifaddrs(all);
	return is_local;
}

/* Returns the source address of the route to the endpoint, whose size is 0 if there is no route. Connecting a UDP socket makes the kernel
 * choose that route, and sends nothing. */
static struct ip_address source_towards(const char *endpoint, bool resolves_names)
{
	char host[CONFIG_ENDPOINT_MAX];
	struct addrinfo hints = {.ai_socktype = SOCK_DGRAM, .ai_flags = resolves_names ? 0 : AI_NUMERICHOST}, *targets;
	union ip_socket_address source = {.ipv6 = {0}};
	if (config_port_of(endpoint) == 0)
		return ip_address_parse("127.0.0.1");
	const char *start = endpoint + strlen("tcp://"), *port = strrchr(endpoint, ':');
	int brackets = start[0] == '[';
	(void)snprintf(host, sizeof host, "%.*s", (int)(port - start) - 2 * brackets, start + brackets);
	if (getaddrinfo(host, port + 1, &hints, &targets) != 0)
		return ip_of(NULL);
	int fd = socket(targets->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, targets->ai_addr, targets->ai_addrlen) == 0)
		(void)getsockname(fd, &source.any, &(socklen_t){sizeof source});
	if (fd >= 0)
		(void)close(fd);
	freeaddrinfo(targets);
	return ip_of(&source.any);
}

int address_detect(const char *config_path, bool resolves_names, char ret_address[INET6_ADDRSTRLEN], struct error_message *problem)
{
	char message[CONFIG_MESSAGE_SIZE] = "";
	struct config config;
	struct ip_address ip = {0};
	if (config_read(config_path, &config, config_collect, message) != 0)
		return error_set(problem, -EINVAL, "cannot find this host's address without --address: %s", message);
	/* A host's own name often resolves to 127.0.1.1, so a loopback address counts only if all members have one. */
	bool is_found = false, has_all_routes = true;
	for (unsigned k = 0; k < config.n_members && !is_found; k++) {
		ip = source_towards(config.members[k].client, resolves_names);
		has_all_routes &= ip.size > 0;
		is_found = ip.size > 0 && !is_loopback(ip);
	}
	if (!is_found && !has_all_routes)
		return error_set(problem, -ENETUNREACH,
				 "cannot find this host's address without --address: no route leads to a member in %s", config_path);
	(void)inet_ntop(ip.size == 4 ? AF_INET : AF_INET6, ip.bytes, ret_address, INET6_ADDRSTRLEN);
	return 0;
}
