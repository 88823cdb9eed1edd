/* What the bridge tells about itself: metrics, readiness and the page at [bridge] metrics_listen, and its applications' use to the members. */
#ifndef RAFT_KV_BRIDGE_MONITOR_H
#define RAFT_KV_BRIDGE_MONITOR_H

#include "bridge/proxy/connections/client.h"

struct event_base;
struct monitor;
struct sockets;

/* Not owned; they outlive the monitor. */
struct monitor_sources {
	struct event_base *base;
	const struct config *config;
	const struct bridge_clients *clients;
	const struct sockets *sockets;
	struct engine *engine;
	const struct pool *pool;
	const bool *stopping;
};

/* Returns NULL without memory. If metrics_listen cannot be opened, the monitor tries again later. */
struct monitor *monitor_new(const struct monitor_sources *sources);
void monitor_free(struct monitor *monitor); /* NULL is fine */

/* Call these around each turn of the loop. monitor_end_turn takes the result of monitor_begin_turn, and returns when the next turn is due. */
uint64_t monitor_begin_turn(const struct monitor *monitor);
uint64_t monitor_end_turn(struct monitor *monitor, uint64_t begin_us, uint64_t now_ms);
/* Takes the reply to a request that the monitor has sent with engine_ask. */
void monitor_reply(struct monitor *monitor, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);

#endif
