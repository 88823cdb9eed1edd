#include "bridge/agent/checks/probe.h"

#include "bridge/agent/base/address.h"
#include "bridge/agent/base/loop.h"
#include "common/base/minmax.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#define FIRST_PAUSE_MS 50u

struct check_probe {
	const struct probe_protocol *protocol;
	struct local_check *check;
	struct check_endpoint endpoint;
	struct ip_address ip;
	bool tries_ipv6;	    /* The target is localhost, which has refused the connection over IPv4. */
	struct bufferevent *stream; /* It is NULL between attempts. */
	struct event *timer;	    /* It ends the attempt while there is a stream, and otherwise the pause. */
	uint64_t pause_ms;	    /* It grows to the check's interval, so that a starting service is published soon after it listens. */
	bool has_reported;
};

/* Compares the first labels, because programs register the host's name with or without its domain. */
static bool is_same_host(const char *a, const char *b)
{
	size_t size = strcspn(a, ".");
	return size == strcspn(b, ".") && strncasecmp(a, b, size) == 0;
}

/* Returns the address to connect to, whose size is 0 for the name of another host. */
static struct ip_address find_target(const struct probe_protocol *protocol, const struct agent_host *own,
				     const struct check_definition *check, const char *address, struct check_endpoint *ret_endpoint)
{
	char host_name[HOST_NAME_MAX + 1] = "", *host = ret_endpoint->host;
	bool is_valid = protocol->parse_target(check->target, ret_endpoint);
	raft_assert(is_valid);
	if (host[0] == '\0')
		(void)snprintf(host, sizeof ret_endpoint->host, "%s", ip_address_parse(address).size > 0 ? address : own->address);
	if (strcasecmp(host, "localhost") == 0 || strcmp(host, "0.0.0.0") == 0)
		return ip_address_parse("127.0.0.1");
	(void)gethostname(host_name, sizeof host_name);
	struct ip_address ip = ip_address_parse(host);
	bool is_own_name = ip.size == 0 && (is_same_host(host, own->node) || is_same_host(host, host_name));
	return is_own_name ? ip_address_parse(own->address) : ip;
}

int probe_validate(const struct probe_protocol *protocol, const struct check_environment *environment, const struct check_definition *check,
		   const char *address, struct error_message *problem)
{
	struct check_endpoint endpoint;
	if (find_target(protocol, environment->host, check, address, &endpoint).size > 0)
		return 0;
	return error_set(problem, -EINVAL, "'%s' names %s, but checks connect only to this host; use localhost or one of its addresses",
			 check_kind_name(check->kind), endpoint.host);
}

void probe_report(struct check_probe *probe, enum check_status status, const char *result)
{
	char output[CHECK_OUTPUT_SIZE * 2];
	if (probe->has_reported)
		return;
	probe->has_reported = true;
	if (status != CHECK_CRITICAL)
		probe->pause_ms = probe->check->definition.interval_ms;
	/* All hosts can read the output, so it leaves out the URL's path, which may contain a secret. */
	(void)snprintf(output, sizeof output, "%s %.45s port %u: %s", probe->protocol->name, probe->endpoint.host, probe->endpoint.port,
		       result);
	check_report(probe->check, status, output, clock_ms(CLOCK_MONOTONIC));
}

static void close_stream(struct check_probe *probe)
{
	if (probe->stream != NULL)
		bufferevent_free(probe->stream);
	probe->stream = NULL;
}

void probe_finish(struct check_probe *probe, enum check_status status, const char *result)
{
	probe_report(probe, status, result);
	close_stream(probe);
	probe->tries_ipv6 = false;
	timer_set(probe->timer, probe->pause_ms);
	probe->pause_ms = min_u64(probe->pause_ms * 3 / 2, probe->check->definition.interval_ms);
}

