#include "bridge/agent/local/probe.h"

#include "bridge/agent/address.h"
#include "bridge/agent/agent.h"
#include "common/base/minmax.h"

#include <errno.h>
#include <event2/bufferevent.h>
#include <unistd.h>

#define FIRST_PAUSE_MS 50u
#define REPLY_SIZE_MAX 65536u

struct check_probe {
	const struct check_definition *check;
	struct check_endpoint endpoint;
	struct ip_address ip;
	bool tries_ipv6; /* localhost has refused the connection over IPv4. */
	struct bufferevent *stream;
	struct event *timer; /* It ends the attempt while there is a stream, and otherwise the pause. */
	uint64_t pause_ms;
	bool has_reported;
	probe_handler handler;
	void *arg;
};

/* Compares the first labels, because programs register the host's name with or without its domain. */
static bool is_same_host(const char *a, const char *b)
{
	size_t size = strcspn(a, ".");
	return size == strcspn(b, ".") && strncasecmp(a, b, size) == 0;
}

/* Returns the address to connect to, whose size is 0 for the name of another host. */
static struct ip_address find_target(const struct check_definition *check, const char *address, struct check_endpoint *ret_endpoint)
{
	char host_name[HOST_NAME_MAX + 1] = "", *host = ret_endpoint->host;
	bool is_valid = (check->kind == CHECK_HTTP ? check_parse_url : check_parse_host_and_port)(check->target, ret_endpoint);
	raft_assert(is_valid);
	if (host[0] == '\0')
		(void)snprintf(host, sizeof ret_endpoint->host, "%s", ip_address_parse(address).size > 0 ? address : agent.address);
	if (strcasecmp(host, "localhost") == 0 || strcmp(host, "0.0.0.0") == 0)
		return ip_address_parse("127.0.0.1");
	(void)gethostname(host_name, sizeof host_name);
	struct ip_address ip = ip_address_parse(host);
	bool is_own_name = ip.size == 0 && (is_same_host(host, agent.node) || is_same_host(host, host_name));
	return is_own_name ? ip_address_parse(agent.address) : ip;
}

int probe_validate(const struct check_definition *check, const char *address, struct error_message *problem)
{
	struct check_endpoint endpoint;
	if (find_target(check, address, &endpoint).size > 0)
		return 0;
	return error_set(problem, -EINVAL, "'%s' names %s, but checks connect only to this host; use localhost or one of its addresses",
			 check_kind_name(check->kind), endpoint.host);
}

static void report(struct check_probe *probe, enum check_status status, const char *result)
{
	char output[CHECK_OUTPUT_SIZE * 2];
	if (probe->has_reported)
		return;
	probe->has_reported = true;
	if (status != CHECK_CRITICAL)
		probe->pause_ms = probe->check->interval_ms;
	/* All hosts can read the output, so it leaves out the URL's path, which may contain a secret. */
	(void)snprintf(output, sizeof output, "%s %.45s port %u: %s", probe->check->kind == CHECK_HTTP ? "HTTP" : "TCP",
		       probe->endpoint.host, probe->endpoint.port, result);
	probe->handler(probe->arg, status, output);
}

static void close_stream(struct check_probe *probe)
{
	if (probe->stream != NULL)
		bufferevent_free(probe->stream);
	probe->stream = NULL;
}

static void finish(struct check_probe *probe, enum check_status status, const char *result)
{
	report(probe, status, result);
	close_stream(probe);
	probe->tries_ipv6 = false;
	agent_set_timer(probe->timer, probe->pause_ms);
	probe->pause_ms = min_u64(probe->pause_ms * 3 / 2, probe->check->interval_ms);
}

static void fail(struct check_probe *probe, int error)
{
	if (error == ECONNREFUSED && !probe->tries_ipv6 && strcasecmp(probe->endpoint.host, "localhost") == 0) {
		probe->tries_ipv6 = true;
		close_stream(probe);
		agent_set_timer(probe->timer, 0);
		return;
	}
	finish(probe, CHECK_CRITICAL, strerror(probe->tries_ipv6 ? ECONNREFUSED : error));
}

/* Removes the heads of replies from the input until one is final. Returns its status, 0 if more must arrive, or -1 if it is not HTTP. */
static long read_status(struct evbuffer *input)
{
	char start[sizeof "HTTP/1.1 200"] = "";
	while (evbuffer_copyout(input, start, sizeof start - 1) == sizeof start - 1) {
		long status = strtol(start + strlen("HTTP/1.1"), NULL, 10);
		if (strncmp(start, "HTTP/1.", 7) != 0 || status < 100)
			return -1;
		if (status >= 200)
			return status;
		ev_ssize_t end = evbuffer_search(input, "\r\n\r\n", 4, NULL).pos;
		if (end < 0)
			break;
		evbuffer_drain(input, (size_t)end + 4);
	}
	return 0;
}

