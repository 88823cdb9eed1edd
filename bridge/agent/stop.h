/*
 * Decides when the agent exits after a signal to stop.
 *
 * A plain stop is usually part of a restart or an upgrade, during which the services still run, so the agent exits at once. On request, and
 * when the host shuts down, it first withdraws this host's services. In a shutdown it then keeps answering for as long as systemd is
 * stopping other units, because any of them may look up a name while it stops. No order of units could do the same, because the agent would
 * then withdraw late, and because most services declare no dependency on name resolution.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_STOP_H
#define RAFT_KV_BRIDGE_AGENT_STOP_H

#include "bridge/agent/store/publisher.h"

/* The owner sets the first two fields, and zeroes the others. */
struct agent_stop {
	struct event_base *base;
	struct publisher *publisher;
	bool is_withdrawing, is_shutdown, has_reported_wait;
	uint64_t began_ms;
	unsigned n_idle_polls; /* the number of consecutive polls at which systemd was stopping no other unit */
};

/* Ends the event loop, now or later. SIGUSR1 is the request to withdraw. */
void agent_stop_begin(struct agent_stop *stop, int signal_number, uint64_t now_ms);

#endif
