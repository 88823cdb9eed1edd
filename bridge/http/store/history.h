/*
 * Tells whether two reads have seen the same history of the cluster. Revisions cannot tell that, because they can repeat after a new
 * bootstrap, a restore or a recovery.
 *
 * The bridge ends all running watches before it serves any watch from another history, and a watch also ends with its connection. So the
 * gateway keeps a watch running. A check starts a second watch, and then asks the bridge to end the first. If the first was still running
 * then, the history is unchanged, and the second takes its place without a gap.
 */
#ifndef RAFT_KV_BRIDGE_HTTP_STORE_HISTORY_H
#define RAFT_KV_BRIDGE_HTTP_STORE_HISTORY_H

#include <stdint.h>
#include <sys/queue.h>

#define HISTORY_IDLE_S 60 /* The watch ends this long after the last check, so that an idle gateway costs the cluster nothing. */

struct history_check {
	STAILQ_ENTRY(history_check) in_queue;
	void (*done)(void *arg, uint64_t epoch);
	void *arg;
};

void history_init(void);
/* Calls `done` later, and within two seconds. If two checks get the same epoch, all reads between the end of the first and the start of the
 * second have seen one history. A check never fails, but begins a new epoch in any doubt. The structure must stay valid until `done`. */
void history_check_start(struct history_check *check);

#endif
