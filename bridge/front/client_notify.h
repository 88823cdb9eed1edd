/*
 * Feeds the subscriptions of Redis clients. While there is one, a single watch brings all published messages, and all changes of keys if
 * somebody wants these, in the order of the log. They wait in a backlog, and each turn hands some to the codec, which knows who listens.
 */
#ifndef RAFT_KV_BRIDGE_CLIENT_NOTIFY_H
#define RAFT_KV_BRIDGE_CLIENT_NOTIFY_H

#include "bridge/base/memory.h"

#include <stdbool.h>
#include <stdint.h>

struct clients;

/* Zero-initialise. */
struct notify {
	struct watch *watch;   /* NULL: nobody subscribes, or the watch has ended */
	uint64_t after;	       /* the entry after which the watch begins; RESP_AFTER_NOW: the leader chooses */
	bool has_keys;	       /* the watch brings changes of keys */
	bool has_begun;	       /* the watch has told something */
	bool has_gap;	       /* events are missing */
	uint64_t open_ms;      /* no watch is opened before */
	struct buffer backlog; /* each event as struct kv_event, key and value */
	uint64_t crowded_ms;   /* since when clients have too many unread bytes; 0: they have not */
	bool waits;	       /* delivery waits until clients have read some of these bytes */
};

void client_notify_turn(struct clients *clients, uint64_t now_ms); /* in each turn, after the requests */
bool client_notify_pending(const struct clients *clients);	   /* the next turn has events to deliver */
void client_notify_stop(struct clients *clients);

#endif
