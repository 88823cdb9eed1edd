/* A prefix is shared only on request. These checks keep `app add` and `app set` from handing other people's keys to an application. They
 * print their errors, and return an exit status. bridge/sync/sharing.h has the opposite direction. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_SHARING_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_SHARING_H

#include "daemon/raftctl/verbs/apps/apps.h"

/* Checks a row before it enters the table, which still has the old row unless the application is new. */
int app_check_sharing(struct ctl *ctl, const struct kv_app_table *table, const struct kv_app *app) __attribute__((warn_unused_result));

/* Returns false for a prefix such as "shop", which also covers the keys of "shop2/". */
bool app_prefix_is_delimited(const struct kv_app *app);

#endif
