#include "bridge/agent/sockets.h"

#include "common/base/unix_socket.h"
#include "common/service/service.h"

#include <errno.h>
#include <syslog.h>
#include <systemd/sd-daemon.h>

static int open_dns(const struct agent_sockets *sockets, int type, void (*serve)(struct dns_server *server, int fd),
		    struct error_message *problem)
{
	const union ip_socket_address *address = &sockets->options->dns_address;
	int fd = socket(address->any.sa_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && type == SOCK_STREAM)
		(void)evutil_make_listen_socket_reuseable(fd);
	if (fd < 0 || bind(fd, &address->any, sizeof *address) < 0 || (type == SOCK_STREAM && listen(fd, SOMAXCONN) < 0))
		return error_set(problem, -errno, "cannot serve DNS at %s: %s", sockets->options->dns, strerror(errno));
	serve(sockets->dns, fd);
	return 0;
}

/* Returns the socket or a negative errno. Every user may connect, because the API decides by the peer's groups. */
static int open_api(struct agent_sockets *sockets)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s", sockets->options->api);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int r = fd < 0 ? -errno : unix_socket_bind(fd, &address, 0666);
	if (r < 0)
		return r;
	sockets->owns_api_socket = true;
	return listen(fd, SOMAXCONN) < 0 ? -errno : fd;
}

static void report_overridden(const char *option, const char *value)
{
	service_log(LOG_WARNING, "agent-option",
		    "%s %s has no effect, because systemd passes the sockets; see \"Options\" in raft-agent(8)", option, value);
}

static bool is_bound_to(int fd, const union ip_socket_address *address)
{
	return sd_is_socket_sockaddr(fd, 0, &address->any, sizeof *address, -1) > 0;
}

int agent_sockets_open_dns(struct agent_sockets *sockets, struct error_message *problem)
{
	const struct agent_options *options = sockets->options;
	int api = -1, end = SD_LISTEN_FDS_START + sd_listen_fds(1);
	bool has_dns = false, has_wanted_dns = false;
	for (int fd = SD_LISTEN_FDS_START; fd < end; fd++) {
		(void)evutil_make_socket_nonblocking(fd);
		if (api < 0 && sd_is_socket(fd, AF_UNIX, SOCK_STREAM, 1) > 0)
			api = fd;
		else if (sd_is_socket_inet(fd, AF_UNSPEC, SOCK_DGRAM, -1, 0) > 0)
			dns_serve_udp(sockets->dns, fd);
		else if (sd_is_socket_inet(fd, AF_UNSPEC, SOCK_STREAM, 1, 0) > 0)
			dns_serve_tcp(sockets->dns, fd);
		else
			return error_set(problem, -ESOCKTNOSUPPORT, "cannot use a socket that systemd has passed: %s",
					 strerror(ESOCKTNOSUPPORT));
		has_dns |= fd != api;
		has_wanted_dns |= is_bound_to(fd, &options->dns_address);
	}
	if (options->has_dns && has_dns && !has_wanted_dns)
		report_overridden("--dns", options->dns);
	if (options->has_api && api >= 0 && sd_is_socket_unix(api, SOCK_STREAM, 1, options->api, 0) <= 0)
		report_overridden("--api", options->api);
	int r = has_dns ? 0 : open_dns(sockets, SOCK_DGRAM, dns_serve_udp, problem);
	if (r == 0 && !has_dns)
		r = open_dns(sockets, SOCK_STREAM, dns_serve_tcp, problem);
	sockets->passed_api_socket = api;
	return r;
}

int agent_sockets_open_api(struct agent_sockets *sockets, struct api_server *server, struct error_message *problem)
{
	int fd = sockets->passed_api_socket >= 0 ? sockets->passed_api_socket : open_api(sockets);
	int r = fd < 0 ? fd : api_server_listen(server, fd);
	return r < 0 ? error_set(problem, r, "cannot listen at %s: %s", sockets->options->api, strerror(-r)) : 0;
}

void agent_sockets_remove_file(const struct agent_sockets *sockets)
{
	if (sockets->owns_api_socket)
		(void)unlink(sockets->options->api);
}
