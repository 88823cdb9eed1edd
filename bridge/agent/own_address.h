/*
 * Finds the address with which this host is published, and ends the event loop when that address changes.
 *
 * The search resolves the names of members, so it runs in a thread. It can take minutes if the site's DNS is down, and it can depend on the
 * agent itself, because the host's resolver may try a name in .consul first. The agent waits one second for the result, while queries wait
 * in their sockets. It then goes on with the address from its previous run, so that it renews its lease in time, and the search only
 * verifies that address. An agent without such an address runs the event loop until the search ends, so that queries get SERVFAIL.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_OWN_ADDRESS_H
#define RAFT_KV_BRIDGE_AGENT_OWN_ADDRESS_H

#include "bridge/agent/options.h"
#include "bridge/agent/store/token.h"

#include <event2/event.h>
#include <pthread.h>

/* The owner sets the first three fields, and zeroes the others. The structure must exist until the exit, because the thread may too. */
struct own_address {
	struct event_base *base;
	const struct agent_options *options;
	const struct host_token *token; /* It is read only after own_address_follow. */

	char text[INET6_ADDRSTRLEN];
	bool has_changed; /* The event loop was ended, so that the agent is restarted with another address. */

	char routed[INET6_ADDRSTRLEN]; /* the source address that the routes to members with numeric addresses had at the start */
	struct {
		bool is_running; /* While this is true, the last three fields belong to the thread. */
		pthread_t thread;
		int ended_fd; /* This descriptor becomes readable when the thread has its result. */
		int result;
		char address[INET6_ADDRSTRLEN];
		struct error_message problem;
	} search;
};

/* Sets `text`. Returns 0 or a negative errno, which is -ECANCELED if a callback has broken the event loop. */
int own_address_find(struct own_address *own, struct error_message *problem);
/* Begins to watch for a change of the address that own_address_find has found. */
void own_address_follow(struct own_address *own);

#endif
