/* The HTTP server: it accepts connections, and passes their requests to the router. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_SERVER_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_SERVER_H

#include "bridge/shared/arena.h"

#include <event2/event.h>

#define SERVER_LISTENERS_MAX 8u

void server_init(struct event_base *base, unsigned connections_max);
/* Serves a listening socket. `address` is its name for people, and must stay valid. Returns 0 or a negative errno. */
int server_listen(int fd, const char *address, bool is_tcp);
void server_stop_accepting(void);
bool server_is_idle(void); /* Returns true if every request has its reply, and every reply has been sent. */

#endif
