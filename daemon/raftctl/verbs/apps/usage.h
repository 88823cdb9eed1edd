/* Asks the leader how much the applications and their caches use. The functions print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_USAGE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_USAGE_H

#include "daemon/raftctl/verbs/apps/apps.h"
#include "kv/protocol/applications.h"
#include "kv/protocol/caches.h"

int app_ask_usage(struct ctl *ctl, struct kv_applications *ret_usage) __attribute__((warn_unused_result));
int app_ask_caches(struct ctl *ctl, struct kv_caches *ret_caches) __attribute__((warn_unused_result));

/* Fails if `changed` no longer declares the cache of `app`, and the keys of that cache would exceed a quota that counts them from then on.
 * `changed` is the cluster's table after the change or the removal of `app`. */
int app_check_former_cache(struct ctl *ctl, const struct kv_app_table *changed, const struct kv_app *app)
	__attribute__((warn_unused_result));

#endif
