/*
 * Keeps this host's records in the store, under the host's lease. A key is that of a struct instance. The publisher has no socket and no
 * timer of its own: it sends its requests and schedules its work through a port, which publisher_link.h or a test provides.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_H
#define RAFT_KV_BRIDGE_AGENT_STORE_PUBLISHER_H

#include "bridge/agent/base/host.h"
#include "bridge/link/queue.h"

struct publisher_port {
	/* Returns the buffer for one request of the line protocol, as link_queue_request does. */
	struct evbuffer *(*request)(void *arg, link_reply_handler handler, void *context);
	/* Asks for one call of publisher_send_batch after the delay. It replaces an earlier call of this function. */
	void (*schedule)(void *arg, uint64_t delay_ms);
	void *arg;
};

/* The host and the token must outlive the publisher. `now_ms` is always a time of the monotonic clock. */
struct publisher *publisher_new(const struct agent_host *host, const char *token, struct publisher_port port);
void publisher_free(struct publisher *publisher); /* No request may be waiting for its reply. */
void publisher_send_batch(struct publisher *publisher);

/* The record is padded to `padded_size`. If it is NULL, the store keeps what it has at the key until a record is set. */
void publisher_set(struct publisher *publisher, const char *key, const char *record, size_t padded_size);
void publisher_withdraw(struct publisher *publisher, const char *key);
/* Withdraws all records and revokes the lease. Records that are set afterwards are ignored. */
void publisher_leave(struct publisher *publisher);
bool publisher_has_left(const struct publisher *publisher);

/* Reports what the store has at one of this host's keys, so that a wrong record is repaired. The size is 0 if the key has no lease. */
void publisher_observe(struct publisher *publisher, const char *key, const char *record, size_t size, uint64_t now_ms);
/* Reports a record that was written to one of this host's keys while the agent was running. If the record has another host's address, that
 * host is a rival: it has the same name and token. Call this function before publisher_observe. */
void publisher_notice_rival(struct publisher *publisher, const char *record, size_t size, uint64_t now_ms);
/* Publishes all records again, because the store may have lost them. Records that the store still has are not changed. */
void publisher_repeat(struct publisher *publisher);
/* Returns true while a change is not sent yet, or a request has no reply yet. */
bool publisher_is_busy(const struct publisher *publisher);
/* Returns why the last batch has failed, or a description of a rival, or NULL. */
const char *publisher_problem(const struct publisher *publisher, uint64_t now_ms);

#endif