/* The status decides. A short reply is still read to its end, because servers log an error if a client hangs up early. */
static void on_reply(struct bufferevent *stream, void *arg)
{
	char result[32];
	struct evbuffer *input = bufferevent_get_input(stream);
	long status = read_status(input);
	if (status > 0) {
		enum check_status failure = status == 429 ? CHECK_WARNING : CHECK_CRITICAL;
		(void)snprintf(result, sizeof result, "status %ld", status);
		report(arg, status < 300 ? CHECK_PASSING : failure, result);
	}
	if (status < 0 || evbuffer_get_length(input) > REPLY_SIZE_MAX)
		finish(arg, CHECK_CRITICAL, "the reply is not HTTP");
}

static void send_request(const struct check_probe *probe)
{
	struct evbuffer *out = bufferevent_get_output(probe->stream);
	const char *path = probe->endpoint.path, *host = probe->endpoint.host, *name;
	bool has_host = false, has_agent = false;
	json_t *values;
	evbuffer_add_printf(out, "%s %s%.*s HTTP/1.1\r\n", probe->check->method, path[0] == '/' ? "" : "/", (int)strcspn(path, "#"), path);
	json_object_foreach (probe->check->header, name, values) {
		for (size_t k = 0; k < json_array_size(values); k++) {
			evbuffer_add_printf(out, "%s: %s\r\n", name, json_string_value(json_array_get(values, k)));
			has_host |= strcasecmp(name, "Host") == 0;
			has_agent |= strcasecmp(name, "User-Agent") == 0;
		}
	}
	if (!has_host)
		evbuffer_add_printf(out, strchr(host, ':') != NULL ? "Host: [%s]:%u\r\n" : "Host: %s:%u\r\n", host, probe->endpoint.port);
	if (!has_agent)
		append_text(out, "User-Agent: raft-agent\r\n");
	append_text(out, "Connection: close\r\n\r\n");
	bufferevent_enable(probe->stream, EV_READ);
}

static void on_stream_event(struct bufferevent *stream, short what, void *arg)
{
	struct check_probe *probe = arg;
	(void)stream;
	if ((what & BEV_EVENT_ERROR) != 0)
		fail(probe, errno);
	else if ((what & BEV_EVENT_CONNECTED) == 0)
		finish(probe, CHECK_CRITICAL, "closed without a reply");
	else if (probe->check->kind == CHECK_TCP)
		finish(probe, CHECK_PASSING, "connected");
	else
		send_request(probe);
}

static void start_attempt(struct check_probe *probe)
{
	struct ip_address ip = probe->tries_ipv6 ? ip_address_parse("::1") : probe->ip;
	union ip_socket_address address = address_with_port(ip, probe->endpoint.port);
	probe->has_reported = false;
	if (!address_is_local(ip)) {
		finish(probe, CHECK_CRITICAL, "not an address of this host");
		return;
	}
	int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0)
		probe->stream = must_have(bufferevent_socket_new(agent.base, fd, BEV_OPT_CLOSE_ON_FREE));
	if (fd < 0 || (connect(fd, &address.any, sizeof address) < 0 && errno != EINPROGRESS)) {
		fail(probe, errno);
		return;
	}
	bufferevent_setcb(probe->stream, on_reply, NULL, on_stream_event, probe);
	(void)bufferevent_socket_connect(probe->stream, NULL, 0); /* If this fails, the attempt times out. */
	agent_set_timer(probe->timer, probe->check->timeout_ms);
}

static void on_timer(EVENT_ARGUMENTS)
{
	struct check_probe *probe = arg;
	if (probe->stream != NULL)
		finish(probe, CHECK_CRITICAL, "timed out");
	else
		start_attempt(probe);
}

void probe_restart(struct check_probe *probe)
{
	close_stream(probe);
	probe->tries_ipv6 = false;
	probe->pause_ms = FIRST_PAUSE_MS;
	agent_set_timer(probe->timer, 0);
}

struct check_probe *probe_new(const struct check_definition *check, const char *address, probe_handler handler, void *arg)
{
	struct check_probe *probe = must_have(malloc(sizeof *probe));
	*probe = (struct check_probe){.check = check, .timer = agent_new_timer(on_timer, probe), .handler = handler, .arg = arg};
	probe->ip = find_target(check, address, &probe->endpoint);
	probe_restart(probe);
	return probe;
}

void probe_free(struct check_probe *probe)
{
	close_stream(probe);
	event_free(probe->timer);
	free(probe);
}