static void fail(struct check_probe *probe, int error)
{
	if (error == ECONNREFUSED && !probe->tries_ipv6 && strcasecmp(probe->endpoint.host, "localhost") == 0) {
		probe->tries_ipv6 = true;
		close_stream(probe);
		timer_set(probe->timer, 0);
		return;
	}
	probe_finish(probe, CHECK_CRITICAL, strerror(probe->tries_ipv6 ? ECONNREFUSED : error));
}

static void on_input(struct bufferevent *stream, void *arg)
{
	struct check_probe *probe = arg;
	probe->protocol->received(probe, bufferevent_get_input(stream));
}

/* If nothing listens on a port in the ephemeral range, the kernel may choose that port as the source, and connect the socket to itself. */
static bool is_connected_to_itself(int fd)
{
	union ip_socket_address own = {.ipv6 = {0}}, peer = {.ipv6 = {0}};
	return getsockname(fd, &own.any, &(socklen_t){sizeof own}) == 0 && getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) == 0 &&
	       memcmp(&own.ipv6, &peer.ipv6, sizeof own.ipv6) == 0;
}

static void on_connected(struct check_probe *probe)
{
	int fd = bufferevent_getfd(probe->stream);
	if (is_connected_to_itself(fd)) {
		/* A normal close would leave the port in TIME_WAIT, where it could keep the service from starting for a minute. */
		(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
		fail(probe, ECONNREFUSED);
		return;
	}
	if (probe->protocol->received != NULL)
		bufferevent_enable(probe->stream, EV_READ);
	probe->protocol->connected(probe, &probe->check->definition, &probe->endpoint, bufferevent_get_output(probe->stream));
}

static void on_stream_event(struct bufferevent *stream, short what, void *arg)
{
	struct check_probe *probe = arg;
	(void)stream;
	if ((what & BEV_EVENT_ERROR) != 0)
		fail(probe, errno);
	else if ((what & BEV_EVENT_CONNECTED) == 0)
		probe_finish(probe, CHECK_CRITICAL, "closed without a reply");
	else
		on_connected(probe);
}

static void start_attempt(struct check_probe *probe)
{
	struct ip_address ip = probe->tries_ipv6 ? ip_address_parse("::1") : probe->ip;
	union ip_socket_address address = address_with_port(ip, probe->endpoint.port);
	probe->has_reported = false;
	if (!address_is_local(ip)) {
		probe_finish(probe, CHECK_CRITICAL, "not an address of this host");
		return;
	}
	int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0)
		probe->stream = must_have(bufferevent_socket_new(event_get_base(probe->timer), fd, BEV_OPT_CLOSE_ON_FREE));
	if (fd < 0 || (connect(fd, &address.any, sizeof address) < 0 && errno != EINPROGRESS)) {
		fail(probe, errno);
		return;
	}
	bufferevent_setcb(probe->stream, on_input, NULL, on_stream_event, probe);
	(void)bufferevent_socket_connect(probe->stream, NULL, 0); /* If this fails, the attempt times out. */
	timer_set(probe->timer, probe->check->definition.timeout_ms);
}

static void on_timer(EVENT_ARGUMENTS)
{
	struct check_probe *probe = arg;
	if (probe->stream != NULL)
		probe_finish(probe, CHECK_CRITICAL, "timed out");
	else
		start_attempt(probe);
}

void probe_restart(void *run)
{
	struct check_probe *probe = run;
	close_stream(probe);
	probe->tries_ipv6 = false;
	probe->pause_ms = FIRST_PAUSE_MS;
	timer_set(probe->timer, 0);
}

void *probe_start(const struct probe_protocol *protocol, const struct check_environment *environment, struct local_check *check,
		  const char *address)
{
	struct check_probe *probe = must_have(malloc(sizeof *probe));
	*probe = (struct check_probe){.protocol = protocol, .check = check, .timer = timer_new(environment->base, on_timer, probe)};
	probe->ip = find_target(protocol, environment->host, &check->definition, address, &probe->endpoint);
	probe_restart(probe);
	return probe;
}

void probe_stop(void *run)
{
	struct check_probe *probe = run;
	close_stream(probe);
	event_free(probe->timer);
	free(probe);
}
