/* Reads the changes under a prefix between two revisions, with a short-lived watch. */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_CATCH_UP_H
#define RAFT_KV_BRIDGE_HTTP_STORE_CATCH_UP_H

#include "bridge/http/store/lanes.h"

#include <sys/queue.h>

struct list_catch_up {
	struct bridge_link link; /* It comes first, so that the link's handler finds this structure. */
	TAILQ_ENTRY(list_catch_up) in_queue;

	/* The caller sets these fields. */
	struct bytes prefix;
	bool has_details;
	uint64_t after, until;
	lane_handler handler;
	struct store_call *call;
	void *context;
};

/* The handler gets each REPLY_PUT and REPLY_DELETE, and then one REPLY_AT or an error. The structure must stay valid until then. */
void catch_up_start(struct list_catch_up *catch_up);
void catch_up_cancel(struct list_catch_up *catch_up); /* The handler gets no further line. It may call this function after a change. */
void catch_up_report_outage(bool only_urgent);	      /* Ends them with an error, because a running watch is silent without a quorum. */

#endif
