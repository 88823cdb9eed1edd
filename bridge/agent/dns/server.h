/* Serves DNS over UDP and TCP. */
#ifndef RAFT_KV_BRIDGE_AGENT_DNS_SERVER_H
#define RAFT_KV_BRIDGE_AGENT_DNS_SERVER_H

#include "common/metrics/text.h"

/* These take over a bound, non-blocking socket. */
void dns_serve_udp(int fd);
void dns_serve_tcp(int fd);
void dns_write_metrics(struct metrics_text *text);

#endif
