/* Serves DNS over UDP and TCP. */
#ifndef RAFT_KV_BRIDGE_AGENT_DNS_SERVER_H
#define RAFT_KV_BRIDGE_AGENT_DNS_SERVER_H

#include "bridge/agent/dns/answer.h"
#include "common/metrics/text.h"

#include <event2/event.h>

struct dns_server *dns_server_new(struct event_base *base, struct dns_zone zone);
void dns_server_set_copy(struct dns_server *server, const struct catalog_copy *copy);
/* These functions take over a bound, non-blocking socket. A server can have several of each kind. */
void dns_serve_udp(struct dns_server *server, int fd);
void dns_serve_tcp(struct dns_server *server, int fd);
void dns_write_metrics(const struct dns_server *server, struct metrics_text *text);

#endif
