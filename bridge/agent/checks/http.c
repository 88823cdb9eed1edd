/* Runs a check with `http`. It follows no redirect, which could lead to another host, and it keeps no part of the body. */
#include "bridge/agent/checks/http_reply.h"
#include "bridge/agent/checks/probe.h"
#include "bridge/agent/checks/runners.h"

#include <string.h>

#define REPLY_SIZE_MAX 65536u

static void send_request(struct check_probe *probe, const struct check_definition *check, const struct check_endpoint *endpoint,
			 struct evbuffer *out)
{
	const char *path = endpoint->path, *host = endpoint->host, *name;
	bool has_host = false, has_agent = false;
	json_t *values;
	(void)probe;
	evbuffer_add_printf(out, "%s %s%.*s HTTP/1.1\r\n", check->method, path[0] == '/' ? "" : "/", (int)strcspn(path, "#"), path);
	json_object_foreach (check->header, name, values) {
		for (size_t k = 0; k < json_array_size(values); k++) {
			evbuffer_add_printf(out, "%s: %s\r\n", name, json_string_value(json_array_get(values, k)));
			has_host |= strcasecmp(name, "Host") == 0;
			has_agent |= strcasecmp(name, "User-Agent") == 0;
		}
	}
	if (!has_host)
		evbuffer_add_printf(out, strchr(host, ':') != NULL ? "Host: [%s]:%u\r\n" : "Host: %s:%u\r\n", host, endpoint->port);
	if (!has_agent)
		evbuffer_add_printf(out, "User-Agent: raft-agent\r\n");
	evbuffer_add_printf(out, "Connection: close\r\n\r\n");
}

/* The status decides the result. A short reply is still read to its end, because servers log an error if a client hangs up early. */
static void read_reply(struct check_probe *probe, struct evbuffer *input)
{
	char result[32];
	int status = http_reply_read_status(input);
	if (status > 0) {
		(void)snprintf(result, sizeof result, "status %d", status);
		probe_report(probe, http_reply_check_status(status), result);
	}
	if (status == HTTP_REPLY_INVALID || evbuffer_get_length(input) > REPLY_SIZE_MAX)
		probe_finish(probe, CHECK_CRITICAL, "the reply is not HTTP");
}

static const struct probe_protocol protocol = {
	.name = "HTTP", .parse_target = check_parse_url, .connected = send_request, .received = read_reply};

static int validate(const struct check_environment *environment, const struct check_definition *definition, const char *address,
		    struct error_message *problem)
{
	return probe_validate(&protocol, environment, definition, address, problem);
}

static void *start(const struct check_environment *environment, struct local_check *check, const char *address, uint64_t now_ms)
{
	(void)now_ms;
	return probe_start(&protocol, environment, check, address);
}

const struct check_runner http_runner = {.validate = validate, .start = start, .stop = probe_stop, .restart = probe_restart};
