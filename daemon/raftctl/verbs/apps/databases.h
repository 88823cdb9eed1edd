/* What `raftctl app` needs to know about the Redis databases of an application's prefix (kv/format/database.h). */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_DATABASES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_APPS_DATABASES_H

#include "daemon/raftctl/verbs/apps/apps.h"
#include "kv/format/database.h"

bool app_has_databases(const struct kv_app *app);
/* Returns true if the application, or another one with the same prefix, has declared database 1 as a cache. */
bool app_has_cache(const struct kv_app_table *table, const struct kv_app *app);
/* Prints an error unless the application has databases. `feature` is what needs them, such as "a cache". */
int app_check_has_databases(const struct kv_app *app, const char *feature) __attribute__((warn_unused_result));

/* Counts the keys of the prefix and of all its databases. Prints any error, and returns an exit status. */
int app_count_keys(struct ctl *ctl, const struct kv_app *app, uint64_t *ret_keys) __attribute__((warn_unused_result));
/* Counts the keys of one database above 0. The application must have databases. Prints any error, and returns an exit status. */
int app_count_database(struct ctl *ctl, const struct kv_app *app, unsigned database, uint64_t *ret_keys)
	__attribute__((warn_unused_result));
/* Returns a text such as "database 1 (20 keys), database 3 (1 key)", or "" if the databases above 0 are empty or do not exist. */
int app_describe_databases(struct ctl *ctl, const struct kv_app *app, struct fixed_string *ret) __attribute__((warn_unused_result));
/* Returns the shell command that deletes the keys of all databases above 0. */
struct fixed_string app_command_to_empty_databases(const struct kv_app *app);

#endif
