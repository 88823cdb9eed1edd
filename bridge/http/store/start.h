/* Sets up the gateway's access to the store. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_START_H
#define RAFT_KV_BRIDGE_HTTP_STORE_START_H

#include <event2/event.h>

void store_access_start(struct event_base *base, const char *socket_path, unsigned watches_max);

#endif
