/* Counts the server's replies for the metrics. */
#ifndef RAFT_KV_BRIDGE_HTTP_SERVER_COUNTERS_H
#define RAFT_KV_BRIDGE_HTTP_SERVER_COUNTERS_H

#include "common/metrics/text.h"

void counters_add_reply(int status);
void counters_add_duration(uint64_t us);
void counters_write(struct metrics_text *text);

#endif
