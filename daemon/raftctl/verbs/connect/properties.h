/* Asks systemd about a service before `connect` or `disconnect` changes it. The functions print their errors, and return an exit status. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_PROPERTIES_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_CONNECT_PROPERTIES_H

#include "bridge/sync/settings.h"

/* Fails if the service is missing, or if the name is an alias. */
int sync_check_service_name(const char *service) __attribute__((warn_unused_result));
/* Fails if settings->unit cannot be connected with these settings. If the unit only groups other units, as postgresql.service does,
 * *ret_parts gets their names, with spaces between them. Warns if --rolling could miss a failure of the unit. */
int sync_check_service(const struct sync_settings *settings, struct fixed_string *ret_parts) __attribute__((warn_unused_result));

#endif
