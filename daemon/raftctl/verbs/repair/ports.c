/* Listens at a member's client port, so that repairs on other hosts notice this one. */
#include "daemon/raftctl/verbs/repair/ports.h"

#include "common/host/fail.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

static int begin_listening(int fd, const struct addrinfo *address)
{
	const int yes = 1, no = 0;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) < 0)
		return -1;
	if (address->ai_family == AF_INET6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no) < 0)
		return -1;
	return bind(fd, address->ai_addr, address->ai_addrlen) < 0 ? -1 : listen(fd, SOMAXCONN);
}

int ports_claim(const char *endpoint, struct port_claim *ret)
{
	static struct endpoint_addresses addresses;
	ret->n = 0;
	if (!ports_is_tcp(endpoint))
		return CTL_OK;
	int r = endpoint_resolve_local(endpoint, &addresses);
	for (unsigned k = 0; r >= 0 && k < addresses.n; k++) {
		r = ports_open_socket(addresses.endpoints[k], begin_listening);
		if (r >= 0)
			ret->fds[ret->n++] = r;
	}
	if (r >= 0)
		return CTL_OK;
	return ctl_fail(CTL_FAILED, "the member could not listen on %s: %s. Correct that, and run the command again", endpoint,
			endpoint_explain(r));
}

void ports_release(struct port_claim *claim)
{
	while (claim->n > 0)
		(void)close(claim->fds[--claim->n]); /* Nothing was written, so errors do not matter. */
}
