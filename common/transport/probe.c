/* See probe.h. */
#include "common/transport/probe.h"

#include "common/base/clock.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PROBE_MS 4000U /* This is enough for TCP to repeat a lost SYN twice. */

bool ports_is_tcp(const char *endpoint)
{
	return strncmp(endpoint, "tcp://", strlen("tcp://")) == 0;
}

int ports_open_socket(const char *endpoint, int (*use)(int fd, const struct addrinfo *address))
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
	char host[ENDPOINT_TEXT_SIZE];
	struct addrinfo *address = NULL;
	endpoint_get_host(endpoint, host);
	if (getaddrinfo(host, strrchr(endpoint, ':') + 1, &hints, &address) != 0)
		return -EINVAL;
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int r = fd >= 0 && use(fd, address) == 0 ? fd : -errno;
	if (r < 0 && fd >= 0)
		(void)close(fd); /* Nothing was written, so errors do not matter. */
	freeaddrinfo(address);
	return r;
}

static int begin_connecting(int fd, const struct addrinfo *address)
{
	return connect(fd, address->ai_addr, address->ai_addrlen) == 0 || errno == EINPROGRESS ? 0 : -1;
}

/* Attempt k is for endpoint owners[k]. A finished attempt is replaced by the last one. */
struct attempts {
	struct pollfd *fds;
	unsigned *owners;
	unsigned n;
};

static void begin_attempts(struct attempts *attempts, const char *endpoint, unsigned owner)
{
	struct endpoint_addresses addresses;
	if (!ports_is_tcp(endpoint) || endpoint_resolve(endpoint, &addresses) != 0)
		return;
	for (unsigned k = 0; k < addresses.n; k++) {
		int fd = ports_open_socket(addresses.endpoints[k], begin_connecting);
		if (fd < 0)
			continue;
		attempts->fds[attempts->n] = (struct pollfd){.fd = fd, .events = POLLOUT};
		attempts->owners[attempts->n++] = owner;
	}
}

static void end_attempt(struct attempts *attempts, unsigned k)
{
	(void)close(attempts->fds[k].fd); /* Nothing was written, so errors do not matter. */
	attempts->n--;
	attempts->fds[k] = attempts->fds[attempts->n];
	attempts->owners[k] = attempts->owners[attempts->n];
}

static bool is_connected(int fd)
{
	int error = 0;
	socklen_t size = sizeof error;
	return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error == 0;
}

static void await_attempts(struct attempts *attempts, bool *listens)
{
	const uint64_t end_ms = clock_ms(CLOCK_MONOTONIC) + PROBE_MS;
	for (uint64_t now_ms; attempts->n > 0 && (now_ms = clock_ms(CLOCK_MONOTONIC)) < end_ms;) {
		if (poll(attempts->fds, attempts->n, (int)(end_ms - now_ms)) <= 0)
			continue;
		for (unsigned k = attempts->n; k-- > 0;) {
			if (attempts->fds[k].revents == 0)
				continue;
			listens[attempts->owners[k]] |= is_connected(attempts->fds[k].fd);
			end_attempt(attempts, k);
		}
	}
	while (attempts->n > 0)
		end_attempt(attempts, 0);
}

int ports_probe(const char *const *endpoints, unsigned n, bool *ret_listens)
{
	const size_t capacity = ((size_t)n * ENDPOINT_ADDRESSES_MAX) + 1;
	struct attempts attempts = {.fds = calloc(capacity, sizeof *attempts.fds), .owners = calloc(capacity, sizeof *attempts.owners)};
	const bool has_memory = attempts.fds != NULL && attempts.owners != NULL;
	for (unsigned k = 0; has_memory && k < n; k++) {
		ret_listens[k] = false;
		begin_attempts(&attempts, endpoints[k], k);
	}
	if (has_memory)
		await_attempts(&attempts, ret_listens);
	free(attempts.fds);
	free(attempts.owners);
	return has_memory ? 0 : -ENOMEM;
}
