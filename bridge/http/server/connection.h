/* The connections of clients: their number, and the memory of their unfinished requests. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_CONNECTION_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_CONNECTION_H

#include <event2/http.h>
#include <stdbool.h>

void connections_init(unsigned connections_max);
void connections_manage(struct evhttp *http); /* Applies the limits to the connections of this server. */
/* Tells the connection that evhttp has read a whole request. */
void connection_end_request(struct evhttp_request *request);
unsigned connections_count(void);
unsigned connections_limit(void);
bool connections_have_output(void);

#endif
