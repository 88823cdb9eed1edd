/*
 * What the bridge measures about itself, for Prometheus, and whether it is ready, where [bridge] metrics_listen says. What this
 * must not know: HTTP, requests.
 */
#ifndef RAFT_KV_BRIDGE_MONITOR_H
#define RAFT_KV_BRIDGE_MONITOR_H

#include "bridge/front/client.h"

struct event_base;
struct monitor;

/* Not owned; they outlive the monitor. */
struct monitor_sources {
	struct event_base *base;
	const struct config *config;
	const struct clients *clients;
	struct engine *engine;
	const struct pool *pool;
};

/* 0 and *ret_monitor, which is NULL when nothing is to be served; or negative errno. An address that cannot be had is tried again. */
int monitor_new(const struct monitor_sources *sources, struct monitor **ret_monitor)
	__attribute__((warn_unused_result));
struct monitor *monitor_free(struct monitor *monitor); /* NULL is fine; returns NULL */

/* Around each turn of the loop; they do nothing without a monitor. */
uint64_t monitor_begin_turn(const struct monitor *monitor);
void monitor_end_turn(struct monitor *monitor, uint64_t begin);
/* An answer to a question of the page. */
void monitor_reply(struct monitor *monitor, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms);
/* Answers the page when the members have. */
void monitor_turn(struct monitor *monitor, uint64_t now_ms);
uint64_t monitor_due_ms(const struct monitor *monitor); /* when monitor_turn wants to be called; UINT64_MAX: never */
/* It stops, and is not ready any more. */
void monitor_note_stopping(struct monitor *monitor);

#endif
