/* The finding of `raftctl health` about this host's backups. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_BACKUP_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_REPAIR_BACKUP_H

#include "common/json/json.h"
#include "daemon/raftctl/cluster/ctl.h"

/* If raft-backup.timer is enabled on this host, prints the age of the newest backup: into `json`, or as text if `json` is NULL.
 * Returns false if the backup is too old, or if its directory does not respond. */
bool backups_report(const struct ctl *ctl, struct json *json);

#endif
