/* Finds the local address to which NAT forwards a public one, by connecting to the public address. */
#include "daemon/raftctl/local/nat.h"

#include "common/base/clock.h"
#include "common/host/fail.h"
#include "daemon/raftctl/local/hosts.h"
#include "daemon/raftctl/local/listen.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#define WAIT_S 3U
#define POLL_MS 100

union socket_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

bool nat_is_needed(const char *endpoint)
{
	static struct endpoint_addresses addresses;
	return endpoint_resolve_local(endpoint, &addresses) == -EADDRNOTAVAIL;
}

/* Returns a socket that listens at this port on all addresses, or a negative errno. */
static int open_listener(uint16_t port, bool has_ipv6)
{
	union socket_address address = {.v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};
	if (!has_ipv6)
		address.v4 = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
	int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
	    (!has_ipv6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int)) == 0) &&
	    bind(fd, &address.any, sizeof address) == 0 && listen(fd, SOMAXCONN) == 0)
		return fd;
	int r = -errno;
	(void)close(fd);
	return r;
}

/* Returns the address at which the connection has arrived, or "" if a member could not serve other hosts there. */
static struct fixed_string arrival_address(int fd)
{
	union socket_address address = {0};
	struct fixed_string text = {""};
	if (getsockname(fd, &address.any, &(socklen_t){sizeof address}) != 0 ||
	    (address.any.sa_family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&address.v6.sin6_addr)))
		return text;
	if (address.any.sa_family == AF_INET)
		(void)inet_ntop(AF_INET, &address.v4.sin_addr, text.text, sizeof text.text);
	else if (IN6_IS_ADDR_V4MAPPED(&address.v6.sin6_addr))
		(void)inet_ntop(AF_INET, &address.v6.sin6_addr.s6_addr32[3], text.text, sizeof text.text);
	else
		(void)inet_ntop(AF_INET6, &address.v6.sin6_addr, text.text, sizeof text.text);
	return endpoint_host_is_loopback(text.text) ? (struct fixed_string){""} : text;
}

/* The members of a cluster may connect meanwhile, so only the connection with the nonce counts. */
static bool await_nonce(int listener, uint64_t nonce, struct fixed_string *ret_address)
{
	bool has_arrived = false;
	const uint64_t end_ms = clock_ms(CLOCK_MONOTONIC) + (WAIT_S * 1000UL);
	while (!has_arrived && clock_ms(CLOCK_MONOTONIC) < end_ms) {
		uint64_t received = 0;
		(void)poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, POLL_MS);
		int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
		if (fd < 0)
			continue;
		has_arrived = setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 1}, sizeof(struct timeval)) == 0 &&
			      TEMP_FAILURE_RETRY(recv(fd, &received, sizeof received, MSG_WAITALL)) == sizeof received && received == nonce;
		*ret_address = arrival_address(fd);
		(void)close(fd);
	}
	return has_arrived;
}

/* Returns NULL if a connection to the endpoint arrives at the listener, and otherwise the reason why it does not. */
static const char *connect_to_self(const char *endpoint, int listener, struct fixed_string *ret_address)
{
	const char *why = NULL;
	uint64_t nonce;
	if (getrandom(&nonce, sizeof nonce, 0) != sizeof nonce)
		return strerror(errno);
	int fd = hosts_connect(endpoint, SOCK_STREAM, WAIT_S, &why);
	if (fd < 0)
		return why;
	if (send(fd, &nonce, sizeof nonce, MSG_NOSIGNAL) != sizeof nonce || !await_nonce(listener, nonce, ret_address))
		why = "another host or port accepts it";
	(void)close(fd);
	return why;
}

static int probe(const char *endpoint, bool has_ipv6, struct fixed_string *ret_address)
{
	char host[ENDPOINT_TEXT_SIZE];
	const uint16_t port = (uint16_t)config_port_of(endpoint);
	endpoint_get_host(endpoint, host);
	int listener = open_listener(port, has_ipv6);
	if (listener < 0)
		return ctl_fail(CTL_USAGE,
				"this host does not have the address %s, and cannot listen on port %u to test whether the address is "
				"forwarded to it: %s. Nothing was changed",
				host, port, strerror(-listener));
	const char *why = connect_to_self(endpoint, listener, ret_address);
	(void)close(listener);
	if (why == NULL)
		return CTL_OK;
	return ctl_fail(CTL_USAGE,
			"this host does not have the address %s, and a connection to port %u there does not come back to it: %s. Nothing "
			"was changed. Correct the address. Behind NAT, forward that port to the same port of this host, also for this "
			"host's own connections (hairpin NAT)",
			host, port, why);
}

/* One address is better than all, because the member then cannot start on a clone of its host. */
int nat_find_listen(const char *peer, const char *client, struct fixed_string *ret)
{
	struct fixed_string client_address = {""};
	const char *all = listen_all_addresses(client);
	const bool has_ipv6 = strcmp(all, LISTEN_ALL) == 0;
	CTL_TRY(probe(peer, has_ipv6, ret));
	CTL_TRY(probe(client, has_ipv6, &client_address));
	if (ret->text[0] == '\0' || strcmp(ret->text, client_address.text) != 0)
		*ret = string_format("%s", all);
	return CTL_OK;
}
