/*
 * `raftctl serve-metrics` is the process of raft-monitor.service. It tells Prometheus which programs this host has, and relays requests to
 * their local sockets. It has no credential and reads no configuration, so it can reveal only what those sockets serve.
 */
#include "common/host/fail.h"

#include "common/base/clock.h"
#include "common/json/json.h"
#include "common/metrics/process.h"
#include "common/service/service.h"
#include "common/host/files.h"
#include "daemon/monitor/relay.h"
#include "daemon/monitor/serve.h"
#include "daemon/monitor/targets.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define SOCKETS_MAX 8U
/* A hung program keeps at most 17 connections waiting, because its socket's backlog is then full. */
#define CONNECTIONS_MAX 256U

struct port_server {
	struct event_base *base;
	uint64_t started_us;
};

struct target_list {
	struct json json;
	const char *address;
};

static void write_target(void *arg, const struct monitor_target *target)
{
	struct target_list *list = arg;
	struct json *json = &list->json;
	json_begin_object(json, NULL);
	json_begin_array(json, "targets");
	json_string(json, NULL, list->address);
	json_end_array(json);
	json_begin_object(json, "labels");
	json_string(json, "job", target->job);
	json_string(json, "instance", string_format("%s/%s", list->address, target->name.text).text);
	json_string(json, "__metrics_path__", string_format("/%s/metrics", target->name.text).text);
	json_end_object(json);
	json_end_object(json);
}

/* The reply has the format of Prometheus' HTTP service discovery. Its address is the client's own name for this port, so it also works
 * through a tunnel or NAT. */
static void list_targets(struct metrics_call *call)
{
	struct file_text text = {0};
	struct target_list list = {.json.file = file_text_open(&text), .address = call->host != NULL ? call->host : "localhost"};
	json_begin_array(&list.json, NULL);
	targets_visit(write_target, &list);
	json_end_array(&list.json);
	file_text_close(list.json.file);
	metrics_call_reply(call, 200, "application/json", text.bytes, text.len);
	free(text.bytes);
}

static void serve(void *arg, struct metrics_call *call)
{
	const struct port_server *server = arg;
	const struct relay_route route = relay_parse_path(call->path);
	const struct fixed_string socket_path = targets_socket_path(route.target.text);
	const bool is_file_name = route.file[strspn(route.file, "abcdefghijklmnopqrstuvwxyz.")] == '\0';
	if (strcmp(call->path, "/targets") == 0)
		list_targets(call);
	else if (socket_path.text[0] == '\0' || !is_file_name)
		relay_reject(call, 404, "try /, or a path that /targets lists");
	else
		relay_start(server->base, call, socket_path.text, route.file);
}

static void write_own_metrics(void *arg, struct metrics_text *text)
{
	const struct port_server *server = arg;
	metrics_process(text, server->started_us);
}

static void on_stop(evutil_socket_t number, short what, void *base)
{
	(void)number;
	(void)what;
	event_base_loopbreak(base);
}

static int run(struct port_server *server, const struct service_socket *sockets, int n_sockets)
{
	struct metrics_endpoint *endpoints[SOCKETS_MAX] = {NULL};
	struct metrics_endpoint_options options = {.base = server->base,
						   .path = "",
						   .host = "",
						   .connections_max = CONNECTIONS_MAX,
						   .connection_seconds = RELAY_TIMEOUT_S + 2,
						   .render = write_own_metrics,
						   .serve = serve,
						   .end = relay_end,
						   .arg = server};
	char message[METRICS_MESSAGE_MAX];
	int code = CTL_OK;
	for (int k = 0; code == CTL_OK && k < n_sockets; k++) {
		options.passed_fd = sockets[k].fd;
		if (metrics_endpoint_open(&options, &endpoints[k], message) < 0)
			code = ctl_out_of_memory();
	}
	if (code == CTL_OK) {
		service_notify_ready();
		if (event_base_dispatch(server->base) < 0)
			code = ctl_fail(CTL_FAILED, "the event loop has failed");
	}
	for (int k = 0; k < n_sockets; k++)
		metrics_endpoint_free(endpoints[k]);
	return code;
}

int monitor_serve(void)
{
	struct service_socket sockets[SOCKETS_MAX];
	service_init("raft-monitor", 0, LOG_INFO);
	const int n_sockets = service_listen_sockets(sockets, SOCKETS_MAX);
	if (n_sockets <= 0)
		return ctl_fail(CTL_USAGE, "this command needs its port from raft-monitor.socket. To open the port, run 'raftctl monitor'");
	struct port_server server = {.base = event_base_new(), .started_us = clock_us(CLOCK_MONOTONIC)};
	struct event *stop = server.base != NULL ? evsignal_new(server.base, SIGTERM, on_stop, server.base) : NULL;
	if (stop == NULL || event_add(stop, NULL) < 0)
		return ctl_out_of_memory();
	(void)signal(SIGPIPE, SIG_IGN);
	const int code = run(&server, sockets, n_sockets);
	event_free(stop);
	event_base_free(server.base);
	return code;
}
