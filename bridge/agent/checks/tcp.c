/* Runs a check with `tcp`, which passes if its port accepts a connection. */
#include "bridge/agent/checks/probe.h"
#include "bridge/agent/checks/runners.h"

static void on_connected(struct check_probe *probe, const struct check_definition *check, const struct check_endpoint *endpoint,
			 struct evbuffer *output)
{
	(void)check;
	(void)endpoint;
	(void)output;
	probe_finish(probe, CHECK_PASSING, "connected");
}

static const struct probe_protocol protocol = {.name = "TCP", .parse_target = check_parse_host_and_port, .connected = on_connected};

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

const struct check_runner tcp_runner = {.validate = validate, .start = start, .stop = probe_stop, .restart = probe_restart};
