/*
 * What the bridge measures about itself, for Prometheus, and whether it is ready, where [bridge] metrics_listen says. What this
 * must not know: HTTP, requests.
 */
#ifndef RAFT_KV_BRIDGE_MONITOR_H
#define RAFT_KV_BRIDGE_MONITOR_H

#include "bridge/front/client.h"
#include "bridge/engine/members.h"
#include "bridge/base/pool.h"
#include "bridge/engine/session.h"
#include "bridge/engine/watch.h"

struct event_base;
struct monitor;

/* Not owned; they outlive the monitor. */
struct monitor_sources {
	struct event_base *base;
	const struct config *config;
	const struct clients *clients;
	const struct session *session;
	const struct watches *watches;
	struct members *members;
	const struct pool *pool;
};

/* 0 and *ret_monitor, which is NULL when nothing is to be served; or negative errno. An address that cannot be had is tried again. */
int monitor_new(const struct monitor_sources *sources, struct monitor **ret_monitor)
	__attribute__((warn_unused_result));
struct monitor *monitor_free(struct monitor *monitor); /* NULL is fine; returns NULL */

/* Around each turn of the loop; they do nothing without a monitor. */
uint64_t monitor_begin_turn(const struct monitor *monitor);
void monitor_end_turn(struct monitor *monitor, uint64_t begin);
/* An answer to a question of the page: ids of the type ID_PAGE. */
void monitor_reply(struct monitor *monitor, unsigned member, const struct kv_frame_item *item, uint64_t now_ms);
/* Answers the page when the members have. */
void monitor_turn(struct monitor *monitor, uint64_t now_ms);
uint64_t monitor_due_ms(const struct monitor *monitor); /* when monitor_turn wants to be called; UINT64_MAX: never */
/* It stops, and is not ready any more. */
void monitor_note_stopping(struct monitor *monitor);

#endif
