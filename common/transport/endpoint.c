/* Parses, checks and resolves endpoints. endpoint.h describes the interface. */
#include "common/transport/endpoint.h"

#include "common/base/assert.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define TCP "tcp://"
#define IPC "ipc://"

/* Parsing ----------------------------------------------------------------------------------------------- */

static bool has_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Checks "host:port". libzmq would accept a wrong port, and try to connect in the background forever. */
static int check_tcp(const char *address)
{
	const char *colon = strrchr(address, ':');
	unsigned long port = 0;

	if (colon == NULL || colon == address || strlen(address) + sizeof(TCP) > ENDPOINT_TEXT_SIZE || strchr(address, ';') != NULL)
		return -EINVAL; /* ';' is rejected too, because libzmq would take the text before it as a source address */
	size_t digits = strspn(colon + 1, "0123456789");
	if (digits == 0 || digits > 5 || colon[1 + digits] != '\0')
		return -EINVAL;
	for (size_t k = 1; k <= digits; k++)
		port = port * 10 + (unsigned long)(colon[k] - '0');
	return port >= 1 && port <= UINT16_MAX ? 0 : -EINVAL;
}

/* Rejects libzmq's other transports, such as inproc and pgm: raft.conf must not switch them on. */
int endpoint_check(const char *endpoint)
{
	if (has_prefix(endpoint, TCP))
		return check_tcp(endpoint + strlen(TCP));
	if (!has_prefix(endpoint, IPC))
		return -EPROTONOSUPPORT;
	const char *path = endpoint + strlen(IPC);
	/* An ipc path must be absolute. libzmq's '@' (abstract) and '*' (wildcard) forms have no path that file permissions could
	 * protect. */
	if (path[0] != '/')
		return -EINVAL;
	return strlen(path) >= sizeof(((struct sockaddr_un *)NULL)->sun_path) ? -ENAMETOOLONG : 0;
}

/* Copies the host of a valid tcp endpoint to ret_host, without brackets. Returns the endpoint's port. */
static const char *split_tcp(const char *endpoint, char ret_host[ENDPOINT_TEXT_SIZE])
{
	const char *host = endpoint + strlen(TCP);
	const char *colon = strrchr(host, ':');
	size_t len = (size_t)(colon - host);

	raft_assert(colon != NULL && len > 0 && len < ENDPOINT_TEXT_SIZE);
	if (len > 2 && host[0] == '[' && host[len - 1] == ']') {
		host++;
		len -= 2;
	}
	memcpy(ret_host, host, len);
	ret_host[len] = '\0';
	return colon + 1;
}

void endpoint_get_host(const char *endpoint, char ret_host[ENDPOINT_TEXT_SIZE])
{
	ret_host[0] = '\0';
	if (has_prefix(endpoint, TCP))
		(void)split_tcp(endpoint, ret_host);
}

bool endpoint_host_is_loopback(const char *host)
{
	struct in_addr v4;

	return host[0] == '\0' || strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
	       (inet_pton(AF_INET, host, &v4) == 1 && ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET);
}

bool endpoint_has_name(const char *endpoint)
{
	char host[ENDPOINT_TEXT_SIZE];
	struct in_addr v4;

	if (!has_prefix(endpoint, TCP))
		return false;
	(void)split_tcp(endpoint, host);
	return strchr(host, ':') == NULL && strcmp(host, "*") != 0 && inet_pton(AF_INET, host, &v4) != 1;
}

/* Addresses ----------------------------------------------------------------------------------------------- */

static void add(struct endpoint_addresses *addresses, const char *endpoint)
{
	for (unsigned k = 0; k < addresses->n; k++)
		if (strcmp(addresses->endpoints[k], endpoint) == 0)
			return; /* a hosts file may list an address twice */
	if (addresses->n < ENDPOINT_ADDRESSES_MAX)
		memcpy(addresses->endpoints[addresses->n++], endpoint, strlen(endpoint) + 1);
}

static void add_address(struct endpoint_addresses *addresses, const struct addrinfo *found, const char *port)
{
	char address[NI_MAXHOST], endpoint[ENDPOINT_TEXT_SIZE];

	if (getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof(address), NULL, 0, NI_NUMERICHOST) != 0)
		return;
	int n = snprintf(endpoint, sizeof(endpoint), found->ai_family == AF_INET6 ? TCP "[%s]:%s" : TCP "%s:%s", address, port);
	if (n > 0 && (size_t)n < sizeof(endpoint))
		add(addresses, endpoint);
}

static int look_up(const char *endpoint, struct addrinfo **ret_found, const char **ret_port)
{
	char host[ENDPOINT_TEXT_SIZE];
	const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};

	*ret_port = split_tcp(endpoint, host);
	switch (getaddrinfo(host, *ret_port, &hints, ret_found)) {
	case 0:
		return 0;
	case EAI_AGAIN:
		return -EAGAIN;
	case EAI_MEMORY:
		return -ENOMEM;
	default:
		return -ENODEV;
	}
}

