/* Reads and changes the cluster's table of applications. Functions that return an exit status print their errors. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_TABLE_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_TABLE_H

#include "daemon/raftctl/verbs/apps/apps.h"

/* Reads raft.conf, finds the cluster, and fetches its table. */
int app_table_open(struct ctl *ctl, struct kv_app_table *ret_table) __attribute__((warn_unused_result));

/* Fails unless this user may change the table. It finds out by writing the table back unchanged. */
int app_table_check_permission(struct ctl *ctl, const struct kv_app_table *table) __attribute__((warn_unused_result));
/* Applies `edit` to the fetched table, and stores the result by compare-and-set unless nothing has changed. After a conflict, it fetches
 * the table and starts again. On success, *table is the cluster's table. */
int app_table_change(struct app_command *command, int (*edit)(void *arg, struct kv_app_table *table), void *arg, struct kv_app_table *table)
	__attribute__((warn_unused_result));
/* Adds or replaces a row in this copy of the table. */
int app_table_put(struct kv_app_table *table, const struct kv_app *app) __attribute__((warn_unused_result));

int app_report_missing(const char *name);

bool app_rows_are_equal(const struct kv_app *a, const struct kv_app *b);
const char *app_access_text(const struct kv_app *app);
const char *app_prefix_text(const struct kv_app *app);

#endif
