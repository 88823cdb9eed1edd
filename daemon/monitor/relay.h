/* Answers a request with the reply of a program's local socket. Nothing blocks, so a hung program delays only the requests for itself. */
#ifndef RAFT_KV_DAEMON_MONITOR_RELAY_H
#define RAFT_KV_DAEMON_MONITOR_RELAY_H

#include "common/base/fixed_string.h"
#include "common/metrics/endpoint.h"

#define RELAY_TIMEOUT_S 8 /* Prometheus waits for ten seconds by default, so it still gets the reason. */

struct relay_route {
	struct fixed_string target;
	const char *file;
};

/* A path has the form /TARGET/FILE. Without a target it belongs to the bridge, whose dashboard shows the whole cluster. */
struct relay_route relay_parse_path(const char *path);
/* Requests the file, such as "metrics", from the socket. The program sees nothing else of the client's request. */
void relay_start(struct event_base *base, struct metrics_call *call, const char *socket_path, const char *file);
/* Cancels a relayed request whose client has disconnected. It is the callback metrics_endpoint_options.end. */
void relay_end(void *state);
/* Answers with a line of plain text. */
void relay_reject(struct metrics_call *call, int code, const char *text);

#endif