int endpoint_resolve(const char *endpoint, struct endpoint_addresses *ret)
{
	struct addrinfo *found;
	const char *port;

	raft_assert(endpoint_check(endpoint) == 0 && has_prefix(endpoint, TCP));
	int r = look_up(endpoint, &found, &port);
	if (r < 0)
		return r;
	ret->n = 0;
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
		add_address(ret, at, port);
	freeaddrinfo(found);
	return ret->n > 0 ? 0 : -ENODEV;
}

/* Listening ----------------------------------------------------------------------------------------------- */

/* Returns 0 if a process listens at the path. */
static int try_path(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	raft_assert(strlen(path) < sizeof(address.sun_path));
	memcpy(address.sun_path, path, strlen(path));
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	int r = connect(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 ? -errno : 0;
	(void)close(fd); /* nothing was sent */
	return r;
}

/* Before it binds, libzmq removes any file at an ipc path, even a socket that another process serves. So the path is checked first. */
static int check_path_free(const char *path)
{
	struct stat st;

	if (lstat(path, &st) < 0)
		return errno == ENOENT ? 0 : -errno;
	if (!S_ISSOCK(st.st_mode))
		return -EEXIST;
	int r = try_path(path);
	if (r == 0 || r == -EAGAIN) /* EAGAIN: the listener's backlog is full */
		return -EADDRINUSE;
	return r == -ECONNREFUSED || r == -ENOENT ? 0 : r;
}

/* Tests whether the address can be bound. The test socket never listens or connects, so the port is free again as soon as it is closed. */
static int try_address(const struct addrinfo *found)
{
	static const int on = 1;
	int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return errno == EAFNOSUPPORT ? -EADDRNOTAVAIL : -errno;
	/* SO_REUSEADDR is set because libzmq sets it, so that this test behaves like the real bind. */
	int r = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (r == 0 && found->ai_family == AF_INET6)
		r = setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on));
	if (r == 0)
		r = bind(fd, found->ai_addr, found->ai_addrlen);
	r = r < 0 ? -errno : 0;
	(void)close(fd); /* nothing was sent */
	return r;
}

static bool is_link_local(const struct addrinfo *found)
{
	struct sockaddr_in6 v6;

	if (found->ai_family != AF_INET6)
		return false;
	memcpy(&v6, found->ai_addr, sizeof(v6));
	return IN6_IS_ADDR_LINKLOCAL(&v6.sin6_addr);
}

/* Adds the addresses that belong to this machine: either the link-local addresses, or all others. */
static int add_local(const struct addrinfo *found, const char *port, bool link_local, struct endpoint_addresses *ret)
{
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
		if (is_link_local(at) != link_local)
			continue;
		int r = try_address(at);
		if (r == 0)
			add_address(ret, at, port);
		else if (r != -EADDRNOTAVAIL && r != -EINVAL) /* EINVAL: a link-local address without an interface */
			return r;
	}
	return 0;
}

int endpoint_resolve_local(const char *endpoint, struct endpoint_addresses *ret)
{
	struct addrinfo *found;
	const char *port;

	ret->n = 0;
	int r = endpoint_check(endpoint);
	if (r == 0 && has_prefix(endpoint, IPC))
		r = check_path_free(endpoint + strlen(IPC));
	if (r < 0)
		return r;
	if (!has_prefix(endpoint, TCP)) {
		add(ret, endpoint);
		return 0;
	}
	r = look_up(endpoint, &found, &port);
	if (r < 0)
		return r;
	r = add_local(found, port, false, ret);
	if (r == 0 && ret->n == 0)
		r = add_local(found, port, true, ret);
	freeaddrinfo(found);
	return r == 0 && ret->n == 0 ? -EADDRNOTAVAIL : r;
}

bool endpoint_is_loopback(const struct endpoint_addresses *addresses)
{
	char host[ENDPOINT_TEXT_SIZE];

	for (unsigned k = 0; k < addresses->n; k++) {
		endpoint_get_host(addresses->endpoints[k], host);
		if (host[0] == '\0' || !endpoint_host_is_loopback(host))
			return false;
	}
	return addresses->n > 0;
}

const char *endpoint_explain(int error)
{
	switch (error) {
	case -EADDRNOTAVAIL:
		return "this host does not have the address (behind NAT, set listen in the member's section of raft.conf)";
	case -EADDRINUSE:
		return "another process listens there";
	case -ENODEV:
	case -EAGAIN:
		return "the host name cannot be resolved; check /etc/hosts and DNS";
	case -EPROTONOSUPPORT:
		return "an endpoint begins with tcp:// or ipc:///";
	case -EEXIST:
		return "the path exists and is not a socket";
	case -EACCES:
		return "permission denied: a port below 1024, or a directory of another user";
	case -ENOKEY:
		return "its port uses keys, and this host has none; see raft-kv-security(7), \"Credentials\"";
	default:
		return strerror(-error);
	}
}
