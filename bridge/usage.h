/*
 * Tells all members how many connections and requests each application has on this host. The members add up the numbers of all hosts for
 * operators. Nothing runs if the bridge has no application socket, and nothing is sent while no application is connected.
 */
#ifndef RAFT_KV_BRIDGE_USAGE_H
#define RAFT_KV_BRIDGE_USAGE_H

#include "bridge/engine/engine.h"
#include "bridge/front/client.h"
#include "kv/protocol/applications.h"

#define USAGE_QUESTION_ID 0U /* the request id with which usage reports are passed to engine_ask */

/* The state of the bridge's usage reports to the members. Zero-initialise it. */
struct usage {
	uint64_t due_ms;
	uint64_t counted_ms;
	uint64_t requests[KV_APPLICATIONS_MAX];	  /* each application's number of requests at the time counted_ms */
	/* A member whose release does not support usage reports gets no report until this time. The bridge then tries again, because the
	 * member may have been upgraded. */
	uint64_t skip_until_ms[RAFT_MEMBERS_MAX];
};

void usage_turn(struct usage *usage, const struct clients *clients, struct engine *engine, uint64_t now_ms);
void usage_take_reply(struct usage *usage, unsigned member, const struct kv_answer_body *answer, uint64_t now_ms);

#endif
