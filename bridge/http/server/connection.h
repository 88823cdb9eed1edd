/* The connections of clients: their number, and the memory of their unfinished requests. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_CONNECTION_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_CONNECTION_H

#include "bridge/shared/http_listener.h"

#include <stdbool.h>

void connections_init(unsigned connections_max);
/* Accepts connections at the socket, and applies the limits to them. Returns 0 or a negative errno. */
int connections_listen(struct http_listener *listener, struct event_base *base, int fd);
/* Tells the connection that evhttp has read a whole request. */
void connection_end_request(struct evhttp_request *request);
unsigned connections_count(void);
unsigned connections_limit(void);
bool connections_have_output(void);

#endif
