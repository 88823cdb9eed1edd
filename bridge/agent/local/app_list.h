/*
 * Follows the cluster's list of applications, and removes the instances of those that are no longer in it. A host keeps an application's
 * group and its allowed names after `raftctl app remove`, so only the cluster knows whether a caller still has any rights.
 *
 * Only a list that the leader has sent counts against an application. Without a quorum the last list stays, and without any list all
 * applications are accepted. The bridge is not asked before an application has called or has an instance.
 */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_APP_LIST_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_APP_LIST_H

#include "bridge/agent/local/registry.h"
#include "bridge/link/queue.h"

#define APP_LIST_POLL_MS 5000u
#define APP_LIST_WAIT_MS 1000u

/* `request` is link_queue_request, except in tests. */
struct app_list_port {
	struct evbuffer *(*request)(struct link_queue *queue, link_reply_handler handler, void *context);
	struct link_queue *queue;
};

/* A caller that is not in the list may just have been added, so it waits for a query that is sent after its arrival. */
struct app_list_wait {
	uint64_t query, deadline_ms;
};

enum app_list_verdict { APP_LIST_ACCEPTED, APP_LIST_REJECTED, APP_LIST_UNDECIDED };

struct app_list *app_list_new(struct registry *registry, struct app_list_port port);
void app_list_free(struct app_list *list);
void app_list_tick(struct app_list *list, uint64_t now_ms);

struct app_list_wait app_list_begin_wait(const struct app_list *list, uint64_t now_ms);
/* Asks the bridge if necessary. While the verdict is undecided, the caller repeats this call with the same `wait`. */
enum app_list_verdict app_list_decide(struct app_list *list, const char *name, struct app_list_wait wait, uint64_t now_ms);

#endif
